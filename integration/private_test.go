package integration

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"warren/ctl/command/localcluster/porttest"
	"warren/integration/cluster"
	"warren/integration/harness"
)

// This file tests the private nodes that developers start: temporary ones, and those that RabbitMQ's variables describe.

// developer is a user's environment, with a home, a runtime directory and a directory for temporary files of its own.
type developer struct {
	t                  *testing.T
	home, runtime, tmp string
}

func newDeveloper(t *testing.T) developer { return developer{t, t.TempDir(), t.TempDir(), t.TempDir()} }

// command returns a shell's command of that user, with Warren's commands in the path. It gets SIGTERM when the test ends.
func (a developer) command(line string) *exec.Cmd {
	ctx, cancel := context.WithTimeout(a.t.Context(), 4*harness.Hang)
	a.t.Cleanup(cancel)
	cmd := exec.CommandContext(ctx, "sh", "-c", line)
	cmd.Env = append(os.Environ(), "HOME="+a.home, "XDG_RUNTIME_DIR="+a.runtime, "TMPDIR="+a.tmp,
		"PATH="+filepath.Dir(cluster.Binary(a.t))+":"+os.Getenv("PATH"))
	cmd.Cancel, cmd.WaitDelay = func() error { return cmd.Process.Signal(syscall.SIGTERM) }, harness.Hang
	return cmd
}

// run runs a command that must succeed, and returns its output.
func (a developer) run(line string) string {
	a.t.Helper()
	out, err := a.command(line).CombinedOutput()
	if err != nil {
		a.t.Fatalf("%s: %v\n%s", line, err, out)
	}
	return string(out)
}

// write makes a file in the home directory, and returns its path.
func (a developer) write(name, text string) string {
	a.t.Helper()
	file := filepath.Join(a.home, name)
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		a.t.Fatal(err)
	}
	return file
}

// privateNode is a process that prints a line when it serves.
type privateNode struct {
	*exec.Cmd
	t      *testing.T
	output *bufio.Reader
}

func (a developer) launch(line string) privateNode {
	a.t.Helper()
	cmd := a.command(line)
	cmd.Stderr = a.t.Output()
	output, err := cmd.StdoutPipe()
	if err := harness.FirstOf(err, cmd.Start()); err != nil {
		a.t.Fatal(err)
	}
	a.t.Cleanup(func() { _ = cmd.Wait() }) // it has ended, or gets SIGTERM
	return privateNode{cmd, a.t, bufio.NewReader(output)}
}

func (n privateNode) firstLine() string {
	n.t.Helper()
	line, err := n.output.ReadString('\n')
	if err != nil {
		n.t.Fatalf("the node printed %q: %v", line, err)
	}
	return strings.TrimSpace(line)
}

func (n privateNode) end(sig syscall.Signal) {
	n.t.Helper()
	if err := harness.FirstOf(n.Process.Signal(sig), n.Wait()); err != nil {
		n.t.Fatal(err)
	}
}

func (a developer) mustHaveLeftNothing() {
	a.t.Helper()
	for _, pattern := range []string{a.tmp + "/*", a.runtime + "/*/*"} {
		if left, _ := filepath.Glob(pattern); len(left) > 0 {
			a.t.Errorf("left behind: %v", left)
		}
	}
}

func TestTemporaryNode(t *testing.T) {
	t.Parallel()
	a := newDeveloper(t)
	definitions := a.write("definitions.json", `{"vhosts": [{"name": "/"}, {"name": "shop"}], "queues": [{"vhost": "/", "name": "orders", "durable": true}]}`)
	n := a.launch("RABBITMQ_ENABLED_PLUGINS=rabbitmq_mqtt exec warren server --temporary --formatter json --config " +
		a.write("test.conf", "load_definitions = "+definitions))
	var said struct {
		URI, Node  string
		CookieFile string `json:"cookie_file"`
		Addresses  map[string]string
	}
	if err := json.Unmarshal([]byte(n.firstLine()), &said); err != nil {
		t.Fatal(err)
	}
	harness.OnChannel(t, said.URI, func(ch *amqp.Channel) error {
		_, err := ch.QueueDeclarePassive("orders", true, false, false, false, nil)
		return err
	})
	harness.Dial(t, strings.TrimSuffix(said.URI, "%2F")+"shop")
	// The listeners close and open again, and keep their ports.
	a.run(fmt.Sprintf("for c in stop_app start_app; do rabbitmqctl --address %s --cookie-file %s $c || exit; done",
		said.Addresses["clustering"], said.CookieFile))
	status := a.run("rabbitmqctl status -n " + said.Node)
	answer, err := http.Get("http://guest:guest@" + said.Addresses["http"] + "/api/overview")
	if err != nil {
		t.Fatal(err)
	}
	defer answer.Body.Close()
	overview, _ := io.ReadAll(answer.Body)
	for _, protocol := range []string{"amqp", "mqtt", "http", "http/prometheus", "clustering"} {
		port, onLoopback := strings.CutPrefix(said.Addresses[protocol], "127.0.0.1:")
		if !onLoopback || !strings.Contains(status, "127.0.0.1, port: "+port+", protocol: "+protocol+",") || !strings.Contains(string(overview), `"port":`+port) {
			t.Errorf("%s is said to be at %q, but:\n%s\n%s", protocol, said.Addresses[protocol], status, overview)
		}
	}
	// A client that never answers would hold an orderly stop up.
	silent, err := net.Dial("tcp", said.Addresses["amqp"])
	if err != nil {
		t.Fatal(err)
	}
	defer silent.Close()
	conn, err := amqp.DialConfig(said.URI, amqp.Config{Dial: func(string, string) (net.Conn, error) { return muteAtClose{silent}, nil }})
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	n.end(syscall.SIGINT)
	a.mustHaveLeftNothing()
}

