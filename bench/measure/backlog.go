package measure

import (
	"context"
	"errors"
	"fmt"
	"time"

	"warren/bench/load"
	"warren/bench/peer"
	"warren/bench/proc"
)

// Backlog is a benchmark queue that is filled once and then synchronised to its mirrors again and again, because filling and emptying it
// takes some brokers far longer than a synchronisation. Its master is on the first node.
type Backlog struct {
	target Target
	params Params
	group  *load.Group
	queues []queue // the queue, and a neighbour that shows the effect on other queues

	mirrored bool // the queue has a policy
}

// NewBacklog fills a queue that has one copy with p.Depth messages. Close deletes it. Error: peer.ErrUnsupported, load.ErrClaim.
func NewBacklog(ctx context.Context, t Target, p Params) (*Backlog, error) {
	if !t.Kind.hasMirrors() {
		return nil, fmt.Errorf("synchronisation of a %s queue: %w", t.Kind, peer.ErrUnsupported)
	}
	b := &Backlog{target: t, params: p, group: load.New(ctx)}
	var err error
	if b.queues, err = fillQueue(ctx, b.group, t, p); err != nil {
		return nil, errors.Join(err, b.Close(ctx))
	}
	return b, nil
}

// Run measures one synchronisation with p.Strategy, while a paced publisher and consumer work on the queue and on its neighbour.
// Error: ErrNotSynced, ErrNothingToSync.
func (b *Backlog) Run(ctx context.Context, p Params) (*Result, error) {
	t, g, name := b.target, b.group, b.queues[0].name
	r := &Result{Measurement: "sync", Peer: t.Cluster.Name(), Version: t.Cluster.Version(), Queue: t.Kind, Start: time.Now(), Params: p}
	// Clients avoid the node that will be killed: the first node in Verify, or the second when a returning mirror is measured
	// (StrategyDelta).
	connect, prepare := ConnectOther, b.dropMirrors
	if p.Strategy == StrategyDelta {
		connect, prepare = ConnectMaster, b.completeMirrors
	}
	if err := prepare(ctx); err != nil {
		return nil, err
	}
	proc.Settle(t.Dir)
	both := startSides(g, t, b.queues, p, connect)
	if err := both.warmUp(ctx, g, p.Warmup); err != nil {
		return nil, err
	}
	var err error
	if p.Strategy == StrategyDelta {
		r.Sync, err = measureReturn(ctx, g, t, p, name, deltaNode, both.cut)
	} else if err = b.setPolicy(ctx, definition(p)); err == nil {
		r.Sync, err = synchronise(ctx, g, t, p, name, both.cut)
	}
	if err != nil {
		return nil, err
	}
	if err := both.end(ctx, g, r.Sync); err != nil {
		return nil, err
	}
	r.Counts, r.Seconds = g.Counts(), r.Sync.Seconds
	return r, nil
}

// dropMirrors clears the policy, and waits until the queue has no mirrors.
func (b *Backlog) dropMirrors(ctx context.Context) error {
	if !b.mirrored {
		return nil
	}
	if err := b.target.Cluster.ClearPolicy(ctx, syncPolicy); err != nil {
		return err
	}
	b.mirrored = false
	ctx, cancel := context.WithTimeout(ctx, readyLimit)
	defer cancel()
	for {
		q, err := b.target.Cluster.Queue(ctx, b.queues[0].name)
		if err != nil || len(q.Mirrors) == 0 {
			return err
		}
		if err := pause(ctx, readyPoll); err != nil {
			return fmt.Errorf("wait until %q has dropped its %d mirrors: %w", b.queues[0].name, len(q.Mirrors), err)
		}
	}
}

// completeMirrors gives the queue synchronised mirrors that synchronise again by themselves.
func (b *Backlog) completeMirrors(ctx context.Context) error {
	if err := b.setPolicy(ctx, automaticMirrors); err != nil {
		return err
	}
	_, err := awaitListed(ctx, b.target, b.queues[0].name, len(b.target.Cluster.Nodes())-1)
	return err
}

func (b *Backlog) setPolicy(ctx context.Context, definition string) error {
	err := b.target.Cluster.SetPolicy(ctx, syncPolicy, `^bench\.sync\.`, definition)
	b.mirrored = b.mirrored || err == nil
	return err
}

// Verify consumes the queue and checks that it had every confirmed message. With Params.Prove it first kills the master's node, so that the
// messages come from a mirror. It returns their number, or ErrNotSynced or load.ErrLost.
func (b *Backlog) Verify(ctx context.Context) (uint64, error) {
	return verifyMessages(ctx, b.group, b.target, b.params, b.queues)
}

// Close ends the clients, and deletes the queues and their policy.
func (b *Backlog) Close(ctx context.Context) error {
	b.group.Close()
	err := cleanUp(b.target, b.queues)
	if b.mirrored {
		err = errors.Join(err, b.target.Cluster.ClearPolicy(ctx, syncPolicy))
	}
	return err
}
