package amqp10

import (
	"math"
	"sync/atomic"
	"time"

	"warren/dataplane/base/deque"
	"warren/dataplane/base/memory/bigcopy"
	"warren/dataplane/door"
	"warren/dataplane/door/amqp10/convert"
	"warren/dataplane/door/outgoing"
	"warren/dataplane/message"
	"warren/dataplane/message/amqp10wire"
)

// consumer is a link on which the client receives messages. It passes the client's credit on to the queue, so that it does not take
// messages that another consumer could process. A delivery that cannot be sent at once is parked: handed to the pager (package outgoing),
// which may move it to the spool on disk.
type consumer struct {
	linkState
	tag              string // the consumer tag at the broker; "" for a management link
	convert          convert.Options
	maxSize          uint64 // the link's max-message-size; 0: no limit
	settled          bool   // deliveries are sent pre-settled
	removesMessages  bool   // the source is a queue from which messages are removed, not a stream
	countsDeliveries bool   // the source is a quorum queue, which counts deliveries and keeps annotations
	durable          bool   // the queue belongs to a durable subscription

	pending deque.Deque[delivery]
	parked  int  // how many deliveries at the front of pending are parked
	begun   bool // the first delivery of pending is partly sent
	busy    bool // the link is in delivering.busy
	// used counts the deliveries that were started or returned to the queue. allowed is the total that the queue was last permitted to
	// deliver since the link began: used plus the client's credit. For example, a credit of 10 after 25 deliveries allows 35.
	used, allowed uint64
	echoRequested bool

	draining  atomic.Bool
	unwritten atomic.Int64 // messages that wait in the writer
}

// delivery is a message that waits for credit or for the session's window.
type delivery struct {
	receipt     // what is needed to settle the delivery
	redelivered bool
	message     message.Message         // empty while the delivery is parked
	parked      *outgoing.ParkedMessage // nil unless the delivery is parked
	id          uint32
	// Once a delivery is partly sent, its encoded remainder is parked as a body. sent counts the bytes of that remainder that have been
	// sent since.
	sent int64
}

func (l *consumer) transfer(*frame) {
	l.session.detachWithError(l, amqp10wire.Errorf(amqp10wire.IllegalState, "a receiver cannot send"))
}

// flow handles the client's flow frame, which sets the link's credit and may request a drain or an echo.
func (l *consumer) flow(f *amqp10wire.Flow) {
	if f.LinkCredit.Set {
		l.credit = amqp10wire.Remaining(f.LinkCredit.Value, l.count-f.DeliveryCount.Value)
	}
	l.draining.Store(f.Drain)
	l.echoRequested = l.echoRequested || f.Echo
	l.session.delivering.markBusy(l)
}

// onWritten is called by the writer when it has written messages of the link. It reopens the consumer's window, and wakes a drain that waited
// for them.
func (l *consumer) onWritten(messages int) {
	if l.tag != "" {
		l.session.channel.Drained(l.tag, messages, 0)
	}
	if l.unwritten.Add(int64(-messages)) == 0 && l.draining.Load() {
		signal(l.session.inbox.wake)
	}
}

// step passes the credit on to the queue, sends pending deliveries, and answers drain and echo requests. It reports whether the link has
// nothing left to do.
func (l *consumer) step() (idle bool) {
	// If the client has lowered its credit, the deliveries beyond it go back to the queue. They count as used, so the queue's limit is then
	// set again.
	if l.setQueueCredit(l.credit) && l.removesMessages && l.requeueUnsent(int(l.credit)) {
		l.setQueueCredit(l.credit)
	}
	if l.echoRequested && l.tag != "" {
		l.sync() // the echo reports how many messages the queue has ready
	}
	l.send()
	if l.draining.Load() && !l.ended {
		l.drain()
	}
	if l.echoRequested && !l.ended && !l.begun && !l.draining.Load() {
		l.echoRequested = false
		l.sendFlow(false)
	}
	l.parkPending()
	return l.ended || l.pending.Len() == 0 && !l.draining.Load()
}

// setQueueCredit permits the queue to deliver more messages beyond those already used. If that lowers the earlier limit, it waits for the deliveries
// in flight, and returns true.
func (l *consumer) setQueueCredit(more uint32) (fewer bool) {
	total, before := l.used+uint64(more), l.allowed
	if total == before || l.tag == "" {
		return false
	}
	l.allowed = total
	l.session.channel.Links().Allow(l.tag, total)
	if total < before {
		l.sync()
	}
	return total < before
}

