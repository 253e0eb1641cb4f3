package queue

import (
	"warren/dataplane/storage/backingqueue"
)

// A priority queue keeps the positions of its ready messages by level, one for each priority. A level has a line, which holds ranges of
// positions in the order of arrival, and a heap (returned) of the messages that were requeued. After a promotion, the master sorts all
// stored messages into the levels again before it delivers anything. The Backing knows their priorities without reading them.

// levelOf returns the level of a priority. Priorities above the queue's maximum count as the maximum.
func (r *ready) levelOf(priority uint8) int { return min(int(priority), len(r.levels)-1) }

// levelAt returns the level of a stored message. It reads the message only if the Backing does not know the priority. ok is false if
// the message is gone, or if the read has failed and ended the term.
func (r *ready) levelAt(seq uint64) (l int, ok bool) {
	if priority, known := r.b.Priority(seq); known {
		return r.levelOf(priority), true
	}
	e, ok := r.read(seq)
	return r.levelOf(e.Message.Priority), ok
}

// scan sorts some more stored messages into their levels at the beginning of a term, and reports whether any are left.
func (r *ready) scan() (more bool) {
	if r.levels == nil || r.scanned {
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

// published adds a new message to its level. Other queues need no record, and until the scan has ended, the scan finds
// the message.
func (r *ready) published(seq uint64, priority uint8) {
	if r.levels != nil && r.scanned {
		r.add(r.levelOf(priority), seq)
		r.cursor = seq + 1
	}
}

// add appends a position to the list of level l, and extends the last range where it can.
func (r *ready) add(l int, seq uint64) {
	line := &r.levels[l].line
	if k := line.Len(); k > 0 && line.At(k-1).Last+1 == seq {
		line.At(k - 1).Last = seq
		return
	}
	line.Push(backingqueue.Range{First: seq, Last: seq})
}

// requeueInLevel makes a message of a priority queue ready again, in its old position.
func (r *ready) requeueInLevel(seq uint64) {
	if !r.scanned && seq >= r.cursor {
		r.redelivered[seq] = struct{}{} // scan finds it
		return
	}
	if l, ok := r.levelAt(seq); ok {
		r.redelivered[seq] = struct{}{}
		bySeq.Push(&r.levels[l].returned, seq)
	}
}

// regainLevels makes lost messages ready that have come back to a priority queue. It skips those that the scan has yet to reach.
func (r *ready) regainLevels(rs []backingqueue.Range) {
	for _, g := range rs {
		for seq := g.First; seq <= g.Last && (r.scanned || seq < r.cursor); seq++ {
			if l, ok := r.levelAt(seq); ok {
				bySeq.Push(&r.levels[l].returned, seq)
			}
		}
	}
}

// headOfLevel returns the position of the next message to deliver at level l: the lower of the first requeued message and the first message
// in the level's line. again says that the message was requeued. Positions whose messages are gone or not ready are dropped on the way.
func (r *ready) headOfLevel(l int) (seq uint64, again, ok bool) {
	v := &r.levels[l]
	for len(v.returned) > 0 {
		seq = v.returned[0]
		if at, held := r.b.Next(seq); held && at == seq && !r.takers.taken(seq) {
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
	if ok && len(r.redelivered) > 0 {
		_, again = r.redelivered[seq]
	}
	return seq, again, ok
}

// dropFirst removes the first position from the line of level l.
func (r *ready) dropFirst(l int) {
	line := &r.levels[l].line
	if first := line.At(0); first.First < first.Last {
		first.First++
	} else {
		line.Pop()
	}
}

// popHeadOfLevel removes the position that headOfLevel has just returned. seq may be first among the requeued messages, first in the line,
// or both.
func (r *ready) popHeadOfLevel(l int, seq uint64) {
	v := &r.levels[l]
	for len(v.returned) > 0 && v.returned[0] == seq { // a late message is listed when it arrives, and again when it is requeued
		bySeq.Pop(&v.returned)
	}
	if v.line.Len() > 0 && v.line.At(0).First == seq {
		r.dropFirst(l)
	}
	if len(r.redelivered) > 0 {
		delete(r.redelivered, seq)
	}
}
