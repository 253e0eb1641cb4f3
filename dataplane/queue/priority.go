package queue

import (
	"iter"

	"warren/dataplane/base/deque"
	"warren/dataplane/message"
	"warren/dataplane/storage/backingqueue"
)

// priorities is the order of a priority queue. It keeps the positions of the ready messages by level, one for each priority, and each level
// is a lane. After a promotion, the master sorts all stored messages into the levels again before it delivers anything. The Backing knows
// their priorities without reading them.
type priorities struct {
	defaultOrder
	levels  []level // the lowest first
	cursor  uint64  // the messages below this position have been sorted into levels
	scanned bool    // all ready messages have been sorted into levels
}

// level holds the ready messages of one priority: line has ranges of their positions in the order of arrival, and returned has those
// that were given back to their old positions.
type level struct {
	line     deque.Deque[backingqueue.Range]
	returned []uint64 // a heap
}

func (r *priorities) lanes() int                { return len(r.levels) }
func (*priorities) reorders() bool              { return true }
func (r *priorities) victim(int64) (pick, bool) { return r.next() }

// next returns the head of the highest level that has one.
func (r *priorities) next() (pick, bool) {
	for l := len(r.levels) - 1; l >= 0; l-- {
		if at, ok := r.head(l); ok {
			return at, true
		}
	}
	return pick{}, false
}

// requeueAtTail leaves the message in its old position until the levels are complete. It also does so in a queue with a single active
// consumer, since recallBehind could not find the message again.
func (r *priorities) requeueAtTail(seq uint64) {
	if seq >= r.cursor || !r.scanned || r.opt.SingleActive {
		r.giveBack(seq)
	} else if l, ok := r.levelAt(seq); ok {
		r.redelivered[seq] = struct{}{}
		r.add(l, seq)
	}
}

func (r *priorities) purged(last uint64) {
	clear(r.levels)
	r.cursor, r.scanned = max(r.cursor, last+1), true
}

func (r *priorities) inTurn() iter.Seq[uint64] {
	if !r.scanned {
		return nil
	}
	return func(yield func(uint64) bool) {
		for l, more := len(r.levels)-1, true; l >= 0 && more; l-- {
			more = r.merge(inOldPositions(r.levels[l].returned), r.levels[l].ranges, yield)
		}
	}
}

// ranges yields the ranges of the level's line.
func (v *level) ranges(yield func(backingqueue.Range) bool) {
	for i := range v.line.Len() {
		if !yield(*v.line.At(i)) {
			return
		}
	}
}

// levelOf returns the level of a priority. Priorities above the queue's maximum count as the maximum.
func (r *priorities) levelOf(priority uint8) int { return min(int(priority), len(r.levels)-1) }

// levelAt returns the level of a stored message. It reads the message only if the Backing does not know the priority. ok is false if
// the message is gone, or if the read has failed and ended the term.
func (r *priorities) levelAt(seq uint64) (l int, ok bool) {
	if priority, known := r.b.Priority(seq); known {
		return r.levelOf(priority), true
	}
	e, ok := r.read(seq)
	return r.levelOf(e.Message.Priority), ok
}

// load sorts some more stored messages into their levels at the beginning of a term, and reports whether any are left.
func (r *priorities) load() (more bool) {
	if r.scanned {
		return false
	}
	// One call looks at FlushReads messages at most. checkReached returns its condition, and reports that the limit was reached.
	for reads := 0; !r.opt.checkReached("FlushReads", reads == r.opt.FlushReads); reads++ {
		seq, ok := r.b.Next(r.cursor)
		if !ok {
			r.scanned = true
			return false
		}
		r.cursor = seq + 1
		if r.takers.taken(seq) { // outstanding, dead, or waiting for a retry
			continue
		}
		if l, ok := r.levelAt(seq); ok {
			r.add(l, seq)
		} else if !r.active() {
			return false
		}
	}
	return true
}

// stored adds a new message to its level. Until the scan has ended, the scan finds the message.
func (r *priorities) stored(seq uint64, m *message.Message) {
	if r.scanned {
		r.add(r.levelOf(m.Priority), seq)
		r.cursor = seq + 1
	}
}

// add appends a position to the list of level l, and extends the last range where it can.
func (r *priorities) add(l int, seq uint64) {
	line := &r.levels[l].line
	if k := line.Len(); k > 0 && line.At(k-1).Last+1 == seq {
		line.At(k - 1).Last = seq
		return
	}
	line.Push(backingqueue.Range{First: seq, Last: seq})
}

func (r *priorities) giveBack(seq uint64) {
	if !r.scanned && seq >= r.cursor {
		r.redelivered[seq] = struct{}{} // load finds it
		return
	}
	if l, ok := r.levelAt(seq); ok {
		r.redelivered[seq] = struct{}{}
		bySeq.Push(&r.levels[l].returned, seq)
	}
}

// regain skips the messages that the scan has yet to reach.
func (r *priorities) regain(rs []backingqueue.Range) {
	for _, g := range rs {
		for seq := g.First; seq <= g.Last && (r.scanned || seq < r.cursor); seq++ {
			if l, ok := r.levelAt(seq); ok {
				bySeq.Push(&r.levels[l].returned, seq)
			}
		}
	}
}

// head returns the lower of the first requeued message and the first message in the level's line.
func (r *priorities) head(l int) (_ pick, ok bool) {
	var seq uint64
	v := &r.levels[l]
	for len(v.returned) > 0 {
		seq = v.returned[0]
		if r.isReady(seq) {
			ok = true
			break
		}
		bySeq.Pop(&v.returned)
	}
	for v.line.Len() > 0 {
		first := v.line.At(0)
		at, held := r.b.Next(first.First)
		if !held || at > first.Last {
			v.line.Pop()
			continue
		}
		first.First = at
		if r.takers.taken(at) {
			r.dropFirst(l)
			continue
		}
		if !ok || at < seq {
			seq, ok = at, true
		}
		break
	}
	return pick{seq: seq, lane: l, again: ok && r.isRedelivered(seq)}, ok
}

// dropFirst removes the first position from the line of level l.
func (r *priorities) dropFirst(l int) {
	line := &r.levels[l].line
	if first := line.At(0); first.First < first.Last {
		first.First++
	} else {
		line.Pop()
	}
}

// take finds the message first among the requeued messages, first in the line, or both.
func (r *priorities) take(at pick, _ bool) {
	l, seq := at.lane, at.seq
	v := &r.levels[l]
	for len(v.returned) > 0 && v.returned[0] == seq { // a late message is listed when it arrives, and again when it is requeued
		bySeq.Pop(&v.returned)
	}
	if v.line.Len() > 0 && v.line.At(0).First == seq {
		r.dropFirst(l)
	}
	r.forgetRedelivered(seq)
}
