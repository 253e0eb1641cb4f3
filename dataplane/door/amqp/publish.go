package amqp

import (
	"context"
	"errors"

	"warren/dataplane/door"
	"warren/dataplane/message/property"
)

// publish handles basic.publish. It validates the properties, lets the door check the message, and then publishes the message or
// adds it to the open transaction.
func (ch *channel) publish(ctx context.Context, c *command) error {
	if c.immediate {
		return door.Errorf(door.NotImplemented, "immediate=true")
	}
	scan, err := property.Scan(c.msg.Properties)
	if err != nil {
		return door.Errorf(door.FrameError, "%v", err)
	}
	p := door.Publish{Mandatory: c.mandatory, Message: c.msg}
	p.Message.Persistent = scan.DeliveryMode == 2
	p.Message.Priority = scan.Priority
	accepted, err := ch.backend.Accept(p, door.CheckedProperties{UserID: scan.UserID, Expiration: scan.Expiration})
	if err != nil {
		return err
	}
	if ch.tx != nil {
		return ch.txPublish(accepted)
	}
	return ch.publishNow(ctx, &accepted)
}

// publishNow gives a message to the backend, with a sequence number if a confirm or a commit will wait for it. It first waits until the
// outbox has room and fewer than MaxUnconfirmed publishes are open. Afterwards, it waits while the backend applies back-pressure. The
// message is published even if the connection has ended meanwhile.
func (ch *channel) publishNow(ctx context.Context, accepted *door.AcceptedMessage) error {
	limit := ch.conn.limits.MaxUnconfirmed
	err := ch.wait(ctx, func(o *outbox) bool { return o.replyBytes <= maxReplyBytes && o.confirms.open < limit })
	if err != nil && !errors.Is(err, door.ErrGone) {
		return err
	}
	var seq uint64
	if ch.confirming || ch.tx != nil {
		ch.out.mu.Lock()
		seq = ch.out.confirms.add()
		ch.out.mu.Unlock()
	}
	// gate is not nil if a target queue has no room yet, and is closed when that wait is over.
	gate, err := ch.backend.Publish(accepted, seq)
	if err != nil || gate == nil {
		return err
	}
	ch.backend.Flush()
	select {
	case <-gate:
	case <-ctx.Done():
	case <-ch.failed:
		return ch.failErr
	}
	return nil
}

// settle handles basic.ack, nack and reject. It removes the deliveries from those that are unacknowledged, and tells the backend
// at once or, in a transaction, at the commit.
func (ch *channel) settle(o door.Outcome, tag uint64, multiple bool) error {
	entries := ch.entries[:0]
	if ch.tx != nil {
		entries = nil // the transaction keeps the slice, so the buffer cannot be used
	}
	ch.out.mu.Lock()
	entries, ok := ch.out.unacked.Take(tag, multiple, entries)
	ch.out.mu.Unlock()
	if !ok {
		return door.Errorf(door.PreconditionFailed, "unknown delivery tag %d", tag)
	}
	if ch.tx != nil {
		if len(entries) > 0 { // a client may settle "all" again and again while nothing is unsettled
			ch.tx.settled = append(ch.tx.settled, txSettlement{o, entries})
		}
		ch.stats.acks.Add(int64(len(entries)))
		return nil
	}
	ch.settleNow(o, entries)
	// The slice is reused as a buffer for the next call, unless it has grown large.
	clear(entries)
	ch.entries = entries[:0]
	if cap(entries) > 4096 {
		ch.entries = nil
	}
	return nil
}

// settleNow tells the backend the outcome of deliveries.
func (ch *channel) settleNow(o door.Outcome, entries []door.UnsettledDelivery) {
	if len(entries) == 0 {
		return
	}
	tokens := ch.tokens[:0]
	for i := range entries {
		tokens = append(tokens, entries[i].Token)
	}
	ch.backend.Settle(o, tokens)
	clear(tokens)
	ch.tokens = tokens[:0]
	if cap(tokens) > 4096 {
		ch.tokens = nil
	}
}
