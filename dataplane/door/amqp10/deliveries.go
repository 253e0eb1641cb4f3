package amqp10

import (
	"cmp"
	"maps"
	"slices"

	"warren/dataplane/door"
	"warren/dataplane/door/amqp10/convert"
	"warren/dataplane/door/outgoing"
	"warren/dataplane/message"
	"warren/dataplane/message/amqp10wire"
	"warren/dataplane/message/property"
)

// delivering is the state that the consumer links of a session share: their schedule, the delivery IDs, and the unsettled deliveries. To
// park a delivery is to hand it to the pager (package outgoing), which may move it to disk while it waits.
type delivering struct {
	session   *session
	attached  uint64
	byTag     map[string]*consumer
	busy      []*consumer // the links that have work to do
	nextID    uint32
	unsettled map[uint32]receipt
}

// receipt holds the data that are needed to settle a delivery.
type receipt struct {
	link       *consumer
	token      door.Token // zero if no queue waits for the outcome
	timeoutTag uint64     // the tag from inbox.startTimeout; 0 if the consumer timeout does not apply
	releases   int64      // earlier requeues that were no failed attempts; see property.HeaderReleases
}

// markBusy schedules a link for the next sendAll.
func (d *delivering) markBusy(l *consumer) {
	if !l.busy {
		l.busy, d.busy = true, append(d.busy, l)
	}
}

// enqueue queues a delivery from the broker at its link, or returns it to its queue if the link is gone. The connection's memory account
// already counts the message.
func (d *delivering) enqueue(from *door.Delivery) {
	l := d.byTag[from.ConsumerTag]
	next := delivery{receipt: receipt{link: l, token: from.Token}, redelivered: from.Redelivered, message: from.Message}
	if l == nil {
		d.requeueUnsent(from.ConsumerTag, &next)
		return
	}
	if l.removesMessages {
		next.timeoutTag = d.session.inbox.startTimeout(from.Token)
	}
	l.pending.Push(next)
	d.markBusy(l)
}

// sendAll lets each busy link work once. Links that had none of the session's window go first in the next round.
func (d *delivering) sendAll() {
	var starved, served []*consumer
	for i := 0; i < len(d.busy); i++ { // the list may grow during the loop
		l, hadWindow := d.busy[i], d.session.remoteWindow > 0
		switch {
		case l.ended || l.step(): // step reports that the link has nothing left to do
			l.busy = false
		case hadWindow:
			served = append(served, l)
		default:
			starved = append(starved, l)
		}
	}
	clear(d.busy)
	d.busy = append(append(d.busy[:0], starved...), served...)
}

// park hands m, the unsent part of a delivery, to the pager, and releases the delivery's previous message.
func (d *delivering) park(of *delivery, m message.Message) {
	parked := d.session.client.Limits().Memory.Pager.Park(m)
	d.release(of)
	of.parked = parked
}

// parkDuring runs wait, which waits for memory. Meanwhile it parks all deliveries that the session holds or receives, because otherwise
// sessions could wait for memory that they hold themselves.
func (d *delivering) parkDuring(wait func()) {
	s, done := d.session, make(chan struct{})
	go func() {
		defer close(done)
		wait()
	}()
	defer signal(s.inbox.wake) // restores a wake-up that the loop may have consumed
	for {
		for _, from := range s.inbox.takeDeliveries() {
			d.enqueue(&from)
		}
		for _, l := range d.busy {
			l.parkPending()
		}
		s.flush()
		select {
		case <-done:
			return
		case <-s.inbox.wake:
		}
	}
}

// chargeMemory charges a message to the connection's memory account.
func (d *delivering) chargeMemory(m *message.Message) {
	var t outgoing.Tally
	t.Add(m)
	d.session.client.Held.Hold(&t)
}

// release frees the memory that is charged for a delivery's message.
func (d *delivering) release(of *delivery) {
	if of.parked != nil {
		of.parked.Release()
		return
	}
	var t outgoing.Tally
	t.Add(&of.message)
	d.session.client.Held.Release(&t)
	of.message = message.Message{}
}

// requeueUnsent returns a message that never reached the client to its queue. If tag names a consumer, the message's place in that
// consumer's window of deliveries is freed too.
func (d *delivering) requeueUnsent(tag string, of *delivery) {
	d.release(of)
	d.reportOutcome(door.Unseen, of.receipt)
	if tag != "" {
		d.session.channel.Drained(tag, 1, 0)
	}
}

// begin assigns the next delivery ID, and records the delivery as unsettled unless the link sends pre-settled.
func (d *delivering) begin(r receipt) (id uint32) {
	id, d.nextID = d.nextID, d.nextID+1
	if !r.link.settled {
		d.unsettled[id] = r
	}
	return id
}

