//go:build ci

package integration

import (
	"slices"
	"strings"
	"testing"

	"warren/integration/cluster"
	"warren/integration/harness"
)

// The tools say that a backlog waits on the old master's node, and refuse to forget that node. Then the backlog returns.
func TestToolsProtectAHolder(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, 3)
	harness.DeclareQueue(t, c, 1, "orders")
	harness.PublishBodies(t, c, 1, "orders", 1, 20, 0)
	c.Ctl(1, "set_policy", "all", "^orders", `{"ha-mode":"all"}`)
	harness.MirrorsListed(t, c, 2, "orders", 2)
	c.Kill(1)
	counts := func(want ...string) func() bool {
		return func() bool {
			return slices.Equal(harness.QueueColumns(c, 2, "orders", "messages", "messages_lost"), want)
		}
	}
	cluster.Eventually(t, harness.Hang, "a mirror continues without the backlog", counts("0", "20"))

	if said := c.Ctl(2, "why", "orders"); !strings.Contains(said, "Start "+c.Name(1)+": the messages") || strings.Contains(said, "were lost") {
		t.Errorf("why says:\n%s", said)
	}
	if said := c.Ctl(2, "ring", "orders"); !strings.Contains(said, "holder of messages") {
		t.Errorf("ring says:\n%s", said)
	}
	said, _ := c.Shell("bin/warren doctor -n " + c.Name(2)).CombinedOutput()
	if !strings.Contains(string(said), "1 queue waits for missing messages") || strings.Contains(string(said), "has lost") {
		t.Errorf("the doctor says:\n%s", said)
	}
	const refusal = "queue 'orders' in vhost '/' would not get back the confirmed messages"
	harness.RefusedWith(t, c.Tool("rabbitmqctl", 2, "forget_cluster_node", c.Name(1)), 69, refusal)
	c.Ctl(2, "clear_policy", "all")
	harness.RefusedWith(t, c.Tool("rabbitmqctl", 2, "forget_cluster_node", c.Name(1)), 69, refusal)

	c.StartNode(1)
	cluster.Eventually(t, harness.Hang, "the backlog is back", counts("20", "0"))
}

// While a temporary stand-in lacks the backlog, no tool waits for it or asks for sync_queue, and its master's node can be retired.
func TestToolsWorkBesideAStandIn(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, 4)
	c.Ctl(1, "set_policy", "two", "^orders", `{"ha-mode":"exactly","ha-params":2}`)
	harness.DeclareQueue(t, c, 1, "orders")
	harness.MirrorsListed(t, c, 1, "orders", 1)
	harness.PublishBodies(t, c, 1, "orders", 1, 20, 0)
	mirror := func() int { return c.Index(harness.NodesOf(harness.QueueColumns(c, 1, "orders", "slave_pids")[0])[0]) }
	away := mirror()
	c.StopNode(away)
	cluster.Eventually(t, harness.Hang, "why expects a stand-in", func() bool {
		return strings.Contains(c.Ctl(1, "why", "orders"), "takes a temporary stand-in")
	})
	harness.PublishBodies(t, c, 1, "orders", 21, 21, 0)
	standIn := mirror()

	doctor, _ := c.Shell("bin/warren doctor -n " + c.Name(1)).CombinedOutput()
	if said := c.Ctl(1, "why", "orders") + string(doctor); !strings.Contains(said, c.Name(standIn)+" is a temporary stand-in") || strings.Contains(said, "sync_queue") {
		t.Errorf("why and the doctor say:\n%s", said)
	}
	for _, call := range [][]string{
		{"rabbitmq-queues", "rebalance", "all"}, {"rabbitmq-upgrade", "await_online_synchronized_mirror", "--timeout", "10"},
		{"rabbitmq-upgrade", "drain"}, {"rabbitmq-upgrade", "revive"},
	} {
		harness.RefusedWith(t, c.Tool(call[0], standIn, call[1:]...), 0, "")
	}
	c.Ctl(standIn, "retire_nodes", c.Name(1))
	if got := harness.TakeReady(t, c, standIn, "orders", 0); !slices.Equal(harness.Clipped(got), harness.Numbers(1, 21)) {
		t.Errorf("the queue holds %v", got)
	}
}
