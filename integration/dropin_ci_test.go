//go:build ci

package integration

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"warren/integration/cluster"
	"warren/integration/harness"
)

// TestDeploymentTools does what Puppet, Ansible, the cluster operator and start-up scripts do to a node.
func TestDeploymentTools(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, 1)
	c.Ctl(1, "add_user", "refused", `se"cr et`)
	const login = `rabbit_access_control:check_user_pass_login(list_to_binary("refused"), list_to_binary("%s")).`
	for expression, want := range map[string]string{
		fmt.Sprintf(login, `se\"cr et`):               "{ok,user}",
		fmt.Sprintf(login, `se\"cret`):                `{refused,<<"refused">>,"user '~ts' - invalid credentials",[<<"refused">>]}`,
		"rabbit_nodes:reached_target_cluster_size().": "true",
		"rabbit_nodes:is_running(node(), rabbit).":    "true",
		"rabbit_mnesia:is_clustered().":               "false",
		"application:get_env(rabbit, plugins_dir).":   "undefined",
		"node().": c.Name(1),
	} {
		if got := strings.TrimSpace(c.Ctl(1, "eval", expression)); got != want {
			t.Errorf("eval %s: got %s, want %s", expression, got, want)
		}
	}
	if r := c.Tool("rabbitmqctl", 1, "eval", "no de()."); r.Code != 69 {
		t.Errorf("a name with a space in it: %+v", r)
	}
	if r := c.Tool("rabbitmqctl", 1, "eval", "node(), halt()."); r.Code != 69 {
		t.Errorf("another expression: %+v", r)
	}
	for _, command := range []string{"version", "server_version"} {
		if r := c.Tool("rabbitmq-diagnostics", 1, "-q", command); r.Stdout != "3.13.7\n" {
			t.Errorf("%s: %+v", command, r)
		}
	}
	for want, words := range map[string][]string{
		"(RabbitMQ 3.13.7)":                            {"cluster_status"},
		`"rabbitmq_version":"3.13.7","warren_version"`: {"cluster_status", "--formatter", "json"},
		`"rabbit_version":"3.13.7"`:                    {"export_definitions", "-"},
	} {
		if r := c.Tool("rabbitmqctl", 1, words...); !strings.Contains(r.Stdout, want) {
			t.Errorf("%v lacks %s: %+v", words, want, r)
		}
	}
	c.Ctl(1, "enable_feature_flag", "message_containers")

	const path = "bindings/%2F/e/amq.topic/q/bound"
	harness.HTTPAPI(t, c, 1, "PUT", "queues/%2F/bound", "{}")
	for _, key := range []string{"#", "a.*", "a b", "a/b", "a%23", "~"} {
		harness.HTTPAPI(t, c, 1, "POST", path, fmt.Sprintf(`{"routing_key":%q,"arguments":{"x-match":"all"}}`, key))
		_, list := harness.HTTPAPI(t, c, 1, "GET", path, "")
		properties := regexp.MustCompile(`"properties_key":"(.*?)"`).FindStringSubmatch(list)[1]
		if status, _ := harness.HTTPAPI(t, c, 1, "DELETE", path+"/"+properties, ""); status != http.StatusNoContent {
			t.Fatalf("the binding with the key %q stays: %d", key, status)
		}
	}
	harness.HTTPAPI(t, c, 1, "PUT", "vhosts/typed", `{"default_queue_type":"quorum"}`)
	if _, got := harness.HTTPAPI(t, c, 1, "GET", "vhosts/typed?columns=metadata", ""); !strings.Contains(got, `"default_queue_type":"quorum"`) {
		t.Errorf("the metadata of a virtual host: %s", got)
	}
	closesCleanly(t, c)
}

func TestRestartRevivesQueuesButNoUsers(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "definitions.json")
	const text = `{"vhosts":[{"name":"/"}],"users":[{"name":"leaver","password":"x","tags":""}],"queues":[{"vhost":"/","name":"orders"}]}`
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	c := cluster.StartConfigured(t, 1, "load_definitions = "+file)
	c.Ctl(1, "delete_user", "leaver")
	c.Ctl(1, "delete_queue", "orders")
	c.StopNode(1)
	c.StartNode(1)
	if users, queues := c.Ctl(1, "list_users"), c.Ctl(1, "list_queues"); strings.Contains(users, "leaver") || !strings.Contains(queues, "orders") {
		t.Errorf("after the restart:\n%s%s", users, queues)
	}
	if listed := c.Ctl(1, "list_global_parameters"); strings.Contains(listed, "warren_imported") {
		t.Errorf("the hash is listed: %s", listed)
	}
}

func TestUnchangedDefinitionsAreNotImportedAgain(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "definitions.json")
	define := func(user string) {
		text := fmt.Sprintf(`{"vhosts":[{"name":"/"}],"users":[{"name":%q,"password":"x","tags":""}]}`, user)
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	define("leaver")
	c := cluster.StartConfigured(t, 1, "load_definitions = "+file+"\ndefinitions.skip_if_unchanged = true")
	usersAfterRestart := func() string {
		c.StopNode(1)
		c.StartNode(1)
		return c.Ctl(1, "list_users")
	}
	c.Ctl(1, "delete_user", "leaver")
	if users := usersAfterRestart(); strings.Contains(users, "leaver") {
		t.Errorf("the deleted user is back:\n%s", users)
	}
	define("newcomer")
	if users := usersAfterRestart(); !strings.Contains(users, "newcomer") {
		t.Errorf("the changed file was not imported:\n%s", users)
	}
	if exported := c.Ctl(1, "export_definitions", "-"); strings.Contains(exported, "warren_imported") {
		t.Errorf("the hash is exported: %s", exported)
	}
	older := filepath.Join(t.TempDir(), "export.json") // a node of the last release exports the hash
	if err := os.WriteFile(older, []byte(`{"global_parameters":[{"name":"warren_imported_definitions","value":"00"}]}`), 0o600); err != nil {
		t.Fatal(err)
	}
	c.Ctl(1, "import_definitions", older)
	c.Ctl(1, "delete_user", "newcomer")
	if users := usersAfterRestart(); strings.Contains(users, "newcomer") {
		t.Errorf("an import has replaced the hash:\n%s", users)
	}
}
