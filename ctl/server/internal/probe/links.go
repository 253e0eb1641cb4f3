package probe

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"warren/ctl/admin"
	"warren/metadata/state"
)

// Knowledge says how far this node's view of the cluster can be trusted.
func (p *Prober) Knowledge() admin.Knowledge {
	k := admin.Knowledge{Voters: p.n.Voters()}
	k.Age, k.Stale = p.n.Stale()
	if k.Stale && p.n.Votes().Majority() {
		k.Cause = p.n.Paused()
	}
	if k.Stale { // a node with a bad disk falls silent, which makes its peers look silent to it
		k.Cause = cmp.Or(p.n.DiskTrouble(), k.Cause)
	}
	silent := p.n.Silent()
	if !p.n.CaughtUp() { // the metadata are not applied yet, so they name nobody as up
		for _, node := range k.Voters {
			if node != p.cfg.Node && !p.n.Hears(node) && !slices.Contains(silent, node) {
				silent = append(silent, node)
			}
		}
	}
	for _, node := range silent {
		k.Unreachable = append(k.Unreachable, admin.Silence{Node: node, For: p.n.Quiet(node)})
	}
	return k
}

// lasting leaves out the silences that may yet end with a node being declared down.
func (p *Prober) lasting(k admin.Knowledge) admin.Knowledge {
	k.Unreachable = slices.DeleteFunc(k.Unreachable, func(s admin.Silence) bool { return s.For < 2*p.n.HearingLimit() })
	return k
}

// tryLinks opens a new connection to each member that the node hears, and lists those that failed.
func (p *Prober) tryLinks(ctx context.Context, _ admin.None) (all []admin.LinkFault, _ error) {
	faults, err := p.n.TryLinks(ctx)
	for _, node := range slices.Sorted(maps.Keys(faults)) {
		all = append(all, admin.LinkFault{Node: node, Via: p.n.DetourTo(node), Text: faults[node].Error()})
	}
	return all, err
}

// mastersTimeout is how long a list of queues waits to learn whom their masters hear.
const mastersTimeout = 500 * time.Millisecond

// KnowledgeOfMasters is what this node and those of some queues' masters know. Those that do not answer are left out.
func (p *Prober) KnowledgeOfMasters(ctx context.Context, queues []*state.Queue) map[string]admin.Knowledge {
	ctx, cancel := context.WithTimeout(ctx, mastersTimeout)
	defer cancel()
	nodes := []string{p.cfg.Node}
	for _, q := range queues {
		if q.Status == state.QueueRunning && !slices.Contains(nodes, q.Master) {
			nodes = append(nodes, q.Master)
		}
	}
	known := map[string]admin.Knowledge{}
	for node, r := range p.Gather(ctx, nodes, admin.ReportKnowledge) {
		if r.Fine(admin.ReportKnowledge) {
			known[node] = p.lasting(r.Knowledge)
		}
	}
	return known
}
