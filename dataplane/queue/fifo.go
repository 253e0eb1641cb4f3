package queue

import (
	"iter"
	"math"
	"slices"

	"warren/dataplane/base/deque"
	"warren/dataplane/storage/backingqueue"
)

// fifo is the order of the positions. The ready messages are those that were given back, and all that the Backing holds from cursor on,
// except those that are taken. So a backlog that was never delivered costs no memory here.
type fifo struct {
	defaultOrder
	cursor   uint64
	returned []uint64              // a heap of requeued positions below cursor
	behind   deque.Deque[requeued] // the messages below cursor that were given back to the tail, in that order
}

// requeued is a message that was given back. It is delivered after all positions below before.
type requeued struct{ seq, before uint64 }

func (f *fifo) victim(int64) (pick, bool) { return f.next() }
func (f *fifo) head(int) (pick, bool)     { return f.next() }
func (f *fifo) reorders() bool            { return f.behind.Len() > 0 }

func (f *fifo) giveBack(seq uint64) {
	if seq < f.cursor {
		bySeq.Push(&f.returned, seq)
	} else {
		f.redelivered[seq] = struct{}{}
	}
}

// regain only moves the cursor back, since a whole backlog may return. The cursor will then pass requeued messages again, so these are
// taken out of the heap.
func (f *fifo) regain(rs []backingqueue.Range) {
	f.cursor = min(f.cursor, rs[0].First)
	f.returned = slices.DeleteFunc(f.returned, func(seq uint64) bool {
		if seq >= f.cursor {
			f.redelivered[seq] = struct{}{}
		}
		return seq >= f.cursor
	})
	bySeq.Init(f.returned)
}

func (f *fifo) requeueAtTail(seq uint64) {
	if seq < f.cursor {
		f.behind.Push(requeued{seq, f.b.Stats().NextSeq})
	} else { // the message keeps its old position, since the cursor has yet to pass it
		f.giveBack(seq)
	}
}

func (f *fifo) recallBehind() {
	for f.behind.Len() > 0 {
		f.giveBack(f.behind.Pop().seq)
	}
}

// firstTailRequeue returns the first message that was given back to the tail; ok says whether its turn comes before that of
// the position next. It forgets the entries on the way whose messages are gone or not ready.
func (f *fifo) firstTailRequeue(next uint64) (seq uint64, ok bool) {
	for ; f.behind.Len() > 0; f.behind.Pop() {
		if first := f.behind.At(0); f.isReady(first.seq) {
			return first.seq, first.before <= next
		}
	}
	return 0, false
}

// next moves the cursor past the messages that are taken.
func (f *fifo) next() (pick, bool) {
	for len(f.returned) > 0 { // all of them are below the cursor
		if seq := f.returned[0]; f.isReady(seq) {
			return pick{seq: seq, again: true}, true
		}
		bySeq.Pop(&f.returned)
	}
	for {
		seq, ok := f.b.Next(f.cursor)
		if !ok {
			seq = math.MaxUint64
		}
		if first, due := f.firstTailRequeue(seq); due {
			return pick{seq: first, again: true}, true
		}
		if !ok {
			return pick{}, false
		}
		if !f.takers.taken(seq) {
			return pick{seq: seq, again: f.isRedelivered(seq)}, true
		}
		f.cursor = seq + 1
		f.forgetRedelivered(seq)
	}
}

func (f *fifo) take(at pick, _ bool) {
	switch {
	case len(f.returned) > 0 && f.returned[0] == at.seq:
		bySeq.Pop(&f.returned)
	case f.behind.Len() > 0 && f.behind.At(0).seq == at.seq:
		f.behind.Pop()
	default:
		f.cursor = at.seq + 1
		f.forgetRedelivered(at.seq)
	}
}

func (f *fifo) purged(last uint64) {
	f.returned, f.behind = nil, deque.Deque[requeued]{}
	f.cursor = max(f.cursor, last+1)
}

func (f *fifo) inTurn() iter.Seq[uint64] {
	return func(yield func(uint64) bool) {
		back := inOldPositions(f.returned)
		for i := range f.behind.Len() {
			back = append(back, *f.behind.At(i))
		}
		f.merge(back, slices.Values([]backingqueue.Range{{First: f.cursor, Last: math.MaxUint64}}), yield)
	}
}

// inOldPositions returns the messages of a heap of requeued positions in the order of their delivery.
func inOldPositions(heap []uint64) (back []requeued) {
	for _, seq := range slices.Compact(slices.Sorted(slices.Values(heap))) {
		back = append(back, requeued{seq, seq})
	}
	return back
}

// merge yields the stored messages of a line of ranges, with the requeued messages in between. It reports whether yield wants more.
func (r *ready) merge(back []requeued, line iter.Seq[backingqueue.Range], yield func(uint64) bool) bool {
	upTo := func(seq uint64) bool {
		for ; len(back) > 0 && back[0].before <= seq; back = back[1:] {
			if !yield(back[0].seq) {
				return false
			}
		}
		return true
	}
	for of := range line {
		for seq, ok := r.b.Next(of.First); ok && seq <= of.Last; seq, ok = r.b.Next(seq + 1) {
			if !upTo(seq) || !yield(seq) {
				return false
			}
		}
	}
	return upTo(math.MaxUint64)
}
