package queueproxy

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"warren/dataplane/message"
	"warren/dataplane/origin"
	"warren/dataplane/queue/protocol"
)

// Receiver is notified of the confirms, deliveries and cancellations of a channel. It is called with locks held, so it must not wait, nor
// call the channel or a proxy.
type Receiver interface {
	// Confirm answers publishes. If ok is true, all their queues have confirmed them. Otherwise at least one queue of each publish has not.
	Confirm(seqs []uint64, ok bool)
	// Deliver hands over deliveries in their order; Proxy.Taken makes room for more.
	Deliver(from *Proxy, ds []origin.Delivery)
	// ConsumerCancelled says that a consumer has ended without being cancelled by the channel. down says that its queue is down, and may
	// come back.
	ConsumerCancelled(tag string, down bool)
}

// Channel is one client channel's use of queues, each through the queue's Proxy. Publish, Settle, Flush, Close and the calls to the master
// are made by one goroutine. The other methods may be called from any.
type Channel struct {
	table *Table
	key   origin.Channel
	to    Receiver

	// These fields belong to the channel's own goroutine.
	corked []*Proxy // the proxies that batch this channel's operations until Flush
	// published counts the channel's publishes, and so numbers the held ones.
	published uint64
	// clockReading is the latest reading of the clock, which arrival uses to time publishes.
	clockReading    time.Duration
	timedSinceFlush int // publishes that were timed since the last Flush

	noPenalty atomic.Bool // see RequeueWithoutPenalty

	mu        sync.Mutex
	queueUses map[*Proxy]*queueUse // an entry stays until its queue is deleted
	// confirmTallies gather the queues' answers to publishes that are mandatory or went to more than one queue, by sequence number.
	confirmTallies map[uint64]*confirmTally
	resends        *resends // nil unless ExpectResends was called
	retries        *retries // nil unless RetryRefusals was called
	closed         bool
	// held are the publishes that each proxy could not take yet.
	held      map[*Proxy][]heldPublish
	heldWaits map[uint64]*room // the waits for held publishes, by heldPublish.number
}

// queueUse is a channel's record of a queue that it has used.
type queueUse struct {
	published numbering // maps the proxy's publish numbers to the channel's sequence numbers
	repeated  numbering // numbering of the publishes that are repeated under Channel.repeatKey
	consumed  bool      // the channel has consumed from the queue, or used a get
}

// maxCorked is how many proxies may batch a channel's publishes at a time. Beyond that, the channel flushes.
const maxCorked = 32

// requeueWaitTimeout bounds how long the close of a channel waits for masters, so that it does not wait for a master that is being replaced.
const requeueWaitTimeout = time.Second

// NewChannel makes a channel. The key must never be used twice in an incarnation of the node.
func (t *Table) NewChannel(key origin.Channel, to Receiver) *Channel {
	return &Channel{table: t, key: key, to: to, queueUses: map[*Proxy]*queueUse{}, confirmTallies: map[uint64]*confirmTally{}}
}

// registerQueue creates the channel's record of a queue when it first uses the queue. It is called under the proxy's lock.
func (c *Channel) registerQueue(p *Proxy) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.queueUses[p] == nil {
		c.queueUses[p] = &queueUse{published: numbering{base: 1}, repeated: numbering{base: 1}}
	}
}

// forget drops the channel's record of a queue that was deleted. It is called under the proxy's lock.
func (c *Channel) forget(p *Proxy) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.queueUses, p)
}

// noteConsuming notes that the channel takes messages from a queue, so that Close waits until that queue has got the unsettled ones back.
func (c *Channel) noteConsuming(p *Proxy) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.registerChannel(c)
	c.mu.Lock()
	defer c.mu.Unlock()
	if u := c.queueUses[p]; u != nil {
		u.consumed = true
	}
}

// NewInternalChannel makes a channel that no client has: for operators, and for the node itself. to may be nil if it neither publishes
// nor consumes.
func (t *Table) NewInternalChannel(to Receiver) *Channel {
	return t.NewChannel(origin.Channel{Channel: t.lastInternalChannel.Add(1)}, to)
}

