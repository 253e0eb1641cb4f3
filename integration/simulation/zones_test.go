package simulation

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"

	"warren/ctl/admin"
	"warren/ctl/monitor/why"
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
		r, err = admin.Ring.Ask(ctx, a, admin.ObjectName{VHost: "/", Name: queue})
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
	return slices.ContainsFunc(why.Explain(admin.ObjectName{VHost: "/", Name: queue}, n.ring(queue)), func(r why.Reason) bool { return r.Text == sentence })
}

func (n *Node) rebalance() {
	n.c.t.Helper()
	must(n.c.t, n.Ask(func(ctx context.Context, a admin.Node) error {
		_, err := admin.Rebalance.All(ctx, a, admin.RebalanceRequest{})
		return err
	}))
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
