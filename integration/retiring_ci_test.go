//go:build ci

package integration

import (
	"syscall"
	"testing"

	"warren/dataplane/broker/datadir"
	"warren/integration/cluster"
)

// retire_nodes is interrupted while a mirror catches up. The node stays out of service over a restart.
func TestRetiringNodeStaysInMaintenance(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, 3)
	declareQueue(t, c, 3, "orders")
	publishBodies(t, c, 3, "orders", 1, 500, 10_000)
	c.Ctl(1, "set_sync_throughput", "10kB")
	c.Ctl(1, "set_policy", "two", "^", `{"ha-mode":"exactly","ha-params":2,"ha-sync-mode":"manual"}`)
	mirrorsListed(t, c, 1, "orders", 1)
	retire := c.Shell("exec bin/rabbitmqctl -n " + c.Name(1) + " retire_nodes " + c.Name(3))
	if err := retire.Start(); err != nil {
		t.Fatal(err)
	}
	cluster.Eventually(t, hang, "the node knows that it is being retired", func() bool {
		id, err := datadir.ReadIdentity(c.DataDir(3))
		return err == nil && id.Retiring
	})
	if err := retire.Process.Signal(syscall.SIGKILL); err != nil || retire.Wait() == nil {
		t.Fatalf("the command was not interrupted: %v", err)
	}
	c.StopNode(3)
	c.StartNode(3)
	logs(t, c, 3, `level=WARN msg="node stays in maintenance.*being retired`)
	refusedWith(t, c.Tool("rabbitmqctl", 3, "status"), 0, "Is under maintenance?: true")
}
