package amqp

import (
	"context"
	"time"

	"warren/dataplane/door"
	"warren/dataplane/door/amqp/codec"
	"warren/dataplane/message"
)

// The backend reports deliveries, confirms and failures to a channel through door.ChannelFrontend, which this file implements.
var _ door.ChannelFrontend = (*channel)(nil)

// Deliver implements door.Sink. It queues deliveries in the outbox, holds back those whose consumer has not got consume-ok yet,
// and ignores those for consumers that are gone. A backend that exceeds a consumer's window fails the connection.
func (ch *channel) Deliver(ds []door.Delivery) {
	o := &ch.out
	o.mu.Lock()
	over := false
	for i := range ds {
		d := &ds[i]
		c := o.consumers[d.ConsumerTag]
		if c == nil || c.gone || o.closed {
			continue
		}
		over = over || c.messages >= o.window
		c.messages++
		c.bytes += int64(len(d.Message.Body))
		if c.waiting {
			c.held = append(c.held, *d)
			o.uncounted.Add(&d.Message) // to be added to the connection's memory account
			continue
		}
		o.deliver(c, d)
	}
	o.mu.Unlock()
	o.ready()
	if over {
		ch.Fail(door.Errorf(door.InternalError, "more deliveries in flight than the window allows"))
	}
}

// Confirm implements door.Sink. It records the answers to publishes, ends a commit that has waited for them, and wakes a channel
// that has waited at MaxUnconfirmed.
func (ch *channel) Confirm(seqs []uint64, ok bool) {
	o := &ch.out
	o.mu.Lock()
	// open counts the publishes that the backend has yet to answer. early lists the answered ones whose confirms are not queued yet.
	before := o.confirms.open
	for _, seq := range seqs {
		if o.confirms.answer(seq, ok) && !ok {
			o.tx.nacked = true
		}
	}
	o.tx.check(&o.confirms)
	limit := ch.conn.limits.MaxUnconfirmed
	if len(o.confirms.early) >= limit { // the client does not read, and the tracker would grow with each further publish
		o.pushConfirms()
	}
	fell := before >= limit && o.confirms.open < limit
	o.mu.Unlock()
	if fell {
		ch.signalRoom()
	}
	o.ready()
}

// Return implements door.Sink: it queues basic.return.
func (ch *channel) Return(code uint16, text string, m message.Message) {
	o := &ch.out
	o.mu.Lock()
	o.push(item{kind: itemReturn, code: code, text: text, msg: m})
	o.mu.Unlock()
	o.ready()
}

// ConsumerCancelled implements door.Sink. The client is told at once, unless consume-ok or the reply to another method has to come
// first.
func (ch *channel) ConsumerCancelled(tag string) {
	o := &ch.out
	o.mu.Lock()
	c := o.consumers[tag]
	if c == nil || c.gone {
		o.mu.Unlock()
		return
	}
	c.gone = true
	switch {
	case c.waiting: // finishConsume tells the client after consume-ok
	case o.replyPending:
		o.cancelled = append(o.cancelled, c)
	default:
		ch.cancelled(c)
	}
	o.mu.Unlock()
	o.ready()
}

// callMethod carries out a method. Consumers that end meanwhile, such as those of a queue that the method deletes, are cancelled after its reply,
// because some clients treat a basic.cancel that arrives before the expected reply as a failure.
func (ch *channel) callMethod(ctx context.Context, m codec.Method) error {
	o := &ch.out
	o.mu.Lock()
	o.replyPending = true
	o.mu.Unlock()
	err := ch.method(ctx, m)
	o.mu.Lock()
	o.replyPending = false
	ended := len(o.cancelled) > 0
	for _, c := range o.cancelled {
		if o.consumers[c.tag] == c { // otherwise the client has cancelled it already
			ch.cancelled(c)
		}
	}
	o.cancelled = nil
	o.mu.Unlock()
	if ended {
		o.ready()
	}
	return err
}

// cancelled removes a consumer that the backend has cancelled, and queues basic.cancel if the client has announced that it
// understands that method. The caller holds the outbox's lock.
func (ch *channel) cancelled(c *consumer) {
	delete(ch.out.consumers, c.tag)
	if ch.conn.caps.consumerCancelNotify {
		ch.out.push(item{kind: itemReply, m: &codec.BasicCancel{ConsumerTag: c.tag, NoWait: true}})
	}
}

// UnsettledAges implements door.ChannelFrontend. It returns the ages of the unacknowledged deliveries, for the consumer timeout.
func (ch *channel) UnsettledAges(now time.Time) door.Ages {
	ch.out.mu.Lock()
	defer ch.out.mu.Unlock()
	return ch.out.unacked.CollectAges(now, nil)
}

// Fail implements door.Sink. The channel's goroutine ends with the first error that is given.
func (ch *channel) Fail(err error) {
	ch.failOnce.Do(func() {
		ch.failErr = err
		close(ch.failed)
	})
}

// signalRoom wakes the channel's goroutine if that is blocked in wait.
func (ch *channel) signalRoom() {
	select {
	case ch.out.room <- struct{}{}:
	default:
	}
}
