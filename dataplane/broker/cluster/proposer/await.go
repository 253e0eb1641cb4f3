package proposer

import (
	"context"
	"encoding/binary"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"warren/metadata/base/retry"
	"warren/metadata/state"
)

// Level says how thoroughly Await waits for the other nodes to apply a change of the metadata (docs/design/metadata.md, Reads and writes).
type Level uint8

// Each level includes those before it.
const (
	// Reachable waits until the nodes that this node hears have applied the change. It soon gives up on a node that is heard and does not
	// apply it.
	Reachable Level = iota
	// Serving waits until all nodes have applied the change, or have paused. A node that is cut off keeps serving for a moment, even after
	// it was declared down. It would confirm and drop the messages for a binding that it does not know.
	Serving
	// Enforced also waits until the nodes that are up have stopped whatever their clients are no longer permitted to do.
	Enforced
)

const (
	// applyTimeout bounds the wait of level Reachable for a node nearby.
	applyTimeout = 2 * time.Second
	// awaitTimeout bounds the waits of the other levels. It is several times as long as the leader takes to declare a silent node down.
	awaitTimeout = 20 * time.Second
)

// progress is the log index that another node is known to have reached. It stays true across that node's restart, because a node serves
// only when it has applied its own return, which is a later entry.
type progress struct {
	directQuestion   retry.Coalescer // lets concurrent waiters share one request to the node
	enforcedIndex    atomic.Uint64   // the index that the node itself has confirmed as applied and enforced
	indirectQuestion retry.Coalescer // likewise for a request to the other nodes about it
	applied          atomic.Uint64   // the index that other nodes say it has applied (hearsay.go)
}

// Await waits until the other nodes have reached a level for the log entry at index, which this node has applied. All waits for other nodes
// go through it. Level Reachable never fails. The other levels fail with a *LaggingError, and Enforced also with the error of
// Config.EnforceRevocations.
func (p *Proposer) Await(ctx context.Context, level Level, index uint64) error {
	var lagging []string
	if awaited := p.laggingNodes(level, index); len(awaited) > 0 {
		lagging = p.awaitAll(ctx, awaited, level, index)
	}
	switch {
	case level != Reachable && len(lagging) > 0:
		return &LaggingError{Nodes: lagging, Routes: level == Serving}
	case level != Enforced:
		return nil
	}
	return p.cfg.EnforceRevocations(ctx)
}

// AwaitEverywhere returns when every node that can be reached has applied what this one has.
func (p *Proposer) AwaitEverywhere(ctx context.Context) {
	_ = p.Await(ctx, Reachable, p.cfg.Metadata.Applied())
}

// AwaitRoutes returns when every node that serves clients has applied all that View shows.
func (p *Proposer) AwaitRoutes(ctx context.Context) error {
	var index uint64
	p.View(func(s *state.State) { index = s.Index() })
	return p.awaitVisible(ctx, index)
}

// AwaitRoute returns when every node that serves clients knows a queue, exchange or binding. A client that is told that the object exists
// may publish through any node next, even while another client's declaration of it is still under way.
func (p *Proposer) AwaitRoute(ctx context.Context, route state.Route) error {
	return p.awaitVisible(ctx, p.cfg.Metadata.CreationIndex(route))
}

// awaitVisible waits at the level Serving for a log entry that View shows. It also waits for this node, because View shows an entry
// before the subscribers of the metadata, such as the routing table, have handled it.
func (p *Proposer) awaitVisible(ctx context.Context, index uint64) error {
	if err := p.cfg.Metadata.WaitApplied(ctx, index); err != nil {
		return err
	}
	return p.Await(ctx, Serving, index)
}

// AwaitPauses returns when the nodes that were declared down have paused, and so have closed their clients. It fails if
// that takes too long.
func (p *Proposer) AwaitPauses(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, awaitTimeout)
	defer cancel()
	serves := func(n *state.Node) bool { return !n.Status.Up() && p.cfg.Nodes.MayServe(n) }
	if !retry.Until(ctx, func() bool { return !slices.ContainsFunc(p.others(), serves) }) {
		return errors.New("a node that was declared down may still have clients")
	}
	return nil
}

