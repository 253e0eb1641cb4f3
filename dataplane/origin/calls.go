package origin

import (
	"fmt"

	"warren/dataplane/queue/protocol"
)

// Consume asks the master for a consumer. Like each call in this file, it returns an ID, and the answer comes later as an Output. An output
// Replied with OpConsume follows, and deliveries may come right after it. A Cancelled with the tag may follow later. The channel must make
// sure that the tag is not in use. Consume fails with ErrClosed if the queue was deleted.
func (a *Attachment) Consume(key Channel, args Consume) (call uint64, err error) {
	if a.closed {
		return 0, fmt.Errorf("consume: %w", ErrClosed)
	}
	ch := a.channel(key)
	a.nextConsumer++
	c := &consumer{id: a.nextConsumer, ch: ch, args: args}
	cl := a.newCall(ch, protocol.Call{Op: protocol.OpConsume}, args.Tag)
	c.pending = cl.ID
	cl.Consumer = c.wire()
	a.consumers[c.id] = c
	ch.tags[args.Tag] = c
	a.submit(cl)
	return cl.ID, nil
}

// ConsumerID returns the number by which the master knows the channel's consumer, or 0 if there is no such consumer.
func (a *Attachment) ConsumerID(key Channel, tag string) uint64 {
	ch := a.channels[key]
	if ch == nil || ch.tags[tag] == nil {
		return 0
	}
	return ch.tags[tag].id
}

// SetPrefetch changes how many unacknowledged deliveries the channel's consumer may have; 0 is no limit. Deliveries beyond a lower limit
// are not taken back.
func (a *Attachment) SetPrefetch(key Channel, tag string, n uint32) {
	c := a.channel(key).tags[tag]
	if c == nil || c.args.Prefetch == n {
		return
	}
	c.args.Prefetch = n
	for _, cl := range a.calls {
		if cl.ID == c.pending && cl.Op == protocol.OpConsume {
			cl.Consumer.Prefetch = n
		}
	}
	a.sendConsumerUpdate(c)
}

// SetCredit sets the total number of deliveries that a consumer with Consume.Credited may receive. Deliveries in flight arrive in any case.
func (a *Attachment) SetCredit(key Channel, tag string, total uint64) {
	if c := a.channel(key).tags[tag]; c != nil {
		c.allowed = total
		a.sendConsumerUpdate(c)
	}
}

// sendConsumerUpdate tells the master a consumer's prefetch and quota, and wants no reply. Without a session, they are sent when the next session
// begins.
func (a *Attachment) sendConsumerUpdate(c *consumer) {
	if a.state == open {
		wire := c.wire()
		wire.Call = 0 // without a call ID, the master sends no reply
		a.sendCall(&call{Call: protocol.Call{Op: protocol.OpConsume, Consumer: wire}})
	}
}

// Cancel ends the channel's consumer. Replied with OpCancel follows, and no delivery for the consumer after that. Its deliveries still have
// to be acknowledged. An unknown tag is answered too, as AMQP requires.
func (a *Attachment) Cancel(key Channel, tag string) (call uint64, err error) {
	cl := protocol.Call{Op: protocol.OpCancel}
	ch := a.channel(key)
	if c := ch.tags[tag]; c != nil {
		cl.Consumer.ID = c.id
	}
	return a.request(key, cl, tag)
}

// Get asks for one message; Replied with OpGet follows.
func (a *Attachment) Get(key Channel, noAck bool) (call uint64, err error) {
	// The master needs only ResendMark, the flag that the caller is a shovel, a federation link or a migration worker.
	marks := protocol.Consumer{Channel: key.Channel & protocol.ResendMark}
	return a.request(key, protocol.Call{Op: protocol.OpGet, NoAck: noAck, Consumer: marks}, "")
}

// Purge drops all ready messages; Replied tells how many. After a failover it may be carried out again.
func (a *Attachment) Purge(key Channel) (call uint64, err error) {
	return a.request(key, protocol.Call{Op: protocol.OpPurge}, "")
}

// Depth asks for the number of ready messages and of consumers.
func (a *Attachment) Depth(key Channel) (call uint64, err error) {
	marks := protocol.Consumer{Channel: key.Channel & protocol.ResendMark}
	return a.request(key, protocol.Call{Op: protocol.OpDepth, Consumer: marks}, "")
}

// PrepareDelete checks the conditions of a queue.delete at the master, which then freezes the queue until Delete, AbortDelete or the end of
// the session. Replied has ErrInUse, ErrNotEmpty, or the number of messages that will be deleted. Without conditions, the freeze only
// serves to make that number exact.
func (a *Attachment) PrepareDelete(key Channel, ifUnused, ifEmpty bool) (call uint64, err error) {
	return a.request(key, protocol.Call{Op: protocol.OpPrepareDelete, IfUnused: ifUnused, IfEmpty: ifEmpty}, "")
}

