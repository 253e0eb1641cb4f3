package command

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/dlclark/regexp2"

	"warren/ctl/server/launch"
	"warren/dataplane/broker/config"
)

func TestPlugins(t *testing.T) {
	t.Cleanup(regexp2.StopTimeoutClock) // its goroutine outlives the last match
	s := newSession(t)
	s.run("rabbitmq-plugins", "list", "-E", "-m", "shovel|event").want(t, exitOK,
		"Listing plugins with pattern \"shovel|event\" ...\nrabbitmq_shovel\nrabbitmq_shovel_management\n", "")
	for _, name := range []string{
		"auth_backend_ldap", "auth_backend_http", "auth_backend_cache", "auth_backend_oauth2", "auth_mechanism_ssl",
		"delayed_message_exchange", "random_exchange", "recent_history_exchange", "peer_discovery_k8s",
	} {
		s.run("rabbitmq-plugins", "-q", "enable", "rabbitmq_"+name).want(t, exitOK, "Plugin configuration unchanged.\n", "")
	}
	for _, c := range []struct {
		args           []string
		status         int
		stdout, stderr string
	}{
		{[]string{"list", "prometheus"}, exitOK, "[e*] rabbitmq_prometheus " + Version + "\n", ""},
		{[]string{"list", "("}, exitUsage, "", "not a regular expression"},
		{[]string{"is_enabled", "rabbitmq_management"}, exitOK, "Plugin rabbitmq_management is enabled on node rmq1@localhost\n", ""},
		{[]string{"is_enabled", "rabbitmq_management", "rabbitmq_stream"}, exitUnavailable, "", "plugin rabbitmq_stream is not enabled"},
		{[]string{"enable", "rabbitmq_management", "--offline"}, exitOK, "Plugin configuration unchanged.\n", ""},
		{[]string{"enable", "rabbitmq_stream"}, exitSoftware, "", "the function of rabbitmq_stream is not built in"},
		{[]string{"enable", "--offline", "rabbitmq_sharding"}, exitSoftware, "", "x-modulus-hash is built in"},
		{[]string{"disable", "rabbitmq_amqp1_0"}, exitOK, "Plugin configuration unchanged.\n", ""},
		{[]string{"is_enabled", "rabbitmq_amqp1_0"}, exitOK, "Plugin rabbitmq_amqp1_0 is enabled on node rmq1@localhost\n", ""},
		{[]string{"enable"}, exitUsage, "", "name a plugin"},
		{[]string{"disable", "rabbitmq_stream"}, exitOK, "Plugin configuration unchanged.\n", ""},
	} {
		s.run(append([]string{"rabbitmq-plugins", "-q"}, c.args...)...).want(t, c.status, c.stdout, c.stderr)
	}
	const list = "Listing plugins with pattern \"prometheus\" ...\n Configured: E = explicitly enabled; e = implicitly enabled\n | Status: "
	s.run("rabbitmq-plugins", "list", "prometheus").want(t, exitOK, list+"* = running on rmq1@localhost\n |/\n[e*] rabbitmq_prometheus "+Version+"\n", "")
	s.dialErr = errors.New("nothing listens there")
	s.run("rabbitmq-plugins", "list", "prometheus").want(t, exitOK,
		list+"[failed to contact rmq1@localhost - status not shown]\n |/\n[e ] rabbitmq_prometheus "+Version+"\n", "")
	s.run("rabbitmq-plugins", "-q", "is_enabled", "rabbitmq_management").want(t, exitUnavailable, "", "nothing listens there")
	s.run("rabbitmq-plugins", "-q", "is_enabled", "rabbitmq_management", "--offline").want(t, exitOK, "Plugin rabbitmq_management is enabled on node rmq1@localhost\n", "")
}

