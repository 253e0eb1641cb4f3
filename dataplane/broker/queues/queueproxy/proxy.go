package queueproxy

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"warren/dataplane/origin"
	"warren/dataplane/queue/protocol"
	"warren/dataplane/storage/backingqueue"
	"warren/metadata/base/retry"
	"warren/metadata/state"
)

// Proxy is this node's half of one queue. It serialises the calls to its core, an origin.Attachment that talks to the queue's master, and
// carries out the core's outputs.
type Proxy struct {
	table     *Table
	id        backingqueue.ID
	quorum    atomic.Bool
	handedOut atomic.Bool // Table.Proxy has handed it out

	mu               sync.Mutex
	core             *origin.Attachment
	channels         map[origin.Channel]*Channel
	deleted          bool
	inKeptVhost      bool   // the queue was deleted with a virtual host that can be undeleted
	confirmsConsumed bool   // see state.Queue.ConfirmsConsumed
	held             uint64 // publishes that channels hold because the core has no room
	replies          map[uint64]chan *origin.Reply
	settledCallback  []settledCallback // callbacks of WhenSettled, in the order of their counts
	recovery         *time.Timer       // timeout of the wait for a queue that is about to recover
	confirms         *confirmTimes     // nil until a publisher waits for a confirm
}

// ID returns the ID of the queue.
func (p *Proxy) ID() backingqueue.ID { return p.id }

// Quorum says whether the queue is a quorum queue.
func (p *Proxy) Quorum() bool { return p.quorum.Load() }

// newProxy makes a proxy whose core knows no master and no link yet. undeletions is state.Queue.Undeletions.
func newProxy(t *Table, id backingqueue.ID, undeletions uint64) *Proxy {
	p := &Proxy{table: t, id: id, channels: map[origin.Channel]*Channel{}, replies: map[uint64]chan *origin.Reply{}}
	p.core = origin.New(origin.Config{
		Self: t.cfg.Self, Limits: t.cfg.Limits, NextSession: func() uint64 { return t.sessions.Add(1) },
		FanOutPermits: &fanOutPermits{proxy: p}, MemoryShort: t.short, Undeletions: undeletions,
	})
	return p
}

// Taken says that the client of a consumer has read deliveries, so the master may send more.
func (p *Proxy) Taken(consumer uint64, count, bytes int64) {
	p.do(func(core *origin.Attachment) { core.Taken(consumer, count, bytes) })
}

// AwaitPublishes waits until the queue has answered the publishes that this node's channels have made so far, or until ctx ends. It polls
// less often the longer it waits, since thousands may wait while the queue has no master.
func (p *Proxy) AwaitPublishes(ctx context.Context) {
	count := func() (all, answered uint64) {
		p.mu.Lock()
		defer p.mu.Unlock()
		all, answered = p.core.Publishes()
		return all + p.held, answered
	}
	goal, answered := count()
	for began := time.Now(); answered < goal && retry.Sleep(ctx, max(time.Since(began)/8, time.Millisecond)); {
		var all uint64
		all, answered = count()
		goal = min(goal, all) // a channel that closes gives its held publishes up
	}
}

// do runs f on the core under the lock, and carries out the resulting outputs.
func (p *Proxy) do(f func(core *origin.Attachment)) {
	p.mu.Lock()
	defer p.mu.Unlock()
	f(p.core)
	p.processOutputs()
}

// registerChannel registers a channel that uses the queue, so that it gets its outputs. It does nothing once the queue is
// deleted. It is called with mu held.
func (p *Proxy) registerChannel(c *Channel) {
	if p.channels[c.key] != c && !p.deleted {
		p.channels[c.key] = c
		c.registerQueue(p)
	}
}

// settle gives a channel's acknowledgements or rejections to the core. The outputs wait until flush. final says that an acknowledgement
// may stand in for the disks in a confirm, if the queue's policy asks for that.
func (p *Proxy) settle(c *Channel, o protocol.Outcome, ids []uint64, final bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case o == protocol.Rejected:
		p.core.Reject(c.key, ids)
	case final && p.confirmsConsumed:
		p.core.AckFinal(c.key, ids)
	default:
		p.core.Ack(c.key, ids)
	}
}

// flush carries out the batched outputs of publishes and settlements, unless another call has done so.
func (p *Proxy) flush() { p.do(func(*origin.Attachment) {}) }

