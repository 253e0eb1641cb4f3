package proposer

import (
	"context"
	"encoding/binary"
	"sync"
	"sync/atomic"
)

// progress is how far another node has said that it is. It stays true over that node's restart: a node serves only
// when it has applied its own return, which is a later entry.
type progress struct {
	turn    chan struct{} // held by the one caller that asks for all
	applied atomic.Uint64
}

// AwaitEverywhere returns when every node that can be reached has applied what this one has, or after two seconds.
func (p *Proposer) AwaitEverywhere(ctx context.Context) { p.await(ctx, p.cfg.Metadata.Applied()) }

func (p *Proposer) await(ctx context.Context, index uint64) {
	behind := p.behind(index)
	if len(behind) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, awaitTimeout)
	defer cancel()
	wait := func(node string) {
		if err := p.awaitNode(ctx, node, index); err != nil {
			p.cfg.Log.Warn("node has not applied a metadata change yet", "peer", node, "index", index, "error", err)
		}
	}
	var others sync.WaitGroup
	for _, node := range behind[1:] {
		others.Go(func() { wait(node) })
	}
	wait(behind[0])
	others.Wait()
}

// behind are the nodes that can be reached, and are not known to have applied an entry.
func (p *Proposer) behind(index uint64) (nodes []string) {
	for _, node := range p.othersUp() {
		if p.appliedBy(node) < index && p.cfg.Nodes.Reachable(node) {
			nodes = append(nodes, node)
		}
	}
	return nodes
}

func (p *Proposer) appliedBy(node string) uint64 {
	return max(p.progressOf(node).applied.Load(), p.cfg.Nodes.PeerApplied(node))
}

func (p *Proposer) progressOf(node string) *progress {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.progress[node] == nil {
		p.progress[node] = &progress{turn: make(chan struct{}, 1)}
	}
	return p.progress[node]
}

// awaitNode asks for all that this node has applied, so that the answer serves those who wait for their turn, too.
func (p *Proposer) awaitNode(ctx context.Context, node string, index uint64) error {
	of := p.progressOf(node)
	select {
	case of.turn <- struct{}{}:
		defer func() { <-of.turn }()
	case <-ctx.Done():
		return ctx.Err()
	}
	if of.applied.Load() >= index {
		return nil
	}
	index = max(index, p.cfg.Metadata.Applied())
	if _, err := p.cfg.Links.Call(ctx, node, callApplied, binary.AppendUvarint(nil, index)); err != nil {
		return err
	}
	of.applied.Store(index)
	return nil
}
