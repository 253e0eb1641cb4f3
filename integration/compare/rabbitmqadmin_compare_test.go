//go:build compare

package compare

import (
	"bytes"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"warren/integration/cluster"
	"warren/integration/harness"
)

// adminCommands are given to each rabbitmqadmin in turn. NAME is another word for each of them, where a change is made.
var adminCommands = []string{
	"list queues", "list queues name messages durable arguments", "-f tsv list queues name durable", "-f long list queues name messages",
	"-f kvp list exchanges name type", "-f bash list queues", "-f pretty_json list queues name arguments", "-f raw_json list queues name durable",
	"-V / list exchanges", "-V none list queues", "-S messages -R list queues name messages", "list bindings", "list users name tags", "list vhosts",
	"list permissions", "list nodes name running", "list policies", "list parameters", "list operator_policies", "list vhost_limits", "list nothing", "list",
	"-q -f tsv list queues name", "-q -f tsv list parameters", "-q list parameters", "-q list queues name", "-q -f kvp list queues name",
	"show overview", "show overview cluster_name", "-d 3 list policies", "declare queue name=NAME", "declare queue", "declare queue name=NAME durable=false",
	`declare queue name=NAME.args arguments={"x-max-length":5}`, "declare queue name=NAME.args arguments={", "declare queue name=x colour=red", "declare queue x",
	"declare exchange name=NAME type=topic", "declare binding source=NAME destination=NAME routing_key=a.*", "declare vhost name=NAME",
	"declare user name=NAME password=p tags=monitoring", "declare permission vhost=/ user=NAME configure=.* write=.* read=.*",
	`declare policy name=NAME pattern=^NAME definition={"ha-mode":"all"} apply-to=queues`, "declare thing name=x",
	"publish routing_key=NAME payload=hello", "publish exchange=NAME routing_key=b payload=hello", "get queue=NAME", "get queue=none", "-q purge queue name=NAME",
	"purge queue name=none", "delete binding source=NAME destination_type=queue destination=NAME properties_key=a.*", "delete policy name=NAME",
	"delete permission vhost=/ user=NAME", "delete user name=NAME", "delete exchange name=NAME", "delete queue name=NAME", "delete queue name=NAME",
	"delete queue name=NAME.args", "delete vhost name=NAME", "close connection name=none", "-u guest -p wrong list queues", "unknown", "",
}

// downloadAdmin saves the script that a node serves.
func downloadAdmin(t *testing.T, address string) (file string) {
	t.Helper()
	answer, err := http.Get(address + "/cli/rabbitmqadmin")
	if err != nil {
		t.Fatal(err)
	}
	defer answer.Body.Close()
	script, err := io.ReadAll(answer.Body)
	file = filepath.Join(t.TempDir(), "rabbitmqadmin")
	if err == nil {
		err = os.WriteFile(file, script, 0o755)
	}
	if err != nil {
		t.Fatal(err)
	}
	return file
}

// TestCompareRabbitmqadmin: RabbitMQ's rabbitmqadmin, the script that nodes serve, and the tool that is built in print the same.
func TestCompareRabbitmqadmin(t *testing.T) {
	p := startPeerOf(t, peerScript, 1)
	theirs := downloadAdmin(t, "http://127.0.0.1:"+strings.TrimSuffix(peerPort, "00")+"11")
	if err := run(p.command(t.Context(), "", "wipe")); err != nil {
		t.Fatal(err)
	}
	c := cluster.Start(t, 3)
	harness.DeclareQueue(t, c, 1, "orders")
	harness.PublishBodies(t, c, 1, "orders", 1, 3, 10)
	c.Ctl(1, "set_policy", "ha", "^orders", `{"ha-mode":"all"}`)
	ours := downloadAdmin(t, c.HTTPAddress(1))
	port := c.HTTPAddress(1)[strings.LastIndex(c.HTTPAddress(1), ":")+1:]
	run := func(program, name, line string) string {
		args := []string{"-H", "127.0.0.1", "-P", port}
		for word := range strings.FieldsSeq(line) {
			args = append(args, strings.ReplaceAll(word, "NAME", name))
		}
		cmd := exec.Command(program, args...)
		cmd.Stdin = strings.NewReader("")
		var out bytes.Buffer
		cmd.Stdout = &out
		code := 0
		if err := cmd.Run(); err != nil {
			code = cmd.ProcessState.ExitCode()
		}
		return strings.TrimSpace(strings.ReplaceAll(out.String(), name, "NAME")) + "\nexit " + string(rune('0'+code))
	}
	for _, line := range adminCommands {
		want := run(theirs, "aaaa", line)
		if line == "list queues" && !strings.Contains(want, "orders") {
			t.Fatalf("RabbitMQ's tool does not work here: %s", want)
		}
		for program, name := range map[string]string{ours: "bbbb", filepath.Join(filepath.Dir(cluster.Binary(t)), "rabbitmqadmin"): "cccc"} {
			if got := run(program, name, line); got != want {
				t.Errorf("%s %s\nprints\n%s\nand RabbitMQ's prints\n%s", program, line, got, want)
			}
		}
	}
}
