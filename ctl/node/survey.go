package node

import (
	"context"
	"slices"
	"sync"

	"warren/ctl/admin"
	"warren/metadata/forecast"
)

// survey is what the members say of themselves just before a forecast.
type survey struct {
	closed []string    // those that do not confirm that they take clients
	mute   []string    // those that are up by the metadata, and did not answer
	cuts   [][2]string // two other nodes of which the first does not hear the second
}

// survey asks all members that this node hears. It waits for each as long as a silent node needs to count as
// unreachable, and a forecast does not count on one that has not answered by then.
func (a *adapter) survey(ctx context.Context) (s survey) {
	ctx, cancel := context.WithTimeout(ctx, a.n.HearingLimit())
	defer cancel()
	nodes := a.n.Masters.OutlookOf().Nodes
	open, knows := make([]bool, len(nodes)), make([]admin.Knowledge, len(nodes))
	mute := make([]bool, len(nodes))
	var asking sync.WaitGroup
	for i, n := range nodes {
		switch {
		case n.Name == a.cfg.Node:
			open[i], _ = a.takesClients(ctx, admin.None{})
		case a.n.Hears(n.Name):
			asking.Go(func() {
				takes, err := admin.TakesClients.Ask(ctx, a.peer(n.Name), admin.None{})
				open[i] = takes || admin.CodeOf(err) == admin.CodeUnsupported // of an older version, the metadata have to do
				if err == nil {
					knows[i], err = admin.Freshness.Ask(ctx, a.peer(n.Name), admin.None{})
				}
				mute[i] = err != nil && admin.CodeOf(err) != admin.CodeUnsupported
			})
		}
	}
	asking.Wait()
	for i, n := range nodes {
		if !open[i] {
			s.closed = append(s.closed, n.Name)
		}
		if mute[i] && n.Status.Up() {
			s.mute = append(s.mute, n.Name)
		}
		for _, silence := range knows[i].Unreachable {
			s.cuts = append(s.cuts, [2]string{n.Name, silence.Node})
		}
	}
	return s
}

// outlook is what a forecast about the nodes that are going starts from.
func (a *adapter) outlook(ctx context.Context, going ...string) forecast.Cluster {
	asked := a.survey(ctx)
	return asked.outlook(a.n.Masters.Outlook(), going...)
}

// outlook completes what this node knows. Two nodes that cannot reach each other cannot both be counted on, so one of
// them counts as failed: the one that is to go anyway, or else another than this node.
func (s survey) outlook(c forecast.Cluster, going ...string) forecast.Cluster {
	c.Closed = s.closed
	for _, node := range s.mute {
		if !slices.Contains(c.Silent, node) {
			c.Silent = append(c.Silent, node)
		}
	}
	for _, cut := range s.cuts {
		settled := func(node string) bool { return slices.Contains(c.Silent, node) || slices.Contains(going, node) }
		if !slices.ContainsFunc(cut[:], settled) {
			c.Silent = append(c.Silent, cut[0])
		}
	}
	return c
}
