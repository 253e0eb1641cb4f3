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

// Visibility says how far this node's view of the cluster can be trusted: whether it is in touch with a majority, and which peers it does
// not reach.
func (p *Prober) Visibility() admin.ClusterVisibility {
	k := admin.ClusterVisibility{Voters: p.n.Voters()}
	k.Age, k.Stale = p.n.Stale()
	if k.Stale && p.n.Votes().Majority() {
		k.Cause = p.n.PauseReason()
	}
	if k.Stale { // a node with a bad disk stops communicating, so its peers only seem silent
		k.Cause = cmp.Or(p.n.DiskProblem(), k.Cause)
	}
	silent := p.n.SilentNodes()
	if !p.n.CaughtUp() { // the metadata are not applied yet, so they name nobody as up
		for _, node := range k.Voters {
			if node != p.cfg.Node && !p.n.IsResponsive(node) && !slices.Contains(silent, node) {
				silent = append(silent, node)
			}
		}
	}
	for _, node := range silent {
		k.Unreachable = append(k.Unreachable, admin.UnreachableNode{Node: node, For: p.n.SilentFor(node)})
	}
	return k
}

// withoutBriefSilences removes from k the peers that have been unreachable only briefly, since the cluster may be about to declare those
// peers down, which is an ordinary failure and no broken link.
func (p *Prober) withoutBriefSilences(k admin.ClusterVisibility) admin.ClusterVisibility {
	k.Unreachable = slices.DeleteFunc(k.Unreachable, func(s admin.UnreachableNode) bool { return s.For < 2*p.n.SilenceLimit() })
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

// VisibilityOfMasters returns the Visibility of this node and of the nodes with the masters of some queues, by node. Nodes that do not
// answer are omitted.
func (p *Prober) VisibilityOfMasters(ctx context.Context, queues []*state.Queue) map[string]admin.ClusterVisibility {
	ctx, cancel := context.WithTimeout(ctx, mastersTimeout)
	defer cancel()
	nodes := []string{p.cfg.Node}
	for _, q := range queues {
		if q.Status == state.QueueRunning && !slices.Contains(nodes, q.Master) {
			nodes = append(nodes, q.Master)
		}
	}
	known := map[string]admin.ClusterVisibility{}
	for node, r := range p.Gather(ctx, nodes, admin.ReportVisibility) {
		if r.HasResult(admin.ReportVisibility) {
			known[node] = p.withoutBriefSilences(r.Knowledge)
		}
	}
	return known
}
