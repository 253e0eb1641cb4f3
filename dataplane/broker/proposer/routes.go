package proposer

import (
	"context"
	"errors"
	"slices"
	"time"

	"warren/metadata/state"
)

const (
	// routeTimeout bounds the wait for a node that answers, but does not apply its log.
	routeTimeout = 20 * time.Second
	routeLook    = 20 * time.Millisecond
)

// AwaitRoutes returns when every node that serves knows the queues, exchanges and bindings that this one knows. Whoever
// is told that one of them exists may publish through any node next, although its declaration is still under way.
func (p *Proposer) AwaitRoutes(ctx context.Context) { p.awaitServing(ctx, p.cfg.Metadata.Routed()) }

// awaitServing returns when every node has applied an entry, or has paused. A node that is cut off goes on serving for
// a moment, also after it was declared down. It would confirm and drop the messages for a binding that it does not know.
func (p *Proposer) awaitServing(ctx context.Context, index uint64) {
	p.await(ctx, index)
	p.waitWhile(ctx, func() bool { return p.servesWithout(index) })
}

// AwaitPauses returns when the nodes that were declared down have paused, and so have closed their clients. It fails if that takes too long.
func (p *Proposer) AwaitPauses(ctx context.Context) error {
	serves := func() bool { return p.anyServes(func(n *state.Node) bool { return !n.Status.Up() }) }
	if p.waitWhile(ctx, serves); serves() {
		return errors.New("a node that was declared down may still have clients")
	}
	return nil
}

func (p *Proposer) waitWhile(ctx context.Context, serves func() bool) {
	if !serves() {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, routeTimeout)
	defer cancel()
	look := time.NewTicker(routeLook)
	defer look.Stop()
	for serves() {
		select {
		case <-look.C:
		case <-ctx.Done():
			return
		}
	}
}

// servesWithout reports whether another node may have clients, and is not known to have applied an entry.
func (p *Proposer) servesWithout(index uint64) bool {
	return p.anyServes(func(n *state.Node) bool { return p.appliedBy(n.Name) < index })
}

// anyServes reports whether one of the chosen other nodes may have clients.
func (p *Proposer) anyServes(chosen func(*state.Node) bool) bool {
	var nodes []*state.Node
	p.View(func(s *state.State) { nodes = slices.Clone(s.Nodes()) })
	return slices.ContainsFunc(nodes, func(n *state.Node) bool {
		return n.Name != p.cfg.Self && chosen(n) && p.cfg.Nodes.MayServe(n)
	})
}

// declares reports whether the author of a command may rely on a way for messages afterwards.
func declares(cmd state.Command) bool {
	switch cmd.(type) {
	case *state.DeclareQueue, *state.DeclareExchange, *state.Bind, *state.Import, *state.SetPolicy:
		return true
	}
	return false
}