// PrepareExpiry is PrepareDelete for a queue whose master has found it unused. Replied tells ErrInUse if it has been used since.
func (a *Attachment) PrepareExpiry(key Channel) (call uint64, err error) {
	// With OpPrepareDelete, NoAck marks an expiry; see protocol.Call.IfExpired.
	return a.request(key, protocol.Call{Op: protocol.OpPrepareDelete, IfUnused: true, NoAck: true}, "")
}

// AbortDelete lets the queue go on after a PrepareDelete that succeeded; nothing is answered.
func (a *Attachment) AbortDelete() {
	if a.state == open {
		a.closeBatches()
		a.send(&protocol.Call{Header: a.head(), Op: protocol.OpAbortDelete})
	}
}

// Abandon gives up a call whose caller has timed out. The call will not be answered, a message that it fetches is requeued, and a consumer
// that it made ends.
func (a *Attachment) Abandon(id uint64) {
	c := a.removeCall(id)
	if c == nil {
		return
	}
	switch c.Op {
	case protocol.OpConsume:
		if k := a.consumers[c.Consumer.ID]; k != nil {
			a.dropConsumer(k)
		}
	case protocol.OpPrepareDelete:
		a.AbortDelete()
	}
}

// request makes a call for a channel, and returns its ID. It fails if the queue was deleted.
func (a *Attachment) request(key Channel, c protocol.Call, tag string) (uint64, error) {
	if a.closed {
		return 0, fmt.Errorf("call to the queue: %w", ErrClosed)
	}
	cl := a.newCall(a.channel(key), c, tag)
	a.submit(cl)
	return cl.ID, nil
}

// newCall gives a call its ID, and notes the channel's latest kept publish, which the master must take before it serves
// the call.
func (a *Attachment) newCall(ch *channel, c protocol.Call, tag string) *call {
	a.nextCall++
	c.ID = a.nextCall
	if o := ch.origin; o != nil && o.kept.Len() > 0 {
		c.After = protocol.PublishRef{Ref: o.ref, Number: o.base + uint64(o.kept.Len()) - 1}
	}
	return &call{Call: c, ch: ch, tag: tag}
}

// submit keeps a call until its reply, and sends it if a session is open. If the queue is down, the call fails at once.
func (a *Attachment) submit(c *call) {
	// A paused queue has no master, and publishes and consumers wait for one. Calls wait only if a master is expected soon (Await), and
	// otherwise fail, so that a client does not hang in a get or a declaration.
	if a.paused && !a.awaited {
		a.reply(c, &Reply{Code: protocol.ErrDown})
		return
	}
	if a.downCode != 0 {
		a.reply(c, &Reply{Code: a.downCode})
		return
	}
	a.calls = append(a.calls, c)
	if a.state == open {
		a.sendCall(c)
	}
}

// sendCall sends a call behind all open batches.
func (a *Attachment) sendCall(c *call) {
	if o := a.byRef[c.After.Ref]; o != nil { // the origin may not be announced yet, if its first publish waits for credit
		a.announceOrigin(o)
	}
	a.closeBatches()
	wire := c.Call
	wire.Header = a.head()
	a.send(&wire)
}

// removeCall removes the unanswered call with this ID and returns it, or nil.
func (a *Attachment) removeCall(id uint64) *call {
	for i, c := range a.calls {
		if c.ID == id {
			a.calls = append(a.calls[:i], a.calls[i+1:]...)
			return c
		}
	}
	return nil
}

// reply outputs the answer to a call. A consumer becomes active or is forgotten here, so that later outputs agree with
// what its channel has been told.
func (a *Attachment) reply(c *call, r *Reply) {
	r.Call, r.Op, r.Tag = c.ID, c.Op, c.tag
	k := a.consumers[c.Consumer.ID]
	switch {
	case k == nil:
	case c.Op == protocol.OpConsume && r.Code == 0:
		k.active, k.pending = true, 0
	case c.Op == protocol.OpConsume || c.Op == protocol.OpCancel:
		a.forgetConsumer(k)
	}
	a.outs = append(a.outs, Output{Kind: Replied, Channel: c.ch.key, Reply: r})
}

// handleReply handles a Reply of the master, which answers a call or gives a consumer its place among single active consumers. The message of a
// get that nobody waits for any more is requeued.
func (a *Attachment) handleReply(m *protocol.Reply) {
	if k := a.consumers[m.Consumer]; k != nil {
		k.rank = m.Rank
	}
	c := a.removeCall(m.ID)
	if c == nil { // abandoned, or its channel is closed
		if m.Get != nil {
			a.requeueUnwanted(m.Get.Items)
		}
		return
	}
	r := &Reply{Code: m.Code, Messages: m.Messages, Unacked: m.Unacked, Consumers: m.Consumers}
	if m.Get != nil && len(m.Get.Items) > 0 {
		item := &m.Get.Items[0]
		d := a.newDelivery(item)
		d.NoAck = c.NoAck
		if !c.NoAck {
			c.ch.outstanding[d.ID] = a.outstandingOf(m.Get, item)
		}
		r.Get = &d
	}
	a.reply(c, r)
}

