package queue

import (
	"warren/dataplane/message"
	"warren/dataplane/storage/backingqueue"
	"warren/metadata/base/clock"
)

// Messages expire at the head of the queue, as in RabbitMQ, and never before they had one chance to be delivered: a
// message with a time to live of 0 reaches a consumer that has room.

// plainKind is the kind of queue whose messages are ready for consumers until they expire.
type plainKind struct {
	defaultKind
	*term
	ready    *ready    // the order in which messages are delivered
	letters  *letters  // the dead messages, until their targets have them
	attempts *attempts // whether, and how often, each message was delivered
	tried    uint64    // messages below this position have had a chance to be delivered
	expiring bool      // there may be messages that expire
}

// load lets the order learn what it needs of the stored messages.
func (q *plainKind) load() (more bool) { return q.order.load() }

// stored makes a new message ready.
func (q *plainKind) stored(seq uint64, m *message.Message) { q.order.stored(seq, m) }

// regained makes messages ready again that had been lost.
func (q *plainKind) regained(rs []backingqueue.Range) {
	q.order.regain(rs)
	q.expiring = true // the messages may have a time to live; expire checks
}

// stampRestored gives a message from a backup the queue's time to live, unless it is to keep its expiry.
func (q *plainKind) stampRestored(_ backingqueue.OriginID, m *RestoreMessage) error {
	if !m.KeepExpiry {
		q.stamp(&m.Message)
	}
	// A restored message with a death mark (see mustDie) also needs expire, which dead-letters it.
	q.expiring = q.expiring || m.Message.Expiry != 0 || m.Returns > DeathMark
	return nil
}

// stamp sets the expiry of a publish from the queue's time to live, unless the message's own expiry is earlier.
func (q *plainKind) stamp(m *message.Message) {
	if q.set.TTL.Set {
		if at := q.now.Add(q.set.TTL.Value); m.Expiry == 0 || at < m.Expiry {
			m.Expiry = at
		}
	}
	q.expiring = q.expiring || m.Expiry != 0
}

// expired reports whether a message's time to live has run out, and the message has had its chance to be delivered.
func (q *plainKind) expired(e *backingqueue.Entry) bool {
	return e.Message.Expiry != 0 && e.Message.Expiry <= q.now && e.Seq < q.tried
}

// expire drops or dead-letters the expired messages at the head of the queue, or of each level of a priority queue. It
// returns the earliest expiry of the remaining heads, or 0.
func (q *plainKind) expire() (next clock.Even) {
	if !q.expiring || !q.active() {
		return 0
	}
	if q.b.Stats().Messages == 0 {
		q.expiring = false
		return 0
	}
	var rs []backingqueue.Range
	for lane := range q.order.lanes() {
		for q.active() && q.letters.canDiscard() {
			at, e, ok := q.ready.peek(lane)
			reason, dies := q.mustDie(&e)
			if !ok || !dies {
				if ok && e.Message.Expiry != 0 && (next == 0 || e.Message.Expiry < next) {
					next = e.Message.Expiry
				}
				break
			}
			q.ready.pop(at, false)
			rs = q.discard(rs, &e, reason)
		}
	}
	q.remove(rs, ReasonExpired)
	return next
}

// mustDie reports whether a message at the head must die instead of being delivered, and why. A message that already waits to be
// dead-lettered has a death mark: DeathMark plus the Reason, stored in place of its delivery count (Returns).
func (q *plainKind) mustDie(e *backingqueue.Entry) (Reason, bool) {
	if n := q.b.Returns(e.Seq); n > DeathMark { // a restore or another copy has brought the message back with its mark
		return Reason(n - DeathMark), true
	}
	return ReasonExpired, q.expired(e)
}

// discard ends a message that was taken off the head. It becomes a dead letter if the queue has a dead letter exchange.
// Otherwise it is added to rs, the ranges that the caller removes.
func (q *plainKind) discard(rs []backingqueue.Range, e *backingqueue.Entry, reason Reason) []backingqueue.Range {
	if !q.set.DeadLetter {
		q.letters.countDeaths(reason, false, 1) // false: it does not become a dead letter
		return addRange(rs, e.Seq)
	}
	q.letters.add(e.Seq, pendingLetter{reason: reason, size: int64(len(e.Message.Body))})
	if reason == ReasonDropped && !e.Delivered {
		// The next master may have room for the message, and deliver it although its dead letter was sent. The mark makes such a delivery
		// carry the redelivered flag.
		q.attempts.marks = addRange(q.attempts.marks, e.Seq)
	}
	q.discarded++
	return rs
}

// next takes the message that the order names for delivery, and discards expired messages on the way. The taker, a
// consumer or a basic.get, may have to wait for memory, or for the queue's next Flush, since each Flush makes only a limited number of dead
// letters. Then t.waits is set and the message stays ready.
func (q *plainKind) next(t *recipient) (backingqueue.Entry, bool) {
	var rs []backingqueue.Range
	for q.active() && t.mayRead(q.ready) {
		at, e, ok := q.ready.first()
		if !ok {
			q.remove(rs, ReasonExpired)
			q.ready.bias.caughtUp() // the consumers have caught up, so publishes need not be paced any more
			return e, false
		}
		if reason, dies := q.mustDie(&e); dies {
			if !q.letters.canDiscard() {
				t.waits = true // until the next Flush
				return e, false
			}
			q.ready.pop(at, false)
			rs = q.discard(rs, &e, reason)
			continue
		}
		if !t.take(q.ready, &e) {
			break
		}
		q.ready.pop(at, true)
		q.remove(rs, ReasonExpired)
		q.ready.bias.countDelivery(e.Message.Body, &q.opt.Limits) // deliveries earn an allowance for paced publishes
		return e, true
	}
	if t.waits {
		q.remove(rs, ReasonExpired)
	}
	return backingqueue.Entry{}, false
}
