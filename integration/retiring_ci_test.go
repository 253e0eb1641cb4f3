//go:build ci

package integration

import (
	"slices"
	"syscall"
	"testing"

	"warren/dataplane/broker/datadir"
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
