package queue

import (
	"iter"

	"github.com/RoaringBitmap/roaring/v2/roaring64"
)

// overflow are the messages that wait for their letters beyond Limits.PendingLetters. The master keeps only their positions, so that any
// number of them stays out of the consumers' way. The reason of each is its death mark, or else its expiry. They get records, the
// lowest position first, as other letters leave.
type overflow struct {
	positions *roaring64.Bitmap // nil while there are none
	count     int
	bytes     int64 // of their bodies
}

func (o *overflow) has(seq uint64) bool { return o.count > 0 && o.positions.Contains(seq) }

// hasRecordRoom reports whether another letter may get a record.
func (l *letters) hasRecordRoom() bool {
	return !l.opt.hit("PendingLetters", len(l.pending) >= l.opt.PendingLetters)
}

// addOverflow notes the position and the body size of a dead message for which there is no room for a record.
func (l *letters) addOverflow(seq uint64, size int64) {
	l.endWait(seq)
	o := &l.overflow
	if o.positions == nil {
		o.positions = roaring64.New()
	}
	o.positions.Add(seq)
	o.count, o.bytes = o.count+1, o.bytes+size
}

// dropOverflow takes a message out of the overflow, if it is there. The Backing must still have the message.
func (l *letters) dropOverflow(seq uint64) {
	o := &l.overflow
	if !o.has(seq) {
		return
	}
	o.positions.Remove(seq)
	o.count, o.bytes = o.count-1, o.bytes-l.b.BodySize(seq)
	if o.count == 0 {
		*o = overflow{}
	}
}

// refill gives records to letters of the overflow, as far as there is room.
func (l *letters) refill() {
	for l.overflow.count > 0 && l.hasRecordRoom() {
		seq := l.overflow.positions.Minimum()
		l.dropOverflow(seq)
		l.enqueue(seq, &pendingLetter{reason: l.reasonOf(seq), size: l.b.BodySize(seq)})
	}
}

// all yields every letter and loan by its position, in any order. The records for letters of the overflow are
// temporary, and are valid only until the next one is yielded.
func (l *letters) all() iter.Seq2[uint64, *pendingLetter] {
	return func(yield func(uint64, *pendingLetter) bool) {
		for seq, d := range l.pending {
			if !yield(seq, d) {
				return
			}
		}
		if l.overflow.count == 0 {
			return
		}
		var passing pendingLetter
		for seq := range roaring64.Values(l.overflow.positions) {
			passing = pendingLetter{reason: l.reasonOf(seq)}
			if !yield(seq, &passing) {
				return
			}
		}
	}
}
