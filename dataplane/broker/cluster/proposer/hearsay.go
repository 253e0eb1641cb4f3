package proposer

import (
	"context"
	"encoding/binary"
	"slices"
	"time"

	"warren/dataplane/link"
	"warren/metadata/base/retry"
	"warren/metadata/state"
)

// This file asks third nodes how far a silent node has applied the metadata. A node may fall silent after it has confirmed a declaration to
// the node that made it, and before its next heartbeat tells the other nodes. Or only one link to it may be broken. The other nodes would
// then wait for it although all nodes know the object, so they ask each other.

// callProgress names a node, and is answered with the newest log entry that this node is known to have applied.
const callProgress = "metadata.progress"

// indirectQueryDelay is how long a wait for a node lasts before it checks whether that node is silent.
const indirectQueryDelay = 10 * time.Millisecond

// indirectQueryPause is the pause after answers that do not suffice yet. The other nodes learn more with the silent node's next heartbeat.
const indirectQueryPause = 50 * time.Millisecond

// answerProgress answers callProgress. The answer for an unknown node is 0.
func (p *Proposer) answerProgress(_ context.Context, _ link.PeerID, body []byte) ([]byte, error) {
	node, applied := string(body), uint64(0)
	if slices.ContainsFunc(p.others(), func(n *state.Node) bool { return n.Name == node }) {
		// enforcedIndex is what the node itself has confirmed to this one. The answer leaves out what was only learnt from third nodes.
		applied = max(p.progressOf(node).enforcedIndex.Load(), p.cfg.Nodes.PeerApplied(node))
	}
	return binary.AppendUvarint(nil, applied), nil
}

// askOthersIfSilent asks the other nodes about a node's progress while that node is silent. It goes on in the background until the node has
// applied the entry at index, or stop is called.
func (p *Proposer) askOthersIfSilent(ctx context.Context, node string, index uint64) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	ended := make(chan struct{})
	timer := time.AfterFunc(indirectQueryDelay, func() {
		defer close(ended)
		silent := func() bool { return p.cfg.Links.Silent(node) }
		for ctx.Err() == nil && p.progressOf(node).applied.Load() < index && retry.Until(ctx, silent) {
			p.askOthers(ctx, node, index)
		}
	})
	return func() {
		cancel()
		if !timer.Stop() {
			<-ended
		}
	}
}

// askOthers asks the nodes that are up, one by one, how far node has applied the metadata, until an answer reaches index. Concurrent
// callers share one round of questions.
func (p *Proposer) askOthers(ctx context.Context, node string, index uint64) {
	of := p.progressOf(node)
	_ = of.indirectQuestion.Ask(ctx, func() bool { return of.applied.Load() >= index }, func() error {
		for _, n := range p.others() {
			if n.Name == node || !n.Status.Up() || of.applied.Load() >= index {
				continue
			}
			asking, stop := retry.ContextWhile(ctx, func() bool { return !p.cfg.Links.Silent(n.Name) })
			body, _ := p.cfg.Links.Call(asking, n.Name, callProgress, []byte(node)) // a failed call counts as index 0
			stop()
			applied, _ := binary.Uvarint(body)
			of.applied.Store(max(of.applied.Load(), applied))
		}
		if of.applied.Load() < index { // The pause is part of the shared question, so that many waiters ask no more often than one.
			retry.Sleep(ctx, indirectQueryPause)
		}
		return nil
	})
}