// Publish hands a message to all targets. If seq is not 0, one Receiver.Confirm follows, perhaps before Publish returns. If wait is not
// nil, some target has no room yet. The channel then holds this and later messages for that target. The caller should wait until wait is
// closed, because nothing else limits the held messages.
func (c *Channel) Publish(targets []*Proxy, seq uint64, m message.Message) (wait <-chan struct{}) {
	// A tally gathers the answers of several queues into one confirm. For the repeat of a partly refused message, openTally returns only
	// the queues that lack the message.
	if seq != 0 && (len(targets) > 1 || c.resends != nil) {
		targets = c.openTally(targets, seq, m)
		if len(targets) == 0 {
			c.to.Confirm([]uint64{seq}, true)
		}
	}
	return c.publishToAll(targets, seq, m)
}

// PublishMandatory is Publish for a publisher that takes a confirm to mean that some queue has the message. If all targets are deleted
// before they answer, the message is refused. It cannot be returned, because one of them may have delivered it.
func (c *Channel) PublishMandatory(targets []*Proxy, seq uint64, m message.Message) (wait <-chan struct{}) {
	if seq == 0 || c.resends != nil || len(targets) == 0 {
		return c.Publish(targets, seq, m)
	}
	c.mu.Lock()
	c.confirmTallies[seq] = &confirmTally{missing: len(targets), needsQueue: true}
	c.mu.Unlock()
	return c.publishToAll(targets, seq, m)
}

// publishToAll gives a message to the proxy of each target. It returns a channel to wait for if any of them had no room,
// and otherwise nil.
func (c *Channel) publishToAll(targets []*Proxy, seq uint64, m message.Message) (wait <-chan struct{}) {
	m = m.WithFanOut(len(targets))
	c.published++
	arrivedAt := c.arrivalTime(seq)
	for _, p := range targets {
		c.publishTo(p, &heldPublish{number: c.published, seq: seq, m: m, arrivedAt: arrivedAt})
		c.cork(p)
	}
	if len(c.corked) > maxCorked {
		c.Flush()
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if r := c.heldWaits[c.published]; r != nil {
		return r.closed
	}
	return nil
}

// NoteDeferredPublish records a publish that reaches its queues later and by another way, so that Settle treats the channel as a publisher.
func (c *Channel) NoteDeferredPublish() { c.published++ }

// Settle acknowledges or rejects deliveries of one queue; ids are origin.Delivery.ID. They are sent to the master by the next Flush.
func (c *Channel) Settle(p *Proxy, o protocol.Outcome, ids []uint64) {
	// A channel that publishes may have passed the message on in a publish that is not on disk yet, so its acknowledgement is not final. A
	// shovel or a link, which has resends, passes every message on.
	final := c.published == 0 && c.resends == nil
	p.settle(c, o, ids, final)
	c.cork(p)
}

// AutoAck is Settle for deliveries that the node acknowledges in its client's place, without knowing that the client has processed them.
func (c *Channel) AutoAck(p *Proxy, ids []uint64) {
	p.settle(c, protocol.Acked, ids, false)
	c.cork(p)
}

// Return requeues deliveries, by the next Flush. unseen says that the client never got them, so that they do not count as delivery
// attempts.
func (c *Channel) Return(p *Proxy, ids []uint64, how origin.Return, unseen bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if unseen {
		p.core.MarkUnseen(c.key, ids)
	}
	if c.noPenalty.Load() {
		p.core.RequeueWithoutPenalty(c.key)
	}
	p.core.Return(c.key, ids, how)
	c.cork(p)
}

// MarkUnseen says that deliveries have not reached the client, and will not. See origin.Attachment.MarkUnseen.
func (c *Channel) MarkUnseen(p *Proxy, ids []uint64) {
	p.do(func(core *origin.Attachment) { core.MarkUnseen(c.key, ids) })
}

// RequeueWithoutPenalty says that no consumer is to blame for the channel's further requeues, to any queue.
func (c *Channel) RequeueWithoutPenalty() { c.noPenalty.Store(true) }

// Annotate attaches headers to the delivery id, which the channel settles next. See origin.Attachment.Annotate.
func (c *Channel) Annotate(p *Proxy, id uint64, note []byte) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.core.Annotate(c.key, id, note)
}

