package queue

import (
	"iter"

	"github.com/RoaringBitmap/roaring/v2/roaring64"
)

// overflow holds the messages that wait to be dead-lettered beyond Limits.PendingLetters. They have no pendingLetter record. The master
// keeps only their positions, so that it can withhold any number of them from consumers. The reason why each has died is stored with the
// message (see DeathMark), or else is expiry. As other dead letters are finished, these messages get records, the lowest position first.
type overflow struct {
	positions *roaring64.Bitmap // nil while there are none
	count     int
	bytes     int64 // of their bodies
}

func (o *overflow) has(seq uint64) bool { return o.count > 0 && o.positions.Contains(seq) }

// hasRecordRoom reports whether another letter may get a record.
func (l *letters) hasRecordRoom() bool {
	return !l.opt.checkReached("PendingLetters", len(l.pending) >= l.opt.PendingLetters)
}

// addOverflow notes the position and the body size of a dead message for which there is no room for a record.
func (l *letters) addOverflow(seq uint64, size int64) {
	l.cancelRetry(seq)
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

// all yields, in any order, every message that waits to be dead-lettered or that an operator is moving. The records for messages in the
// overflow are temporary, and are valid only until the next one is yielded.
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
