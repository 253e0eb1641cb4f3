package queue

import (
	"cmp"
	"math"
	"slices"

	"warren/dataplane/base/deque"
	"warren/dataplane/base/minheap"
	"warren/dataplane/storage/backingqueue"
)

// ready keeps the order in which messages are delivered. The ready messages are those that were given back, and all
// that the Backing holds from cursor on, except those that are taken: outstanding, dead or waiting for a retry. So a
// backlog that was never delivered costs no memory here. A priority queue knows each ready message by its level instead
// (priority.go).
type ready struct {
	*term
	takers interface{ taken(seq uint64) bool } // says whether a stored message is taken; see Process.taken

	cursor   uint64
	returned []uint64 // a heap of requeued positions below cursor; may name messages that are gone
	// behind are messages below cursor that were given back to the tail, in that order; it may name messages that are
	// gone.
	behind deque.Deque[requeued]
	// redelivered are messages at or above cursor that were delivered before and given back.
	redelivered map[uint64]struct{}
	// unseen are messages that an operator's move has put back, and that have never been delivered.
	unseen  map[uint64]struct{}
	levels  []level // of a priority queue, the lowest first
	scanned bool    // all ready messages have been sorted into levels
	closed  bool    // nothing is ever ready: the kind of the queue delivers nothing
	small   bool    // the last message that was read for a consumer was small
	bias    consumerBias
}

// requeued is a message that was given back to the tail. It is delivered after all positions below before.
type requeued struct{ seq, before uint64 }

// level holds the ready messages of one priority: line has them in the order of their arrival, and returned has those
// that were given back to their old positions. Both may name messages that are gone.
type level struct {
	line     deque.Deque[backingqueue.Range]
	returned []uint64 // a heap
}

// bySeq orders a heap of positions, with the lowest on top.
var bySeq = minheap.Order[uint64]{Less: cmp.Less[uint64]}

// levelCount is the number of levels. A queue without priorities has one.
func (r *ready) levelCount() int { return max(1, len(r.levels)) }

// giveBack makes a message ready again, in its old position.
func (r *ready) giveBack(seq uint64) {
	switch {
	case r.levels != nil:
		r.requeueInLevel(seq)
	case seq < r.cursor:
		bySeq.Push(&r.returned, seq)
	default:
		r.redelivered[seq] = struct{}{}
	}
}

// regain makes lost messages ready that another copy has given back at their old positions. A whole backlog may come back, so a queue
// without priorities only moves its cursor back. The cursor will then pass requeued messages again, so these are taken out of the heap.
func (r *ready) regain(rs []backingqueue.Range) {
	if r.levels != nil {
		r.regainLevels(rs)
		return
	}
	r.cursor = min(r.cursor, rs[0].First)
	r.returned = slices.DeleteFunc(r.returned, func(seq uint64) bool {
		if seq >= r.cursor {
			r.redelivered[seq] = struct{}{}
		}
		return seq >= r.cursor
	})
	bySeq.Init(r.returned)
}

// requeueAtTail makes a message ready again, behind all that are there now. Only this master knows that order.
func (r *ready) requeueAtTail(seq uint64) {
	switch {
	// The message keeps its old position if the cursor has not passed it, or in a priority queue that is not yet sorted into levels or has
	// a single active consumer.
	case seq >= r.cursor, r.levels != nil && (!r.scanned || r.opt.SingleActive): // recallBehind does not handle priority levels
		r.giveBack(seq)
	case r.levels == nil:
		r.behind.Push(requeued{seq, r.b.Stats().NextSeq})
	default:
		if l, ok := r.levelAt(seq); ok {
			r.redelivered[seq] = struct{}{}
			r.add(l, seq)
		}
	}
}

// recallBehind puts the messages that were given back to the tail into their old positions.
func (r *ready) recallBehind() {
	for behind := &r.behind; behind.Len() > 0; {
		r.giveBack(behind.Pop().seq)
	}
}

// firstTailRequeue returns the first message that was given back to the tail; ok says whether its turn comes before that of
// the position next. It forgets the entries on the way whose messages are gone or not ready.
func (r *ready) firstTailRequeue(next uint64) (seq uint64, ok bool) {
	for behind := &r.behind; behind.Len() > 0; behind.Pop() {
		first := behind.At(0)
		if at, held := r.b.Next(first.seq); held && at == first.seq && !r.takers.taken(at) {
			return at, first.before <= next
		}
	}
	return 0, false
}

