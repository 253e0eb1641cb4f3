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

// Knowledge says how far this node's view of the cluster can be trusted: whether it is in touch with a majority, and which peers it does
// not reach.
func (p *Prober) Knowledge() admin.Knowledge {
	k := admin.Knowledge{Voters: p.n.Voters()}
	k.Age, k.Stale = p.n.Stale()
	if k.Stale && p.n.Votes().Majority() {
		k.Cause = p.n.Paused()
	}
	if k.Stale { // a node with a bad disk stops communicating, so its peers only seem silent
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

// withoutBriefSilences removes from k the peers that have been unreachable only briefly, since those may still be declared down.
func (p *Prober) withoutBriefSilences(k admin.Knowledge) admin.Knowledge {
	k.Unreachable = slices.DeleteFunc(k.Unreachable, func(s admin.Silence) bool { return s.For < 2*p.n.HearingLimit() })
	return k
}

// tryLinks opens a new connection to each member that the node currently reaches, and lists the failures.
func (p *Prober) tryLinks(ctx context.Context, _ admin.None) (all []admin.LinkFault, _ error) {
	faults, err := p.n.TryLinks(ctx)
	for _, node := range slices.Sorted(maps.Keys(faults)) {
		all = append(all, admin.LinkFault{Node: node, Via: p.n.DetourTo(node), Text: faults[node].Error()})
	}
	return all, err
}

// mastersTimeout is how long a listing of queues waits to learn which peers the masters' nodes reach.
const mastersTimeout = 500 * time.Millisecond

// KnowledgeOfMasters returns the Knowledge of this node and of the nodes with the masters of some queues, by node. Nodes that do not answer
// are omitted.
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
			known[node] = p.withoutBriefSilences(r.Knowledge)
		}
	}
	return known
}
