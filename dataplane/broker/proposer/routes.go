package proposer

import (
	"context"
	"slices"
	"time"

	"warren/metadata/state"
)

const (
	// routeTimeout bounds the wait for a node that answers, but does not apply its log.
	routeTimeout = 20 * time.Second
	routeLook    = 20 * time.Millisecond
)

// awaitRoute returns when every node has applied an entry, or has paused. A node that is cut off goes on serving for a
// moment, and would confirm and drop the messages for a queue or a binding that it does not know. Nodes that were
// declared down count if orDown is set: they may pause a little after that decision.
func (p *Proposer) awaitRoute(ctx context.Context, index uint64, orDown bool) {
	p.await(ctx, index)
	if !p.servesWithout(index, orDown) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, routeTimeout)
	defer cancel()
	look := time.NewTicker(routeLook)
	defer look.Stop()
	for p.servesWithout(index, orDown) {
		select {
		case <-look.C:
		case <-ctx.Done():
			return
		}
	}
}

// servesWithout reports whether another node may have clients, and is not known to have applied an entry.
func (p *Proposer) servesWithout(index uint64, orDown bool) bool {
	var nodes []*state.Node
	p.View(func(s *state.State) { nodes = slices.Clone(s.Nodes()) })
	return slices.ContainsFunc(nodes, func(n *state.Node) bool {
		if n.Name == p.cfg.Self || n.Witness || p.appliedBy(n.Name) >= index {
			return false
		}
		// One that is down and heard again is starting anew.
		cutOff := orDown && !n.Fenced && !p.cfg.Nodes.Reachable(n.Name)
		return (n.Status.Up() || cutOff) && p.cfg.Nodes.MayServeAlone(n.Name)
	})
}
