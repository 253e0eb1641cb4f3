package integration

import (
	"fmt"
	"testing"

	"warren/integration/cluster"
	"warren/integration/harness"
)

// TestForgetTheLastMaster: the last master's node is lost for good. Forgetting it decides at once which copy continues.
func TestForgetTheLastMaster(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, 3)
	leader := raftLeader(t, c, 1)
	lost, kept := others(c, leader)[0], others(c, leader)[1]
	c.Ctl(1, "set_policy", "pair", "^pair", fmt.Sprintf(`{"ha-mode":"nodes","ha-params":[%q,%q]}`, c.Name(lost), c.Name(kept)))
	harness.DeclareQueue(t, c, lost, "pair")
	harness.DeclareQueue(t, c, lost, "alone")
	harness.MirrorsListed(t, c, leader, "pair", 1)
	cluster.Eventually(t, harness.Hang, "the mirror is synchronised", func() bool {
		cols := harness.QueueColumns(c, leader, "pair", "synchronised_slave_pids")
		return cols != nil && len(harness.NodesOf(cols[0])) == 1
	})
	p := harness.NewPublisher("p1")
	if p.Run(c.URI(leader), "pair", 1000); p.Err != nil {
		t.Fatal(p.Err)
	}
	// Both lose power; only one comes back. Alone it would wait for the last master for half a minute.
	c.Kill(kept)
	c.Kill(lost)
	c.StartNode(kept)
	cluster.Eventually(t, harness.Hang, "the queue waits for its last master", func() bool {
		cols := harness.QueueColumns(c, leader, "pair", "state")
		return cols != nil && cols[0] == "down"
	})
	c.Ctl(leader, "forget_cluster_node", c.Name(lost))
	if now := masterOf(t, c, leader, "pair"); now != kept {
		t.Errorf("master is %d", now)
	}
	harness.DrainAll(t, c, leader, "pair", map[string]map[int]bool{"p1": p.Confirmed})
	if cols := harness.QueueColumns(c, leader, "alone", "state"); cols != nil {
		t.Errorf("the queue of which no copy is left is still listed: %v", cols)
	}
}