// requeueUnsent returns the unsent deliveries beyond the first keep to the queue, and reports whether there were any. It returns the oldest
// first, because the queue may hand each to another consumer at once.
func (l *consumer) requeueUnsent(keep int) (some bool) {
	if l.begun {
		keep++
	}
	for i := keep; i < l.pending.Len(); i++ {
		l.session.delivering.requeueUnsent(l.tag, l.pending.At(i))
	}
	for l.parked = min(l.parked, keep); l.pending.Len() > keep; l.used, some = l.used+1, true {
		l.pending.PopBack()
	}
	return some
}

// sync waits until all deliveries that the queue can make to the link now have arrived. It reports whether the link is still entitled to
// ready messages (door.Backlog.Due).
func (l *consumer) sync() (due bool) {
	s := l.session
	s.flush()
	left := s.channel.Links().Sync(s.ctx, l.tag)
	if left.Known {
		l.available.Value = uint32(min(left.Ready, math.MaxUint32))
	}
	s.handleEvents()
	return left.Due
}

// drain serves the client's drain request: once the queue has no more messages for the link, it uses up the remaining credit and tells the
// client.
func (l *consumer) drain() {
	// The drain waits for a partly sent delivery and, while credit is left, for the deliveries that are pending or in the writer.
	if l.begun || l.credit > 0 && (l.pending.Len() > 0 || l.unwritten.Load() > 0) {
		return
	}
	due := l.sync()
	if l.ended {
		return
	}
	if due && l.credit > 0 && l.pending.Len() == 0 {
		l.session.recheck = time.After(recheckInterval) // poll, because other consumers may take the ready messages
		return
	}
	if l.credit > 0 {
		if l.pending.Len() == 0 {
			l.setQueueCredit(0) // waits for the deliveries in flight, which may add to pending
		}
		if l.pending.Len() > 0 || l.ended {
			l.send() // the writer or the client's window wakes the session for the next round
			return
		}
	}
	l.count, l.credit, l.echoRequested = l.count+l.credit, 0, false
	l.draining.Store(false)
	l.sendFlow(true) // with the flag drain
}

// send sends as much as the credit and the session's window allow.
func (l *consumer) send() {
	s := l.session
	for l.pending.Len() > 0 && (l.credit > 0 || l.begun) && s.remoteWindow > 0 && s.ctx.Err() == nil {
		m, at, err := l.load()
		if err != nil {
			s.inbox.fail(err) // the queue will redeliver the message
			return
		}
		s.out.held.Add(&m)
		d := l.pending.At(0)
		// The delivery is continued if it is partly sent, and begun otherwise. If it stays incomplete, the session's window is used up or
		// the link was detached.
		if l.begun && !l.resume(d, m.Body[d.sent-at:]) || !l.begun && !l.begin(d, &m) {
			return
		}
		if l.settled {
			s.delivering.reportOutcome(door.AutoAcked, d.receipt)
		}
		s.delivering.release(d)
		l.pending.Pop()
		l.begun, l.parked = false, max(0, l.parked-1)
		l.unwritten.Add(1)
		s.out.finish(l)
		if s.out.payload >= 2*door.WriteSize {
			s.conn.out.push(&s.out)
		}
	}
}

// load returns the message of the first pending delivery, and charges it to the connection's memory account a second time; the writer
// releases that charge. For a partly sent delivery, it may return only the part that fits into the session's window, starting at the offset
// at.
func (l *consumer) load() (m message.Message, at int64, err error) {
	s, parked, sent := l.session, l.pending.At(0).parked, l.pending.At(0).sent
	m = l.pending.At(0).message
	if parked != nil {
		shared := parked.Get()
		if shared == nil {
			if shared, at, err = l.readSpool(parked, sent); err != nil {
				return m, 0, err
			}
		}
		defer shared.Release()
		m = shared.Message
	}
	s.delivering.chargeMemory(&m)
	return m, at, nil
}

