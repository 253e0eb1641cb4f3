//go:build ci

package integration

import (
	"slices"
	"strings"
	"syscall"
	"testing"

	"warren/dataplane/broker/host/datadir"
	"warren/integration/cluster"
	"warren/integration/harness"
)

// retire_nodes is interrupted while a mirror catches up. The node stays out of service over a restart.
func TestRetiringNodeStaysInMaintenance(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, 3)
	harness.DeclareQueue(t, c, 3, "orders")
	harness.PublishBodies(t, c, 3, "orders", 1, 500, 10_000)
	c.Ctl(1, "set_sync_throughput", "10kB")
	c.Ctl(1, "set_policy", "two", "^", `{"ha-mode":"exactly","ha-params":2,"ha-sync-mode":"manual"}`)
	harness.MirrorsListed(t, c, 1, "orders", 1)
	retire := c.Shell("exec bin/rabbitmqctl -n " + c.Name(1) + " retire_nodes " + c.Name(3))
	if err := retire.Start(); err != nil {
		t.Fatal(err)
	}
	cluster.Eventually(t, harness.Hang, "the node knows that it is being retired", func() bool {
		id, err := datadir.ReadIdentity(c.DataDir(3))
		return err == nil && id.Retiring
	})
	if err := retire.Process.Signal(syscall.SIGKILL); err != nil || retire.Wait() == nil {
		t.Fatalf("the command was not interrupted: %v", err)
	}
	c.StopNode(3)
	c.StartNode(3)
	logs(t, c, 3, `level=WARN msg="node stays in maintenance.*being retired`)
	harness.RefusedWith(t, c.Tool("rabbitmqctl", 3, "status"), 0, "Is under maintenance?: true")
}

// A node that may not be reset may not be emptied by joining another cluster either.
func TestJoinKeepsTheLastCopy(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, 3)
	harness.DeclareQueue(t, c, 3, "orders")
	c.Ctl(1, "set_policy", "placed", "^orders", `{"ha-mode":"nodes","ha-params":["`+c.Name(3)+`","rabbit@gone"]}`)
	c.Ctl(3, "stop_app")
	cluster.Eventually(t, harness.Hang, "the queue is down", func() bool {
		return slices.Equal(harness.QueueColumns(c, 1, "orders", "state"), []string{"down"})
	})
	harness.RefusedWith(t, c.Tool("rabbitmqctl", 3, "reset"), 69, "last complete copies")
	harness.RefusedWith(t, c.Tool("rabbitmqctl", 3, "join_cluster", "stranger@localhost"), 69, "last complete copies")
	c.Ctl(3, "join_cluster", c.Name(1))
}

// A transient queue without a mirror moves with its messages, and keeps its policy. A dry run changes nothing.
func TestRetireMovesTransientQueues(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, 3)
	c.Ctl(1, "set_policy", "bounded", "^news", `{"max-length":1000}`)
	harness.HTTPAPI(t, c, 3, "PUT", "queues/%2F/news.(a)", `{"durable":false}`)
	harness.PublishBodies(t, c, 3, "news.(a)", 1, 100, 0)
	if out := c.Ctl(1, "retire_nodes", c.Name(3), "--dry-run"); !strings.Contains(out, "Nothing was changed") {
		t.Errorf("the dry run says %s", out)
	}
	harness.RefusedWith(t, c.Tool("rabbitmqctl", 3, "status"), 0, "Is under maintenance?: false")
	c.Ctl(1, "retire_nodes", c.Name(3))
	if got := harness.QueueColumns(c, 1, "news.(a)", "policy", "messages"); !slices.Equal(got, []string{"bounded", "100"}) {
		t.Errorf("the queue has the policy and length %v", got)
	}
	if left := c.Ctl(1, "-s", "list_operator_policies"); strings.TrimSpace(left) != "" {
		t.Errorf("operator policies are left: %s", left)
	}
	if got := harness.TakeReady(t, c, 1, "news.(a)", 0); !slices.Equal(harness.Clipped(got), harness.Numbers(1, 100)) {
		t.Errorf("the queue has %v", got)
	}
}
