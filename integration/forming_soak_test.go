//go:build soak

package integration

import (
	"math/rand/v2"
	"testing"
	"time"

	"warren/integration/cluster"
	"warren/integration/harness"
)

// TestFormingOrders starts three empty nodes with the same list of peers in every order, with pauses before, during and after the
// formation, and with one that dies meanwhile and returns: they always form one cluster.
func TestFormingOrders(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 0))
	for _, order := range [][]int{{1, 2, 3}, {1, 3, 2}, {2, 1, 3}, {2, 3, 1}, {3, 1, 2}, {3, 2, 1}} {
		c := cluster.Prepare(t, 3)
		for k, i := range order {
			if k > 0 {
				<-time.After(time.Duration(rng.Int64N(int64(1500 * time.Millisecond)))) // the timing is what is tried
			}
			c.Spawn(i)
			if victim := order[rng.IntN(k+1)]; rng.IntN(2) == 0 {
				c.Kill(victim) // its disk it keeps: with a third that is only late, a lost one would be a lost majority
				c.Spawn(victim)
			}
		}
		harness.AllAgree(t, c, 1, 2, 3)
		cluster.Eventually(t, harness.Hang, "all three vote", func() bool { return len(harness.StatusOf(c, order[1]).Voters) == 3 })
		harness.DeclareQueue(t, c, order[2], "made")
		c.Kill(order[0])
		harness.DeclareQueue(t, c, order[1], "made.by.two")
	}
}

// TestNineNodes: two of nine nodes do not vote, but carry queues like the others. One of them gets a vote when a voter is removed.
func TestNineNodes(t *testing.T) {
	c := cluster.Start(t, 9)
	voters := func() []string { return harness.StatusOf(c, 9).Voters }
	cluster.Eventually(t, harness.Hang, "seven vote", func() bool { return len(voters()) == 7 })
	c.Ctl(9, "set_policy", "ha", "^", `{"ha-mode":"nodes","ha-params":["rabbit1@localhost","rabbit8@localhost","rabbit9@localhost"]}`)
	harness.DeclareQueue(t, c, 9, "orders")
	harness.MirrorsListed(t, c, 5, "orders", 2)
	l := startLoad(c, "orders", 2*failoverMessages)
	l.Reach(t, 200)
	c.Kill(1)
	cluster.Eventually(t, harness.Hang, "the dead voter is forgotten", func() bool {
		return c.Tool("rabbitmqctl", 9, "forget_cluster_node", c.Name(1)).Code == 0
	})
	cluster.Eventually(t, harness.Hang, "another has its seat", func() bool {
		v := voters()
		return len(v) == 7 && v[6] == c.Name(8)
	})
	confirmed := l.Finish(t, 2*failoverMessages, 1)
	harness.DrainAll(t, c, 4, "orders", confirmed)
}