// call starts a call of c with start, and waits for its reply. If ctx or the node's incarnation ends first, the call is
// abandoned. An error of the queue process is a protocol.Code.
func (p *Proxy) call(ctx context.Context, c *Channel, start func(core *origin.Attachment) (uint64, error)) (*origin.Reply, error) {
	reply := make(chan *origin.Reply, 1)
	p.mu.Lock()
	p.registerChannel(c)
	id, err := start(p.core)
	if err == nil {
		p.replies[id] = reply
	}
	p.processOutputs()
	p.mu.Unlock()
	if err != nil {
		return nil, err
	}
	var cause error
	select {
	case r := <-reply:
		return r, r.Code.Err()
	case <-ctx.Done():
		cause = context.Cause(ctx)
	case <-p.table.ctx.Done():
	}
	if ended := p.table.ctx.Err(); ended != nil { // with this error, a client is told to connect again, whatever has ended the incarnation
		cause = fmt.Errorf("%w: %w", ended, context.Cause(p.table.ctx))
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if _, waiting := p.replies[id]; waiting {
		delete(p.replies, id)
		p.core.Abandon(id)
		p.processOutputs()
		return nil, fmt.Errorf("call to the queue's master: %w", cause)
	}
	r := <-reply // the reply has arrived meanwhile
	return r, r.Code.Err()
}

// closeChannel forgets c. The deliveries that c has not settled are requeued, and those that its client never saw do not count as attempts.
// Publishes that c still holds are given up, so that a late retryHeld cannot register c again.
func (p *Proxy) closeChannel(c *Channel) {
	p.mu.Lock()
	defer p.mu.Unlock()
	c.release(p, len(c.heldFor(p))) // gives up all publishes that c holds for this queue
	c.reclaimWithheld(p, "")        // "" means the withheld deliveries of all consumers
	if c.noPenalty.Load() {
		p.core.RequeueWithoutPenalty(c.key)
	}
	p.core.CloseChannel(c.key)
	delete(p.channels, c.key)
	// A channel that retries refused publishes sends the retries under a second identity, repeatKey, which has to be closed too.
	if c.retries != nil {
		p.core.CloseChannel(c.repeatKey())
		delete(p.channels, c.repeatKey())
	}
	p.processOutputs()
}

// processOutputs carries out the outputs of the core until there are no more, and then runs the callbacks of WhenSettled that are due. It is
// called with mu held.
func (p *Proxy) processOutputs() {
	for outs := p.core.Outputs(); len(outs) > 0; outs = p.core.Outputs() {
		for i := range outs {
			more := i+1 < len(outs) && outs[i+1].Kind == origin.Send && outs[i+1].To == outs[i].To
			p.output(&outs[i], more)
		}
	}
	if len(p.settledCallback) > 0 {
		p.reportSettled()
	}
}

// output carries out one output of the core. After a send, it tells the core how much room the link has left. more is as in
// Node.Send.
func (p *Proxy) output(o *origin.Output, more bool) {
	switch o.Kind {
	case origin.Send:
		p.core.SetLinkRoom(o.To, p.table.cfg.Node.Send(o.To, p.id, o.Message, more))
	case origin.LetterAnswered: // the queue has answered a dead letter
		p.table.cfg.Node.LetterAnswered(p.id, o.Letter, o.Code)
	case origin.Replied:
		if reply, ok := p.replies[o.Reply.Call]; ok {
			delete(p.replies, o.Reply.Call)
			reply <- o.Reply
		}
	default:
		if c := p.channels[o.Channel]; c != nil {
			c.output(p, o)
		}
	}
}

// RecoveryTimeout is how long clients wait for a queue that is about to recover. After that, the queue counts as down for them.
const RecoveryTimeout = time.Minute

// assign tells the core what the queue's record in the metadata says: who is master, that the queue waits for its
// recovery, or that it is down.
func (p *Proxy) assign(q *state.Queue) {
	p.quorum.Store(q.Type == state.Quorum)
	p.do(func(core *origin.Attachment) {
		p.confirmsConsumed = q.ConfirmsConsumed()
		if q.AwaitsRecovery() {
			p.awaitRecovery(q)
			return
		}
		p.stopRecoveryTimer()
		if m, ok := q.MasterMember(); ok {
			core.SetMaster(protocol.NodeID{Name: m.Node, Incarnation: m.Incarnation}, q.Epoch)
		} else {
			p.down(q)
		}
	})
}

// awaitRecovery has clients wait for a queue that is about to recover, and declares it down after RecoveryTimeout. A
// further record does not lengthen the wait. It is called with mu held.
func (p *Proxy) awaitRecovery(q *state.Queue) {
	if p.recovery != nil {
		return
	}
	p.core.Await(q.Epoch)
	p.recovery = time.AfterFunc(RecoveryTimeout, func() {
		if p.table.ctx.Err() == nil {
			p.do(func(*origin.Attachment) { p.down(q) }) // the core ignores it if it has a later master
		}
	})
}

// stopRecoveryTimer stops the timer of awaitRecovery. It is called with mu held.
func (p *Proxy) stopRecoveryTimer() {
	if p.recovery != nil {
		p.recovery.Stop()
		p.recovery = nil
	}
}

// down tells the core that the queue has no master. Publishes to a queue that confirms by majority wait, and others are
// nacked. It is called with mu held.
func (p *Proxy) down(q *state.Queue) {
	if q.Type.ByMajority() {
		p.core.Pause(q.Epoch)
	} else {
		p.core.Down(q.Epoch)
	}
}

// delete is called when the queue is gone. It answers all waiting publishes and calls, and makes the channels forget the queue, since a
// channel may outlive any number of queues.
func (p *Proxy) delete() {
	inKeptVhost := p.table.cfg.InKeptVhost != nil && p.table.cfg.InKeptVhost(p.id)
	p.mu.Lock()
	defer p.mu.Unlock()
	p.inKeptVhost = inKeptVhost
	p.stopRecoveryTimer()
	p.core.Delete()
	p.processOutputs()
	p.deleted = true
	for _, c := range p.channels {
		c.forget(p)
	}
	clear(p.channels)
}

func (p *Proxy) linkUp(n protocol.NodeID) {
	p.do(func(core *origin.Attachment) { core.LinkUp(n) })
}

func (p *Proxy) linkDown(n protocol.NodeID) {
	p.do(func(core *origin.Attachment) { core.LinkDown(n) })
}
