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
	closed     []string    // those that do not confirm that they take clients
	full       []string    // those that serve the clients they have, and turn others away
	mute       []string    // those that are up by the metadata, and did not answer
	unwritable []string    // those that have not proved that their disks take writes
	cuts       [][2]string // two other nodes of which the first does not hear the second
}

// survey asks all members that this node hears. It waits for each as long as a silent node needs to count as
// unreachable, and a forecast does not count on one that has not answered by then.
func (a *adapter) survey(ctx context.Context) (s survey) {
	hearing, cancel := context.WithTimeout(ctx, a.n.HearingLimit())
	defer cancel()
	nodes := a.n.Masters.OutlookOf().Nodes
	open, knows := make([]bool, len(nodes)), make([]admin.Knowledge, len(nodes))
	mute, full := make([]bool, len(nodes)), make([]bool, len(nodes))
	unwritable := make([]bool, len(nodes))
	var asking sync.WaitGroup
	for i, n := range nodes {
		self := n.Name == a.cfg.Node
		if !self && !a.n.Hears(n.Name) {
			continue
		}
		asking.Go(func() {
			refusals, err := a.refusalsOf(hearing, n.Name)
			full[i] = slices.ContainsFunc(refusals, admin.Refusal.Trouble)
			open[i] = err == nil && (len(refusals) == 0 || full[i])
		})
		asking.Go(func() {
			if !self {
				var err error
				knows[i], err = admin.Freshness.Ask(hearing, a.peer(n.Name), admin.None{})
				mute[i] = err != nil && admin.CodeOf(err) != admin.CodeUnsupported
			}
			if !mute[i] && n.Status.Up() {
				fault, err := a.diskFaultOf(ctx, n.Name)
				mute[i], unwritable[i] = err != nil && !self, fault != ""
			}
		})
	}
	asking.Wait()
	for i, n := range nodes {
		if !open[i] {
			s.closed = append(s.closed, n.Name)
		}
		if full[i] {
			s.full = append(s.full, n.Name)
		}
		if unwritable[i] {
			s.unwritable = append(s.unwritable, n.Name)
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
	c.Closed, c.Full, c.Unwritable = s.closed, s.full, s.unwritable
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