// muteAtClose is a connection that never sends connection.close-ok, and stays open.
type muteAtClose struct{ net.Conn }

func (c muteAtClose) Write(b []byte) (int, error) {
	if strings.Contains(string(b), "\x00\x0a\x00\x33") {
		return len(b), nil
	}
	return c.Conn.Write(b)
}

func (muteAtClose) Close() error { return nil }

func TestTemporaryNodeEndsWithItsParent(t *testing.T) {
	t.Parallel()
	a := newDeveloper(t)
	shell := a.launch("warren server --temporary --end-with-parent & wait")
	harness.Dial(t, shell.firstLine())
	if err := shell.Process.Kill(); err != nil {
		t.Fatal(err)
	}
	cluster.Eventually(t, harness.Hang, "the directory is deleted", func() bool {
		left, _ := os.ReadDir(a.tmp)
		return len(left) == 0
	})
	if rest, err := io.ReadAll(shell.output); err != nil || len(rest) > 0 { // the pipe closes when the node has ended
		t.Errorf("after the first line: %q, %v", rest, err)
	}
}

// byVariables returns the variables of a node that shares the developer's directories.
func (a developer) byVariables(name string, amqpPort int) string {
	return fmt.Sprintf("export RABBITMQ_MNESIA_BASE=%s RABBITMQ_CONFIG_FILE=/dev/null RABBITMQ_NODENAME=%s@localhost RABBITMQ_NODE_PORT=%d; ",
		a.home, name, amqpPort)
}

// Both nodes want the default ports of the HTTP API and the metrics.
func TestNodesByVariables(t *testing.T) {
	t.Parallel()
	a, offset := newDeveloper(t), porttest.Offset(t)
	variables := []string{a.byVariables("first", 5672+offset), a.byVariables("second", 5673+offset)}
	start := func(node, distPort, wantPort int) privateNode {
		t.Helper()
		n := a.launch(variables[node] + fmt.Sprintf("RABBITMQ_DIST_PORT=%d exec rabbitmq-server", distPort+offset))
		t.Cleanup(func() { _ = n.Process.Kill() }) // it may have ended
		want := fmt.Sprintf("port: %d, protocol: clustering", wantPort+offset)
		cluster.Eventually(t, harness.Hang, want, func() bool {
			out, _ := a.command(variables[node] + "rabbitmqctl status").Output()
			return strings.Contains(string(out), want)
		})
		return n
	}
	first := start(0, 25680, 25680)
	if line := first.firstLine(); !strings.Contains(line, "completed with 0 plugins") {
		t.Errorf("the node printed %q", line)
	}
	first.end(syscall.SIGTERM)
	nodes := []privateNode{start(0, 25672, 25672), start(1, 25673, 25673)} // a lone node follows the variable
	for _, n := range nodes {
		n.firstLine()
	}
	a.run(variables[1] + "rabbitmqctl stop_app && rabbitmqctl join_cluster first@localhost && rabbitmqctl start_app")
	cluster.Eventually(t, harness.Hang, "the first node has stored its members", func() bool {
		members, _ := os.ReadFile(filepath.Join(a.home, "first@localhost", "members"))
		return strings.Contains(string(members), "second@localhost")
	})
	nodes[1].end(syscall.SIGTERM)
	nodes[0].end(syscall.SIGTERM)
	for _, n := range []privateNode{start(0, 25681, 25672), start(1, 25682, 25673)} { // members keep their ports
		n.firstLine()
	}
	a.run(variables[0] + "rabbitmqctl await_online_nodes 2")
}

func TestToolsFindANodeAfterALogout(t *testing.T) {
	t.Parallel()
	a := newDeveloper(t)
	variables := a.byVariables("rabbit", 0)
	a.run(variables + "RABBITMQ_PID_FILE=$HOME/pid rabbitmq-server -detached --cookie-file $HOME/cookie")
	t.Cleanup(func() { _ = exec.Command("sh", "-c", "kill -KILL $(cat "+a.home+"/pid)").Run() }) // the file is left only after a failure
	a.run(variables + "rabbitmqctl await_startup")

	elsewhere := a // as a login after the start of a node by cron
	elsewhere.runtime = t.TempDir()
	elsewhere.run(variables + "rabbitmqctl list_queues")

	// This tool does not know the data directory, as if --data had named it.
	if err := os.RemoveAll(filepath.Join(a.runtime, "warren")); err != nil {
		t.Fatal(err)
	}
	cluster.Eventually(t, harness.Hang, "the node has registered again", func() bool {
		return a.command("rabbitmqctl -n rabbit@localhost list_queues").Run() == nil
	})
	a.run(variables + "rabbitmqctl shutdown")
	a.run("grep -q 'node has stopped' " + a.home + "/rabbit@localhost/log/rabbit@localhost.log")
}

// The next start would bring the node's own cookie back, and so cut the node off from the cluster that it has joined.
func TestJoinLeavesACookieThatAFileOfVariablesGives(t *testing.T) {
	t.Parallel()
	a, offset := newDeveloper(t), porttest.Offset(t)
	first := a.byVariables("first", 5672+offset)
	second := a.byVariables("second", 5673+offset) + "export RABBITMQ_CONF_ENV_FILE=" + a.write("env.conf", "ERLANG_COOKIE=another-secret\n") + "; "
	for _, variables := range []string{first, second} {
		a.launch(variables + "exec rabbitmq-server").firstLine()
	}
	a.run(second + "rabbitmqctl stop_app")
	if out, err := a.command(second + "rabbitmqctl join_cluster first@localhost").CombinedOutput(); err == nil || !strings.Contains(string(out), "cookie") {
		t.Errorf("the join was not refused for its cookie: %v\n%s", err, out)
	}
}
