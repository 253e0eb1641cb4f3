package simulation

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"

	"warren/ctl/admin"
	"warren/ctl/why"
	"warren/dataplane/broker/config"
)

// inZones starts a node for each letter of zones, which names its zone.
func inZones(t *testing.T, zones string, test func(*testing.T, *Cluster)) {
	synctest.Test(t, func(t *testing.T) {
		o, next := usual, 0
		o.Nodes, o.Configure = len(zones), func(c *config.Config) { c.Replication.Zone, next = zones[next:next+1], next+1 }
		c := New(t, o)
		for _, n := range c.Nodes {
			n.Start()
		}
		c.roles()
		test(t, c)
	})
}

func (n *Node) ring(queue string) (r admin.RingInfo) {
	n.c.t.Helper()
	must(n.c.t, n.Ask(func(ctx context.Context, a admin.Node) (err error) {
		r, err = admin.Ring.Ask(ctx, a, admin.Named{VHost: "/", Name: queue})
		return err
	}))
	return r
}

// ringZones are the zones of a queue's members, in the order of the ring.
func (n *Node) ringZones(queue string) (zones string) {
	for _, m := range n.ring(queue).Members {
		zones += m.Zone
	}
	return zones
}

func (n *Node) explains(queue, sentence string) bool {
	return slices.ContainsFunc(why.Explain(admin.Named{VHost: "/", Name: queue}, n.ring(queue)), func(r why.Reason) bool { return r.Text == sentence })
}

func (n *Node) rebalance() {
	n.c.t.Helper()
	must(n.c.t, n.Ask(func(ctx context.Context, a admin.Node) error {
		_, err := admin.Rebalance.All(ctx, a, admin.Rebalancing{})
		return err
	}))
}

func TestZonesAreExplainedAndRepaired(t *testing.T) {
	t.Parallel()
	inZones(t, "abab", func(t *testing.T, c *Cluster) {
		n, sameZone := c.Nodes[0], c.Nodes[2]
		must(t, setPolicy(n, mirrored))
		c.fill(n, "q", 3)
		if got := n.ringZones("q"); got != "aabb" {
			t.Errorf("a new ring visits the zones %s, want aabb", got)
		}
		must(t, sameZone.Stop())
		sameZone.Start()
		n.seesInSync(3)
		must(t, c.Nodes[1].Stop())
		c.Nodes[1].Start()
		n.seesInSync(3)
		before := n.ringZones("q")
		if n.rebalance(); before != "abab" || n.ringZones("q") != "aabb" {
			t.Errorf("the ring visits the zones %s after restarts and %s after rebalancing, want abab and aabb", before, n.ringZones("q"))
		}

		must(t, setPolicy(n, placed(n, sameZone)))
		n.seesInSync(1)
		must(t, setPolicy(n, fewer))
		if !n.explains("q", "Its copies are not spread over the zones as well as they could be.") ||
			!n.explains("q", "If zone a fails: the cluster loses its majority, and all nodes pause until the zone is back.") {
			t.Errorf("two copies in one zone are explained as %+v", why.Explain(admin.Named{}, n.ring("q")))
		}
		stops := func() (out admin.ZoneOutcome) {
			must(t, n.Ask(func(ctx context.Context, a admin.Node) (err error) {
				out, err = admin.TryZone.Ask(ctx, a, admin.Named{Name: "a"})
				return err
			}))
			return out
		}
		if out := stops(); out.Stop.Count != 1 || !out.NoMajority || len(out.Nodes) != 2 {
			t.Errorf("without zone a: %+v, want that the queue stops", out)
		}
		if n.rebalance(); n.ringZones("q") != "ab" || stops().Move.Count != 1 {
			t.Errorf("after rebalancing the copies are in the zones %s, and without zone a: %+v", n.ringZones("q"), stops())
		}
	})
}

// masters counts the masters on each node.
func (c *Cluster) masters() (counts []int) {
	_, queues, err := c.Nodes[0].view()
	must(c.t, err)
	counts = make([]int, len(c.Nodes))
	for _, q := range queues {
		counts[slices.IndexFunc(c.Nodes, func(n *Node) bool { return n.Name() == q.Node })]++
	}
	return counts
}
