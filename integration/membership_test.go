package integration

import (
	"fmt"
	"strings"
	"testing"

	"warren/integration/cluster"
)

// refusedWith runs a command that must fail, and checks its exit status and a part of its output.
func refusedWith(t *testing.T, r cluster.Result, code int, text string) {
	t.Helper()
	if r.Code != code || !strings.Contains(r.Stdout+r.Stderr, text) {
		t.Errorf("exit %d, want %d with %q:\n%s%s", r.Code, code, text, r.Stdout, r.Stderr)
	}
}

// TestForgetTheLastMaster: the last master's node is lost for good. Forgetting it decides at once which copy continues.
func TestForgetTheLastMaster(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, 3)
	leader := raftLeader(t, c, 1)
	lost, kept := others(c, leader)[0], others(c, leader)[1]
	c.Ctl(1, "set_policy", "pair", "^pair", fmt.Sprintf(`{"ha-mode":"nodes","ha-params":[%q,%q]}`, c.Name(lost), c.Name(kept)))
	declareQueue(t, c, lost, "pair")
	declareQueue(t, c, lost, "alone")
	mirrorsListed(t, c, leader, "pair", 1)
	cluster.Eventually(t, hang, "the mirror is synchronised", func() bool {
		cols := queueColumns(c, leader, "pair", "synchronised_slave_pids")
		return cols != nil && len(nodesOf(cols[0])) == 1
	})
	p := newPublisher("p1")
	if p.run(c.URI(leader), "pair", 1000); p.err != nil {
		t.Fatal(p.err)
	}
	// Both lose power; only one comes back. Alone it would wait for the last master for half a minute.
	c.Kill(kept)
	c.Kill(lost)
	c.StartNode(kept)
	cluster.Eventually(t, hang, "the queue waits for its last master", func() bool {
		cols := queueColumns(c, leader, "pair", "state")
		return cols != nil && cols[0] == "down"
	})
	c.Ctl(leader, "forget_cluster_node", c.Name(lost))
	if now := masterOf(t, c, leader, "pair"); now != kept {
		t.Errorf("master is %d", now)
	}
	drainAll(t, c, leader, "pair", map[string]map[int]bool{"p1": p.confirmed})
	if cols := queueColumns(c, leader, "alone", "state"); cols != nil {
		t.Errorf("the queue of which no copy is left is still listed: %v", cols)
	}
}
