package queue

import (
	"cmp"
	"math"

	"warren/dataplane/base/minheap"
	"warren/dataplane/storage/backingqueue"
)

// ready reads the ready messages in the queue's order (order.go), and knows which of them were delivered before. A stored message is ready
// unless it is taken: outstanding, dead, lent or waiting for a retry.
type ready struct {
	*term
	takers interface{ taken(seq uint64) bool } // says whether a stored message is taken; see Process.taken

	// redelivered are messages that were delivered and given back, unless the order knows that by itself.
	redelivered map[uint64]struct{}
	// unseen are messages that an operator's move has put back, and that have never been delivered.
	unseen map[uint64]struct{}
	closed bool // nothing is ever ready: the kind of the queue delivers nothing
	small  bool // the last message that was read for a consumer was small
	bias   consumerBias
}

// bySeq orders a heap of positions, with the lowest on top.
var bySeq = minheap.Order[uint64]{Less: cmp.Less[uint64]}

// taken reports whether a stored message is not ready, because it is outstanding, dead, lent or waiting for a retry.
func (p *Process) taken(seq uint64) bool {
	_, held := p.unacked[seq]
	return held || p.letters.has(seq) || p.retries.has(seq)
}

// holds reports whether the Backing has a message at a position.
func (t *term) holds(seq uint64) bool {
	at, ok := t.b.Next(seq)
	return ok && at == seq
}

func (r *ready) isReady(seq uint64) bool { return r.holds(seq) && !r.takers.taken(seq) }

func (r *ready) isRedelivered(seq uint64) (is bool) {
	if len(r.redelivered) > 0 {
		_, is = r.redelivered[seq]
	}
	return is
}

func (r *ready) forgetRedelivered(seq uint64) {
	if len(r.redelivered) > 0 {
		delete(r.redelivered, seq)
	}
}

// pop removes the message that was just read from the ready messages, for a delivery or because the message is discarded.
func (r *ready) pop(at pick, delivered bool) {
	if len(r.unseen) > 0 {
		delete(r.unseen, at.seq)
	}
	r.order.take(at, delivered)
}

// readPick reads the message that an order has picked into e, or forgets the message if it is gone. A message that was given back is marked
// as delivered in e, unless only an operator had it.
func (r *ready) readPick(at pick, e *backingqueue.Entry) (ok bool) {
	*e, ok = r.read(at.seq)
	if !ok && r.active() {
		r.pop(at, false)
	} else if ok && at.again && !e.Delivered {
		_, unseen := r.unseen[at.seq]
		e.Delivered = !unseen
	}
	return ok
}

// readChosen reads the message that choose picks, without taking it.
func (r *ready) readChosen(choose func() (pick, bool)) (at pick, e backingqueue.Entry, ok bool) {
	for r.active() && !r.closed {
		at, ok = choose()
		if !ok || r.readPick(at, &e) {
			return at, e, ok
		}
	}
	return at, e, false
}

// peek reads the first message of a lane, first the message to deliver, and victim the message that a full queue drops.
func (r *ready) peek(lane int) (pick, backingqueue.Entry, bool) {
	return r.readChosen(func() (pick, bool) { return r.order.head(lane) })
}
func (r *ready) first() (pick, backingqueue.Entry, bool) { return r.readChosen(r.order.next) }
func (r *ready) victim(excessiveBytes int64) (pick, backingqueue.Entry, bool) {
	return r.readChosen(func() (pick, bool) { return r.order.victim(excessiveBytes) })
}

// lowestHead returns the lowest position among the first messages of all lanes, or the highest possible one if no message is ready.
func (r *ready) lowestHead() uint64 {
	lowest := uint64(math.MaxUint64)
	for lane := range r.order.lanes() {
		if at, ok := r.order.head(lane); ok {
			lowest = min(lowest, at.seq)
		}
	}
	return lowest
}

// hasDeliverable reports whether a consumer with room would get a message, now or without any client's action.
func (p *Process) hasDeliverable() bool {
	if p.set.Groups.Key == nil || p.readyCount() == 0 {
		return p.readyCount() > 0
	}
	_, ok := p.order.next()
	return ok || p.order.undecided()
}

// readyCount is the number of ready messages. In a queue with ordered groups, that includes those behind a blocked key.
func (p *Process) readyCount() int { return max(0, p.length()-p.retries.count) }

// length counts the messages that are ready, or wait for a retry. It leaves out the stored messages that are unacknowledged, dead letters,
// or already delivered without acknowledgement (drops).
func (p *Process) length() int {
	return max(0, p.b.Stats().Messages-p.outstanding()-p.letters.count()-p.drops.messages)
}

// purged forgets all ready messages, because a purge removes those up to the position last.
func (r *ready) purged(last uint64) {
	clear(r.redelivered)
	r.unseen = nil
	r.order.purged(last)
}
