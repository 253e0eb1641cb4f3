//go:build ci

package integration

import (
	"io"
	"net/http"
	"strings"
	"syscall"
	"testing"

	"warren/integration/cluster"
	"warren/integration/harness"
)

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