// taken reports whether a stored message is not ready, because it is outstanding, dead, lent or waiting for a retry.
func (p *Process) taken(seq uint64) bool {
	_, held := p.unacked[seq]
	return held || p.letters.has(seq) || p.retries.has(seq)
}

// headOf returns the position of the next message to deliver, of level l in a priority queue. again says that the
// message was given back. It reads no message, and moves the cursor past those that are taken.
func (r *ready) headOf(l int) (seq uint64, again, ok bool) {
	if r.closed {
		return 0, false, false
	}
	if r.levels != nil {
		return r.headOfLevel(l)
	}
	for len(r.returned) > 0 { // all of them are below the cursor
		seq := r.returned[0]
		if at, held := r.b.Next(seq); held && at == seq && !r.takers.taken(seq) {
			return seq, true, true
		}
		bySeq.Pop(&r.returned)
	}
	for {
		seq, ok := r.b.Next(r.cursor)
		if !ok {
			seq = math.MaxUint64
		}
		if first, due := r.firstTailRequeue(seq); due {
			return first, true, true
		}
		if !ok {
			return 0, false, false
		}
		if len(r.redelivered) > 0 {
			_, again = r.redelivered[seq]
		}
		if !r.takers.taken(seq) {
			return seq, again, true
		}
		r.cursor = seq + 1
		if again {
			delete(r.redelivered, seq)
		}
	}
}

// popHead removes the position that headOf has just returned from the ready messages.
func (r *ready) popHead(l int, seq uint64) {
	if len(r.unseen) > 0 {
		delete(r.unseen, seq)
	}
	if r.levels != nil {
		r.popHeadOfLevel(l, seq)
		return
	}
	if len(r.returned) > 0 && r.returned[0] == seq {
		bySeq.Pop(&r.returned)
		return
	}
	if r.behind.Len() > 0 && r.behind.At(0).seq == seq {
		r.behind.Pop()
		return
	}
	r.cursor = seq + 1
	if len(r.redelivered) > 0 {
		delete(r.redelivered, seq)
	}
}

// peek reads the next message of a level without taking it. A message that was given back is marked as delivered in the
// result, unless only an operator had it.
func (r *ready) peek(l int) (e backingqueue.Entry, ok bool) {
	for r.active() {
		seq, again, ok := r.headOf(l)
		if !ok {
			return e, false
		}
		e, held, err := r.b.Get(seq)
		if err != nil {
			r.fail("read a message", err)
			return e, false
		}
		if held {
			if again && !e.Delivered {
				_, unseen := r.unseen[seq]
				e.Delivered = !unseen
			}
			return e, true
		}
		r.popHead(l, seq)
	}
	return e, false
}

// first reads the message that is to be delivered next, the head of the highest level that has one, and returns that
// level too.
func (r *ready) first() (l int, e backingqueue.Entry, ok bool) {
	for l = r.levelCount() - 1; l >= 0; l-- {
		if e, ok = r.peek(l); ok {
			return l, e, true
		}
	}
	return 0, e, false
}

// lowestHead returns the lowest position among the next messages of all levels, or the highest possible one if no message is ready.
func (r *ready) lowestHead() uint64 {
	lowest := uint64(math.MaxUint64)
	for l := range r.levelCount() {
		if seq, _, ok := r.headOf(l); ok {
			lowest = min(lowest, seq)
		}
	}
	return lowest
}

// readyCount is the number of messages that can be delivered now.
func (p *Process) readyCount() int { return max(0, p.length()-p.retries.count) }

// length counts the messages that are ready, or wait for a retry. It leaves out the stored messages that are unacknowledged, dead letters,
// or already delivered without acknowledgement (drops).
func (p *Process) length() int {
	return max(0, p.b.Stats().Messages-p.outstanding()-p.letters.count()-p.drops.messages)
}

// purged forgets all ready messages after a purge, which has removed those up to the position last.
func (r *ready) purged(last uint64) {
	r.returned, r.behind = nil, deque.Deque[requeued]{}
	clear(r.redelivered)
	r.unseen = nil
	r.cursor = max(r.cursor, last+1)
	clear(r.levels)
	r.scanned = r.levels != nil
}