// readSpool reads a parked delivery back from disk, and may wait for memory to do so.
func (l *consumer) readSpool(parked *outgoing.ParkedMessage, sent int64) (shared *outgoing.SharedMessage, at int64, err error) {
	s, who := l.session, "connection "+l.session.client.Info.Name()
	s.delivering.parkDuring(func() {
		if l.begun {
			shared, at, err = parked.LoadPart(s.ctx, sent, int64(s.remoteWindow)*int64(s.conn.maxPayload), who)
		} else {
			shared, err = parked.Load(s.ctx, who)
		}
	})
	return shared, at, err
}

// parkPending parks all pending deliveries that are not parked yet.
func (l *consumer) parkPending() {
	for ; l.parked < l.pending.Len(); l.parked++ {
		d := l.pending.At(l.parked)
		l.session.delivering.park(d, d.message)
	}
}

func (l *consumer) render(m *message.Message, redelivered bool) convert.Rendered {
	if l.management {
		return convert.Rendered{Parts: [][]byte{m.Body}, Size: len(m.Body)}
	}
	return l.convert.Render(m, redelivered)
}

// begin starts to send a delivery. It sends as much as the session's window allows, and parks the rest.
func (l *consumer) begin(d *delivery, m *message.Message) (complete bool) {
	s, r := l.session, l.render(m, d.redelivered)
	if l.maxSize > 0 && uint64(r.Size) > l.maxSize {
		s.detachWithError(l, amqp10wire.Errorf(amqp10wire.MessageSizeExceeded,
			"a message has %d bytes, and the link's max-message-size is %d", r.Size, l.maxSize))
		return false
	}
	l.begun, l.used, l.count, l.credit = true, l.used+1, l.count+1, l.credit-1
	d.releases = r.Releases
	d.id = s.delivering.begin(d.receipt)
	parts, left := l.sendFrames(d, r.Parts, r.Size)
	if left == 0 {
		return true
	}
	rest := make([]byte, 0, left)
	for _, part := range parts {
		rest = bigcopy.Append(rest, part)
	}
	s.delivering.park(d, message.Message{Body: rest})
	l.parked = max(l.parked, 1)
	return false
}

// resume continues a delivery that was interrupted because the session's window was used up.
func (l *consumer) resume(d *delivery, part []byte) (complete bool) {
	_, left := l.sendFrames(d, [][]byte{part}, int(d.parked.Bytes()-d.sent))
	d.sent = d.parked.Bytes() - int64(left)
	return left == 0
}

// sendFrames sends transfer frames for a delivery with left unsent bytes, as far as the session's window allows. It returns the remaining
// parts and their size.
func (l *consumer) sendFrames(d *delivery, parts [][]byte, left int) ([][]byte, int) {
	s := l.session
	for ; left > 0 && s.remoteWindow > 0; s.remoteWindow, s.nextOutgoing = s.remoteWindow-1, s.nextOutgoing+1 {
		size := min(left, s.conn.maxPayload)
		left -= size
		t := amqp10wire.Transfer{Handle: l.handle, DeliveryID: amqp10wire.Some(d.id), Settled: l.settled, More: left > 0}
		s.out.frame(s.number, &t, size)
		s.out.parts, parts = moveBytes(s.out.parts, parts, size)
	}
	return parts, left
}

// moveBytes moves the first n bytes of one list of parts to the end of another, without copying them.
func moveBytes(to, from [][]byte, n int) (_, rest [][]byte) {
	for n > 0 {
		k := min(n, len(from[0]))
		to, n = append(to, from[0][:k]), n-k
		from[0] = from[0][k:]
		if len(from[0]) == 0 {
			from = from[1:]
		}
	}
	return to, from
}

// end requeues all deliveries that the client has not settled. It withdraws the credit first, so that they are not delivered to this link
// again. It cancels the consumer last, so that newer messages do not overtake them at the next single active consumer.
func (l *consumer) end() {
	s := l.session
	l.credit = 0
	l.setQueueCredit(0)
	s.delivering.requeueAll(l)
	if l.begun && !l.settled {
		l.pending.At(0).receipt = receipt{} // requeueAll has already returned it
	}
	l.begun = false
	l.requeueUnsent(0)
	if l.tag == "" {
		return
	}
	delete(s.delivering.byTag, l.tag)
	s.flush()
	if err := s.channel.Cancel(s.ctx, l.tag); err != nil {
		s.inbox.fail(err)
	}
}
