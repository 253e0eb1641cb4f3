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

// A node may fall silent after it has confirmed a declaration to its author, and before its next heartbeat tells the
// others. Or only the link to it is broken. They would wait for it although all nodes know the object, so they ask each other.

// callProgress names a node, and is answered with the newest entry that it is known to have applied.
const callProgress = "metadata.progress"

// hearsayDelay is how long a wait lasts before it looks whether its node is silent.
const hearsayDelay = 10 * time.Millisecond

// hearsayPause follows answers that are not enough yet. The others learn more with the node's next heartbeat.
const hearsayPause = 50 * time.Millisecond

func (p *Proposer) answerProgress(_ context.Context, _ link.PeerID, body []byte) ([]byte, error) {
	node, applied := string(body), uint64(0)
	if slices.ContainsFunc(p.others(), func(n *state.Node) bool { return n.Name == node }) {
		applied = max(p.progressOf(node).enforced.Load(), p.cfg.Nodes.PeerApplied(node))
	}
	return binary.AppendUvarint(nil, applied), nil
}

// askOthersIfSilent asks them how far a node is while that is silent, until it has applied an entry or stop is called.
func (p *Proposer) askOthersIfSilent(ctx context.Context, node string, index uint64) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	ended := make(chan struct{})
	timer := time.AfterFunc(hearsayDelay, func() {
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

func (p *Proposer) askOthers(ctx context.Context, node string, index uint64) {
	of := p.progressOf(node)
	_ = of.hearsay.Ask(ctx, func() bool { return of.applied.Load() >= index }, func() error {
		for _, n := range p.others() {
			if n.Name == node || !n.Status.Up() || of.applied.Load() >= index {
				continue
			}
			asking, stop := retry.Watch(ctx, func() bool { return !p.cfg.Links.Silent(n.Name) })
			body, _ := p.cfg.Links.Call(asking, n.Name, callProgress, []byte(node)) // without an answer it knows nothing
			stop()
			applied, _ := binary.Uvarint(body)
			of.applied.Store(max(of.applied.Load(), applied))
		}
		if of.applied.Load() < index { // within the question, so that a crowd of waiters asks no more often than one
			retry.Sleep(ctx, hearsayPause)
		}
		return nil
	})
}
