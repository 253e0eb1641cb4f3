package integration

import (
	"io"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	amqp091 "github.com/rabbitmq/amqp091-go"

	"warren/integration/cluster"
	"warren/integration/harness"
)

func portOpen(c *cluster.Cluster, i int) bool {
	conn, err := net.Dial("tcp", c.Address(i))
	if err == nil {
		_ = conn.Close()
	}
	return err == nil
}

// Each of revive and resume_listeners opens the port, whichever of drain and suspend_listeners has closed it.
func TestListenersOpenAgain(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, 1)
	tools := map[string]string{"drain": "rabbitmq-upgrade", "revive": "rabbitmq-upgrade"}
	for i, step := range []struct {
		command         string
		open, inService bool
	}{
		{"suspend_listeners", false, false}, {"revive", true, true},
		{"drain", false, false}, {"resume_listeners", true, false}, {"drain", false, false},
		{"resume_listeners", true, false}, {"suspend_listeners", false, false}, {"revive", true, true},
	} {
		tool := tools[step.command]
		if tool == "" {
			tool = "rabbitmqctl"
		}
		r := c.Tool(tool, 1, step.command)
		status, _ := harness.HTTPAPI(t, c, 1, "GET", "health/checks/is-in-service", "")
		warned := c.Tool("rabbitmqctl", 1, "await_startup").Stderr != ""
		if open := portOpen(c, 1); r.Code != 0 || open != step.open || (status == 200) != step.inService || warned == step.inService {
			t.Fatalf("step %d, %s: %+v; port open: %v; is-in-service: %d; warned: %v", i, step.command, r, open, status, warned)
		}
	}
}

// check-config reads the metadata in the data directory, also while the node runs.
func TestCheckConfigOfAWitnessWithQueues(t *testing.T) {
	t.Parallel()
	h := cluster.PrepareHosts(t, 1)
	h.SetConfig(1, "")
	h.Launch(1)
	cluster.Eventually(t, harness.Hang, "the node is up", func() bool { return h.Command(1, "rabbitmqctl await_startup").Run() == nil })
	harness.HTTPAPI(t, h.Cluster, 1, "PUT", "queues/%2F/q", `{"durable":true}`)
	h.SetConfig(1, "warren.witness = true")
	check := h.Command(1, "warren check-config --data "+h.DataDir(1))
	if said, _ := check.CombinedOutput(); check.ProcessState.ExitCode() != 78 || !strings.Contains(string(said), "cannot become a witness") {
		t.Errorf("exit %d: %s", check.ProcessState.ExitCode(), said)
	}
}

// muteConn is the connection of a client that, once it is muted, answers nothing.
type muteConn struct {
	net.Conn
	muted *atomic.Bool
}

func (c muteConn) Write(p []byte) (int, error) {
	if c.muted.Load() {
		return len(p), nil
	}
	return c.Conn.Write(p)
}

func (c muteConn) Close() error { return nil }

func connectMuteClient(t *testing.T, c *cluster.Cluster, i int) {
	t.Helper()
	socket, err := net.Dial("tcp", c.Address(i))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = socket.Close() })
	conn := muteConn{socket, new(atomic.Bool)}
	login := []amqp091.Authentication{&amqp091.PlainAuth{Username: "guest", Password: "guest"}}
	if _, err := amqp091.Open(conn, amqp091.Config{SASL: login, Vhost: "/", Locale: "en_US"}); err != nil {
		t.Fatal(err)
	}
	conn.muted.Store(true)
}

// While one node after the other fails, nothing that is unknown is shown as zero or well.
func TestUnknownIsNotWell(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, 3)
	harness.HTTPAPI(t, c, 3, "PUT", "queues/%2F/single", `{"durable":true}`)
	connectMuteClient(t, c, 1)
	c.Signal(3, syscall.SIGSTOP)
	harness.RefusedWith(t, c.Tool("rabbitmq-queues", 1, "check_if_node_is_quorum_critical"), 69, "without its majority")
	c.Kill(3)
	if said := c.Ctl(1, "delete_queue", "single"); !strings.Contains(said, "unknown number of messages") {
		t.Errorf("delete_queue of a queue that is down says %q", said)
	}
	_, text := harness.HTTPAPI(t, c, 1, "GET", "nodes/"+c.Name(3), "")
	if !strings.Contains(text, `"running":false`) || strings.Contains(text, "mem_used") || strings.Contains(text, "disk_free_alarm") {
		t.Errorf("a dead node is shown as %s", text)
	}

	c.Kill(2)
	cluster.Eventually(t, harness.Hang, "the survivor pauses", func() bool { return strings.Contains(c.Log(1), "node paused") && !portOpen(c, 1) })
	if status, text := harness.HTTPAPI(t, c, 1, "GET", "health/checks/ready-to-serve-clients", ""); status != 503 {
		t.Errorf("a paused node that waits for a client answers %d %s", status, text)
	}
	if r := c.Tool("rabbitmq-diagnostics", 1, "check_running"); r.Code == 0 {
		t.Errorf("a paused node that waits for a client passes check_running: %+v", r)
	}

	c.Kill(1)
	c.Spawn(1)
	var metrics []byte
	cluster.Eventually(t, harness.Hang, "the restarted node has metrics", func() bool {
		answer, err := http.Get(c.MetricsAddress(1) + "/metrics")
		if err != nil {
			return false
		}
		defer answer.Body.Close()
		metrics, err = io.ReadAll(answer.Body)
		return err == nil && answer.StatusCode == 200
	})
	for line, want := range map[string]bool{
		"warren_cluster_nodes_unreachable 2": true, "rabbitmq_queue_messages ": false, "warren_queues_unmeasured ": false,
	} {
		if strings.Contains(string(metrics), "\n"+line) != want {
			t.Errorf("the metrics of a node that was restarted without a majority have %q: %v", line, !want)
		}
	}
}