// wire describes the consumer for the master. The quota counts from the beginning of the session.
func (c *consumer) wire() protocol.Consumer {
	return protocol.Consumer{
		ID: c.id, Call: c.pending, Tag: c.args.Tag, Prefetch: c.args.Prefetch, NoAck: c.args.NoAck,
		Exclusive: c.args.Exclusive, Priority: c.args.Priority, Args: c.args.Args, Connection: c.ch.key.Connection, Channel: c.ch.key.Channel,
		Rank: c.rank, Credited: c.args.Credited, Quota: c.allowed - min(c.allowed, c.receivedBeforeSession),
	}
}

// dropConsumer ends a consumer that its channel gave up, and tells the master without waiting for a reply.
func (a *Attachment) dropConsumer(c *consumer) {
	a.forgetConsumer(c)
	if a.state == open {
		a.sendCall(&call{Call: protocol.Call{Op: protocol.OpCancel, Consumer: protocol.Consumer{ID: c.id}}})
	}
}

// forgetConsumer removes a consumer here, and tells nobody. Its outstanding deliveries stay with the channel.
func (a *Attachment) forgetConsumer(c *consumer) {
	delete(a.consumers, c.id)
	if c.ch.tags[c.args.Tag] == c {
		delete(c.ch.tags, c.args.Tag)
	}
}

// cancelConsumers ends the consumers that the predicate selects, and tells their channels the code. The master is not told.
func (a *Attachment) cancelConsumers(code protocol.Code, which func(*consumer) bool) {
	for _, c := range a.sortedConsumers() {
		if which(c) {
			a.forgetConsumer(c)
			a.outs = append(a.outs, Output{Kind: Cancelled, Channel: c.ch.key, Tag: c.args.Tag, Code: code})
		}
	}
}

// handleCancelled ends the consumer that the master has ended or refused.
func (a *Attachment) handleCancelled(m *protocol.Cancelled) {
	a.cancelConsumers(m.Code, func(c *consumer) bool { return c.id == m.Consumer })
}

// deliver outputs the deliveries of a batch, with consecutive ones for the same channel in one Output. It records them
// as outstanding and as not yet taken. Deliveries for consumers that have ended are given back.
func (a *Attachment) deliver(m *protocol.Deliver) {
	ds := make([]Delivery, 0, len(m.Items))
	short := a.cfg.MemoryShort != nil && a.cfg.MemoryShort() // the node is short of memory
	for i := range m.Items {
		item := &m.Items[i]
		c := a.consumers[item.Consumer]
		if c == nil {
			a.requeueUnwanted(m.Items[i : i+1])
			continue
		}
		d := a.newDelivery(item)
		d.Tag, d.NoAck = c.args.Tag, c.args.NoAck
		if !d.NoAck {
			c.ch.outstanding[d.ID] = a.outstandingOf(m, item)
		}
		c.receivedWhileShort = c.receivedWhileShort || short
		c.received++
		c.untaken.Count++
		c.untaken.Bytes += d.Size
		ds = append(ds, d)
		// The last output is a slice of ds, so lengthening that slice adds the new delivery to it.
		if k := len(a.outs); len(ds) > 1 && a.outs[k-1].Kind == Deliveries && a.outs[k-1].Channel == c.ch.key {
			a.outs[k-1].Deliveries = a.outs[k-1].Deliveries[:len(a.outs[k-1].Deliveries)+1]
		} else {
			a.outs = append(a.outs, Output{Kind: Deliveries, Channel: c.ch.key, Deliveries: ds[len(ds)-1:]})
		}
	}
}

// newDelivery gives a delivery its ID. Its Position includes the epoch, because two epochs may have used the same sequence number.
func (a *Attachment) newDelivery(item *protocol.DeliverItem) Delivery {
	a.nextDelivery++
	return Delivery{
		ID: a.nextDelivery, Consumer: item.Consumer, Redelivered: item.Redelivered, Position: item.Position.Seq + item.Position.Epoch*epochStride,
		Size: protocol.Size(&item.Message), Message: item.Message,
	}
}

// outstandingOf makes the record by which any master can find the delivered message: its position, origin and number.
func (a *Attachment) outstandingOf(m *protocol.Deliver, item *protocol.DeliverItem) outstanding {
	d := outstanding{consumer: item.Consumer, epoch: a.epoch, MessageRef: protocol.MessageRef{
		Position: item.Position, Number: item.Number,
	}}
	if k := int(item.Origin); k > 0 && k <= len(m.Origins) { // an index into m.Origins, counted from 1; 0: none
		d.Origin = m.Origins[k-1]
	}
	return d
}

// requeueUnwanted requeues deliveries that nobody here waits for any more. The master ignores that for a consumer without acknowledgements.
func (a *Attachment) requeueUnwanted(items []protocol.DeliverItem) {
	for i := range items {
		// True: the present master delivered it, so the position identifies it.
		a.sendAck(protocol.MessageRef{Position: items[i].Position}, neverSeen, true)
	}
}