// reportOutcome stops a delivery's consumer timeout, and reports its outcome to the queue.
func (d *delivering) reportOutcome(o door.Outcome, r receipt) {
	if r.timeoutTag != 0 {
		d.session.inbox.stopTimeout(r.timeoutTag)
	}
	if r.token.Ref != nil {
		d.session.channel.Settle(o, []door.Token{r.token})
	}
}

// find returns the IDs of the unsettled deliveries that wanted selects, the oldest first.
func (d *delivering) find(wanted func(id uint32, r receipt) bool) (ids []uint32) {
	for id, r := range d.unsettled {
		if wanted(id, r) {
			ids = append(ids, id)
		}
	}
	// Delivery IDs wrap around, so they are compared relative to nextID.
	slices.SortFunc(ids, func(a, b uint32) int { return cmp.Compare(a-d.nextID, b-d.nextID) })
	return ids
}

// requeueAll requeues a link's unsettled deliveries. As in RabbitMQ, that counts as a failed attempt if the whole session ends: the
// client's end or close frame has arrived (session.last), or the session's context is done.
func (d *delivering) requeueAll(l *consumer) {
	d.session.channel.WaivePenaltyIfLeaving()
	o := amqp10wire.Outcome{State: amqp10wire.KindModified, Failed: d.session.last != nil || d.session.ctx.Err() != nil}
	for _, id := range d.find(func(_ uint32, r receipt) bool { return r.link == l }) {
		d.settleOne(id, &o)
	}
}

// settle carries out a client's disposition.
func (d *delivering) settle(p *amqp10wire.Disposition) {
	s := d.session
	switch p.State {
	case amqp10wire.KindAccepted, amqp10wire.KindRejected, amqp10wire.KindReleased, amqp10wire.KindModified:
	case 0, amqp10wire.KindReceived: // no outcome; if settled, the deliveries are released
		if !p.Settled {
			return
		}
	case amqp10wire.KindTransactional:
		s.inbox.fail(errTransactions)
		return
	default:
		s.inbox.fail(amqp10wire.Errorf(amqp10wire.InvalidField, "%v is no outcome", p.State))
		return
	}
	// The client chooses the range, which may be huge, so the shorter of the range and the unsettled deliveries is walked. IDs wrap around,
	// and a span that is negative as an int32 ends before it begins.
	if span := p.Last - p.First; int64(span) < int64(len(d.unsettled)) {
		for i := range span + 1 {
			d.settleOne(p.First+i, &p.Outcome)
		}
	} else if int32(span) >= 0 {
		for _, id := range d.find(func(id uint32, _ receipt) bool { return id-p.First <= span }) {
			d.settleOne(id, &p.Outcome)
		}
	} else {
		s.inbox.fail(amqp10wire.Errorf(amqp10wire.InvalidField, "a disposition ends at %d, before it begins at %d", p.Last, p.First))
	}
	// A client that has not settled the deliveries waits for the sender to do so. Its disposition is sent back as settled.
	if !p.Settled && s.ctx.Err() == nil {
		p.Receiver, p.Settled = false, true
		s.send(p)
	}
}

// settleOne applies the client's outcome to one delivery. An unknown or already settled ID is ignored.
func (d *delivering) settleOne(id uint32, o *amqp10wire.Outcome) {
	r, open := d.unsettled[id]
	if !open {
		return
	}
	outcome := door.Released
	if o.State == amqp10wire.KindAccepted {
		outcome = door.Acked
	} else if o.State == amqp10wire.KindRejected || o.Undeliverable {
		outcome = door.Rejected
	} else if o.Failed {
		outcome = door.Abandoned
	}
	if r.link.countsDeliveries && outcome != door.Acked {
		if err := d.annotate(r, o.Annotations, outcome == door.Released); err != nil {
			d.session.inbox.fail(err)
			return
		}
	}
	delete(d.unsettled, id)
	d.reportOutcome(outcome, r)
}

// annotate passes the annotations of an outcome to a quorum queue, which keeps them with the message. released means that the requeue does
// not count as a failed attempt.
func (d *delivering) annotate(r receipt, annotations amqp10wire.Map, released bool) error {
	headers, links := door.Table{}, d.session.channel.Links()
	convert.AddAnnotations(headers, annotations)
	if released {
		headers[property.HeaderReleases] = r.releases + 1
	}
	delete(headers, "CC") // a consumer must not add routing keys
	if len(annotations) > 0 {
		typed := maps.Clone(headers)
		convert.KeepTypes(typed, annotations)
		if links.Annotate(r.token, typed) == nil {
			return nil
		}
	}
	return links.Annotate(r.token, headers) // without their types, the values may be small enough
}