func (p *Proposer) others() (nodes []*state.Node) {
	p.View(func(s *state.State) { nodes = slices.Clone(s.Nodes()) })
	return slices.DeleteFunc(nodes, func(n *state.Node) bool { return n.Name == p.cfg.Self })
}

// laggingNodes returns the nodes that have yet to reach a level.
func (p *Proposer) laggingNodes(level Level, index uint64) (names []string) {
	for _, n := range p.others() {
		if p.lags(n, level, index, true) {
			names = append(names, n.Name)
		}
	}
	return names
}

// lags reports whether a node still has to be waited for at a level. early says that the short wait of level Reachable has not run out yet.
func (p *Proposer) lags(n *state.Node, level Level, index uint64, early bool) bool {
	of := p.progressOf(n.Name)
	switch {
	case of.enforcedIndex.Load() >= index:
		return false
	case level == Enforced && n.Status.Up():
		return true
	case max(of.applied.Load(), p.cfg.Nodes.PeerApplied(n.Name)) >= index:
		return false
	}
	// The node is not known to have applied the entry. Every level waits briefly for a reachable node. The higher levels also wait for any
	// node that may still serve clients, because it is not known to have paused.
	return early && n.Status.Up() && p.cfg.Nodes.Reachable(n.Name) || level >= Serving && p.cfg.Nodes.MayServe(n)
}

// awaitAll waits for the nodes, and returns those that are up and still lag at the timeout.
func (p *Proposer) awaitAll(ctx context.Context, nodes []string, level Level, index uint64) []string {
	// soon is the end of the short wait of level Reachable.
	soon, timeout := time.Now().Add(p.cfg.Links.Timeout(applyTimeout)), awaitTimeout
	if level == Reachable {
		timeout = time.Until(soon)
	}
	ctx, cancel := p.cfg.Stalls.WithTimeout(ctx, timeout)
	defer cancel()
	lagging := make([]string, len(nodes))
	wait := func(i int) {
		var up atomic.Bool
		err := p.awaitNode(ctx, nodes[i], level, index, func() bool {
			var n *state.Node
			p.View(func(s *state.State) { n, _ = s.Node(nodes[i]) })
			up.Store(n != nil && n.Status.Up())
			return n != nil && p.lags(n, level, index, time.Now().Before(soon))
		})
		if err != nil && up.Load() {
			lagging[i] = nodes[i]
			p.cfg.Log.Warn("node has not applied a metadata change yet", "peer", nodes[i], "index", index, "error", err)
		}
	}
	var others sync.WaitGroup
	for i := 1; i < len(nodes); i++ {
		others.Go(func() { wait(i) })
	}
	wait(0)
	others.Wait()
	return slices.DeleteFunc(lagging, func(node string) bool { return node == "" })
}

// awaitNode asks a node for as long as it lags. It asks about everything that this node has applied, so that the answer also serves later
// waiters.
func (p *Proposer) awaitNode(ctx context.Context, node string, level Level, index uint64, lags func() bool) error {
	of := p.progressOf(node)
	if level == Serving {
		defer p.askOthersIfSilent(ctx, node, index)()
	}
	return retry.WhileWanted(ctx, lags, func(ctx context.Context) error {
		return of.directQuestion.Ask(ctx, func() bool { return of.enforcedIndex.Load() >= index }, func() error {
			wanted := max(index, p.cfg.Metadata.Applied())
			_, err := p.cfg.Links.Call(ctx, node, callApplied, binary.AppendUvarint(nil, wanted))
			if err == nil {
				of.enforcedIndex.Store(wanted)
			}
			return err
		})
	})
}

func (p *Proposer) progressOf(node string) *progress {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.progress[node] == nil {
		p.progress[node] = &progress{}
	}
	return p.progress[node]
}