// Ansible disables what it finds beside its own list, and expects not to find it again.
func TestExplicitPlugins(t *testing.T) {
	t.Cleanup(regexp2.StopTimeoutClock) // its goroutine outlives the last match
	s := newSession(t)
	s.etc = t.TempDir()
	if err := os.Mkdir(filepath.Join(s.etc, "warren"), 0o755); err != nil {
		t.Fatal(err)
	}
	s.run("rabbitmq-plugins", "-q", "disable", "--all").want(t, exitOK,
		"The list of explicitly enabled plugins has changed. What is built in keeps working.\n", "starts with prometheus.tcp = none")
	s.run("rabbitmq-plugins", "enable", "rabbitmq_shovel")
	s.run("rabbitmq-plugins", "-q", "list", "-E", "-m").want(t, exitOK, "rabbitmq_shovel\n", "")
	s.run("rabbitmq-plugins", "-q", "list", "-e", "prometheus").want(t, exitOK, "[e*] rabbitmq_prometheus "+Version+"\n", "")
}

func TestEnabledPluginsFile(t *testing.T) {
	dir := t.TempDir()
	text := "% was: rabbitmq_stomp\r\n[rabbitmq_management, rabbitmq_prometheus,\r\n rabbitmq_stream, 'rabbitmq_event_exchange'," +
		"rabbitmq_amqp1_0,rabbitmq_message_timestamp]."
	if err := os.WriteFile(filepath.Join(dir, "enabled_plugins"), []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	node, file := &launch.Config{}, filepath.Join(dir, "rabbitmq.conf")
	if err := os.WriteFile(file, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	warnings, err := readConfig(node, file, Env{Getenv: func(string) string { return "" }})
	if err != nil || len(warnings) != 1 || !strings.Contains(warnings[0].Text, "clients of the stream protocol cannot connect") || !node.Config.EventExchange {
		t.Errorf("warnings %v, event exchange %t, error %v", warnings, node.Config.EventExchange, err)
	}
	if stamps := node.Config.Stamps; !stamps.Time.On || stamps.Node.On {
		t.Errorf("the stamps are %+v", stamps)
	}
}

func TestPortsWithoutTheirPluginsAreReported(t *testing.T) {
	const api, metrics = "port 15672 serves the HTTP API and the console; to close it, set management.tcp = none", "set prometheus.tcp = none"
	for _, tc := range []struct {
		plugins, conf string
		want          []string
	}{
		{"", "", nil},
		{"[].", "", []string{api}},
		{"[].", "prometheus.path = /m", []string{api, metrics}},
		{"[rabbitmq_shovel_management].", "", nil},
		{"[rabbitmq_prometheus].", "", []string{api}},
		{"[].", "management.tcp = none\nprometheus.tcp = none", nil},
		{"[rabbitmq_prometheus].", "management.ssl.port = 1\nmanagement.ssl.certfile = c\nmanagement.ssl.keyfile = k", []string{"remove management.ssl"}},
	} {
		files := map[string]string{"rabbitmq/rabbitmq.conf": tc.conf}
		if tc.plugins != "" {
			files["rabbitmq/enabled_plugins"] = tc.plugins
		}
		warnings, err := readConfig(&launch.Config{}, "", etcWith(t, files, nil))
		if err != nil || !slices.EqualFunc(warnings, tc.want, func(w config.Warning, want string) bool { return strings.Contains(w.Text, want) }) {
			t.Errorf("%q with %q: warnings %v, error %v; want %q", tc.plugins, tc.conf, warnings, err, tc.want)
		}
	}
}

func TestListsOfPluginsAsEditorsSaveThem(t *testing.T) {
	if names, err := pluginNames([]byte("\ufeff% a note\r[rabbitmq_mqtt].\r")); err != nil || len(names) != 1 || names[0] != "rabbitmq_mqtt" {
		t.Errorf("got %q, %v", names, err)
	}
	if names, err := pluginNames([]byte("[\x00a\x00b\x00]\x00")); err == nil {
		t.Errorf("UTF-16 without a mark gives %q", names)
	}
}
