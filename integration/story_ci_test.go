//go:build ci

package integration

import (
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"warren/integration/cluster"
	"warren/integration/harness"
)

// From the first start to the loss of the majority and its recovery, an operator can read what happened.
func TestLogTellsTheStory(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, 3)
	logs(t, c, 1, `\Atime=\S+ level=INFO msg="node is starting" .*version="\d.*data=\S+/data config=\S+rabbitmq.conf`)
	for i := 1; i <= 3; i++ {
		if line := regexp.MustCompile(`.*(level=(WARN|ERROR)|warren recover).*`).FindString(c.Log(i)); line != "" {
			t.Errorf("an ordinary first start logs %s", line)
		}
	}
	c.Signal(3, syscall.SIGHUP) // it is ignored: the node serves, and later stops in good order
	c.Ctl(1, "set_policy", "ha", "^orders", `{"ha-mode":"all","ha-sync-mode":"automatic"}`)
	harness.DeclareQueue(t, c, 3, "orders")
	harness.DeclareQueue(t, c, 3, "single")
	harness.MirrorsListed(t, c, 1, "orders", 2)

	if r := c.Tool("rabbitmq-upgrade", 3, "drain"); r.Code != 0 {
		t.Fatalf("drain: %+v", r)
	}
	logs(t, c, masterOf(t, c, 1, "orders"), `copy is promoted.*queue=orders.*was=rabbit3.*reason="the master's node is in maintenance"`)
	if text := harness.Fetch(t, http.DefaultClient, c.MetricsAddress(3)+"/metrics"); !strings.Contains(text, "\nwarren_maintenance 1\n") {
		t.Error("no metric shows the maintenance")
	}
	c.StopNode(3)
	logs(t, c, 3, `msg="node is stopping".*signal(?s:.*)level=INFO msg="node has stopped".*\n\z`)
	logs(t, c, 1, `level=INFO msg="peer has stopped".*peer=rabbit3`)
	c.StartNode(3)
	logs(t, c, 3, "the restart has ended this node's maintenance")
	harness.MirrorsListed(t, c, 3, "orders", 2)

	master := masterOf(t, c, 1, "orders")
	survivor := 3 - master
	c.Kill(master)
	for _, i := range []int{survivor, 3} {
		logs(t, c, i, `level=WARN msg="peer is down".*peer=`+c.Name(master))
	}
	harness.MirrorsListed(t, c, 3, "orders", 1)
	logs(t, c, masterOf(t, c, 3, "orders"), `copy is promoted.*queue=orders.*reason="the master's node is down"`)
	c.Kill(3)
	logs(t, c, survivor, `level=WARN msg="peer process has ended".*peer=rabbit3`)
	logs(t, c, survivor, `level=ERROR msg="node paused".*majority.*cure="start the other nodes`)
	c.StopNode(survivor)
	recoverWithPreview(t, c, survivor, c.Name(master), c.Name(3))
}

// check-config refuses what a start refuses, in the same words, and writes nothing.
func TestCheckConfig(t *testing.T) {
	t.Parallel()
	h := cluster.PrepareHosts(t, 1)
	bad := filepath.Join(t.TempDir(), "bad")
	if err := os.WriteFile(bad, []byte(`{"policies":[{"vhost":"/","name":"p","pattern":"(","definition":{"max-length":1}}]}`), 0o600); err != nil {
		t.Fatal(err)
	}
	run := func(command, data string) (int, string) {
		cmd := h.Command(1, "warren "+command+" --data "+data)
		out, _ := cmd.CombinedOutput()
		return cmd.ProcessState.ExitCode(), string(out)
	}
	loading := func(sections string) string {
		file := filepath.Join(t.TempDir(), "definitions.json")
		if err := os.WriteFile(file, []byte(`{"vhosts":[{"name":"/"},{"name":"b"}],`+sections+`}`), 0o600); err != nil {
			t.Fatal(err)
		}
		return "load_definitions = " + file + "\n"
	}
	const queues = `"queues":[{"vhost":"/","name":"a","durable":true},{"vhost":"/","name":"b","durable":true,"type":"quorum"}]`
	const upstream = `"parameters":[{"vhost":"/","component":"federation-upstream","name":"u","value":{"uri":"amqp://"}}]`
	pair := func(group string) string {
		return group + ".certfile = " + bad + "\n" + group + ".keyfile = " + bad + "\n"
	}
	for _, lines := range []string{
		"heartbeet = 5",
		"load_definitions = " + bad,
		loading(queues) + "warren.quorum_queues_as_mirrored = false",
		loading(queues) + "cluster_queue_limit = 1",
		loading(queues) + "vhost_max = 1",
		loading(upstream) + "runtime_parameters.limits.federation-upstream = 0",
		loading(queues + `,"parameters":[{"vhost":"/","component":"vhost-limits","name":"limits","value":{"max-queues":1}}]`),
		loading(`"permissions":[{"vhost":"/","user":"nobody","configure":"","write":"","read":""}]`),
		"listeners.ssl.1 = 127.0.0.1:5671\n" + pair("ssl_options"),
		"management.ssl.port = 15671\n" + pair("management.ssl"),
		"prometheus.ssl.port = 15691\n" + pair("prometheus.ssl"),
		"warren.internode.tls.cacertfile = " + bad + "\n" + pair("warren.internode.tls"),
		"auth_backends.1 = oauth2\nauth_oauth2.resource_server_id = r\nauth_oauth2.signing_keys.k = " + bad + "-absent",
	} {
		h.SetConfig(1, lines)
		code, said := run("check-config", h.DataDir(1))
		_, atStart := run("server", t.TempDir())
		first, _, _ := strings.Cut(strings.TrimPrefix(said, "Error: "), "\n")
		if _, reason, found := strings.Cut(first, "nothing was imported: "); found { // a start also says which step refused
			first = reason
		}
		if code != 78 || !strings.Contains(atStart, first) {
			t.Errorf("%s\nexit %d: %s\nthe start: %s", lines, code, said, atStart)
		}
	}
	checkAddresses(t, h, run)
	h.SetConfig(1, loading(queues)+"log.dir = "+filepath.Join(h.Dir, "logs"))
	before := filesBelow(t, h.Dir, os.Geteuid())
	if code, said := run("check-config", h.DataDir(1)); code != 0 || !strings.Contains(said, h.ConfigFile(1)) {
		t.Errorf("exit %d: %s", code, said)
	}
	if _, err := os.Stat(h.DataDir(1)); err == nil || !maps.Equal(before, filesBelow(t, h.Dir, os.Geteuid())) {
		t.Error("check-config has written something")
	}
}