// SetCredit sets how many deliveries a credited consumer may have had in all. See origin.Attachment.SetCredit.
func (c *Channel) SetCredit(p *Proxy, tag string, total uint64) {
	p.do(func(core *origin.Attachment) { core.SetCredit(c.key, tag, total) })
}

// Ack acknowledges deliveries at once. Unlike Settle it may be called from any goroutine.
func (c *Channel) Ack(p *Proxy, ids []uint64) {
	p.do(func(core *origin.Attachment) { core.Ack(c.key, ids) })
}

// cork notes that a proxy has outputs of this channel that wait for Flush. So a run of publishes and settlements
// becomes few messages to the queue's master.
func (c *Channel) cork(p *Proxy) {
	if !slices.Contains(c.corked, p) {
		c.corked = append(c.corked, p)
	}
}

// Flush sends the batched publishes and settlements.
func (c *Channel) Flush() {
	c.timedSinceFlush = 0
	for _, p := range c.corked {
		p.flush()
	}
	clear(c.corked)
	c.corked = c.corked[:0]
}

// output passes an output of a proxy on to the channel's Receiver, or has the held publishes tried again. It is called
// under the proxy's lock.
func (c *Channel) output(p *Proxy, o *origin.Output) {
	switch o.Kind {
	case origin.Confirmed:
		if o.Code == protocol.ErrDeleted {
			c.answered(p, o, answerDeleted)
		} else {
			c.answered(p, o, answerTaken)
		}

	case origin.Nacked:
		c.answered(p, o, answerRefused)
	case origin.Deliveries:
		c.to.Deliver(p, o.Deliveries)
	case origin.Cancelled:
		c.requeueWithheld(p, o.Tag)
		c.to.ConsumerCancelled(o.Tag, o.Code == protocol.ErrDown)
	case origin.Unblocked:
		// The proxy has room again. Its lock is held here, so the held publishes are offered on another goroutine.
		c.table.cfg.Go(func() { c.retryHeld(p) })
	}
}

// Close ends the channel. Publishes that a proxy has taken are still delivered to their queues. Close waits until the held publishes have
// found room, or until ctx ends. Unsettled deliveries are requeued, and are back in their queues when Close returns.
func (c *Channel) Close(ctx context.Context) {
	c.Flush()
	c.mu.Lock()
	heldWaits := slices.Collect(maps.Values(c.heldWaits))
	c.mu.Unlock()
	for _, r := range heldWaits {
		select {
		case <-r.closed:
		case <-ctx.Done():
		}
	}
	c.mu.Lock()
	c.endRetries()
	queueUses := maps.Clone(c.queueUses)
	c.mu.Unlock()
	for p := range queueUses {
		p.closeChannel(c)
	}
	timeout := requeueWaitTimeout
	if c.table.cfg.Timeout != nil {
		timeout = c.table.cfg.Timeout(timeout)
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	var wg sync.WaitGroup
	for p, u := range queueUses {
		if u.consumed {
			wg.Go(func() { p.awaitRequeues(ctx) })
		}
	}
	wg.Wait()
}

// awaitRequeues waits until the queue's master has received all requeues of a channel that was just closed. A consumer that the client starts
// elsewhere then finds those messages in their places. It takes two round trips, because deliveries in flight arrive before the first
// answer, and are requeued before the second request.
func (p *Proxy) awaitRequeues(ctx context.Context) {
	c := p.table.NewInternalChannel(nil)
	for range 2 {
		if _, _, err := c.Depth(ctx, p); err != nil {
			break // the queue is deleted, down or moving, so the next master decides the order of requeued messages
		}
	}
	p.closeChannel(c)
}

// The calls below wait for the queue's master. Their errors are a protocol.Code, origin.ErrClosed for a queue that was deleted, or that ctx
// or the node's incarnation has ended.

// Consume attaches a consumer. Deliveries may begin before it returns.
func (c *Channel) Consume(ctx context.Context, p *Proxy, args origin.Consume) error {
	c.noteConsuming(p)
	_, err := p.call(ctx, c, func(core *origin.Attachment) (uint64, error) { return core.Consume(c.key, args) })
	return err
}

// Cancel ends a consumer, so that no delivery for it begins after Cancel has returned. It is no error if the consumer has ended with its
// queue.
func (c *Channel) Cancel(ctx context.Context, p *Proxy, tag string) error {
	_, err := p.call(ctx, c, func(core *origin.Attachment) (uint64, error) { return core.Cancel(c.key, tag) })
	p.do(func(*origin.Attachment) { c.requeueWithheld(p, tag) })
	if errors.Is(err, origin.ErrClosed) || errors.Is(err, protocol.ErrDeleted) || errors.Is(err, protocol.ErrDown) {
		return nil
	}
	return err
}

// Get fetches one message, or nil if the queue is empty. remaining is how many are ready after it. Get includes Flush: what is batched
// for p leaves in one write with the request.
func (c *Channel) Get(ctx context.Context, p *Proxy, noAck bool) (d *origin.Delivery, remaining uint64, err error) {
	c.corked = slices.DeleteFunc(c.corked, func(other *Proxy) bool { return other == p })
	c.Flush()
	c.noteConsuming(p)
	r, err := p.call(ctx, c, func(core *origin.Attachment) (uint64, error) { return core.Get(c.key, noAck) })
	if err != nil {
		return nil, 0, err
	}
	return r.Get, r.Messages, nil
}

// Purge drops the ready messages and returns how many.
func (c *Channel) Purge(ctx context.Context, p *Proxy) (messages uint64, err error) {
	r, err := p.call(ctx, c, func(core *origin.Attachment) (uint64, error) { return core.Purge(c.key) })
	if err != nil {
		return 0, err
	}
	return r.Messages, nil
}

// Depth counts the ready messages and the consumers.
func (c *Channel) Depth(ctx context.Context, p *Proxy) (messages, consumers uint64, err error) {
	r, err := p.call(ctx, c, func(core *origin.Attachment) (uint64, error) { return core.Depth(c.key) })
	if err != nil {
		return 0, 0, err
	}
	return r.Messages, r.Consumers, nil
}

// Contents is what a queue holds when it is prepared for its deletion.
type Contents struct{ Ready, Unacked, Consumers uint64 }

// PrepareDelete checks the conditions of a deletion, and returns what will go with the queue. If it
// succeeds, the master takes nothing more until the queue is deleted, AbortDelete is called, or this node's session
// with the master ends.
func (c *Channel) PrepareDelete(ctx context.Context, p *Proxy, ifUnused, ifEmpty bool) (Contents, error) {
	r, err := p.call(ctx, c, func(core *origin.Attachment) (uint64, error) { return core.PrepareDelete(c.key, ifUnused, ifEmpty) })
	if err != nil {
		return Contents{}, err
	}
	return Contents{r.Messages, r.Unacked, r.Consumers}, nil
}

// PrepareExpiry is PrepareDelete for a queue that has expired. It fails with protocol.ErrInUse if the queue has been used since.
func (c *Channel) PrepareExpiry(ctx context.Context, p *Proxy) (Contents, error) {
	r, err := p.call(ctx, c, func(core *origin.Attachment) (uint64, error) { return core.PrepareExpiry(c.key) })
	if err != nil {
		return Contents{}, err
	}
	return Contents{r.Messages, r.Unacked, r.Consumers}, nil
}

// AbortDelete lets a queue go on after PrepareDelete.
func (c *Channel) AbortDelete(p *Proxy) { p.do((*origin.Attachment).AbortDelete) }

// SetPrefetch changes how many unsettled deliveries a consumer may have; 0 is no limit.
func (c *Channel) SetPrefetch(p *Proxy, tag string, n uint32) {
	p.do(func(core *origin.Attachment) { core.SetPrefetch(c.key, tag, n) })
}

// ConsumerID returns the number by which the queue's master knows a consumer of this node, or 0 if there is no such consumer.
func (c *Channel) ConsumerID(p *Proxy, tag string) uint64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.core.ConsumerID(c.key, tag)
}
