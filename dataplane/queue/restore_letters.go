package queue

import (
	"slices"

	"warren/dataplane/queue/protocol"
	"warren/dataplane/storage/backingqueue"
)

// A restore from a backup can make the queue hold back the dead letters of the restored messages until their target queues are restored.
// Otherwise a message that expires during the restore could go to a queue or through a binding that does not exist yet, and be lost. That
// includes delayed messages that are due. The messages expire or are dropped as usual, so they reach no consumer and block no other
// message. The hold is stored as an entry in the table of origins, and so survives every crash (backup.md, Messages that move on).

// rejectedByConsumer reports whether a consumer has rejected the message under this master. Such a letter is never held back, because the
// consumer's node has to keep the rejection, and all its later acknowledgements, until the letter has left.
func (d *pendingLetter) rejectedByConsumer() bool { return d.rejection.node != nil }

// reviewHeld puts the letters that restores have held back in front of the unsent ones, so that send decides about them
// again.
func (l *letters) reviewHeld() {
	if len(l.held) == 0 {
		return
	}
	for l.unsent.Len() > 0 {
		l.held = append(l.held, l.unsent.Pop())
	}
	for _, seq := range l.held {
		l.unsent.Push(seq)
	}
	l.held, l.behindBarrier = nil, 0 // the order has changed, so no letter counts as older than the last barrier
}

// purgeHeld removes the messages whose dead letters are held back by the restores that chosen accepts, and returns
// their number.
func (l *letters) purgeHeld(chosen func(*openRestore) bool) (count int) {
	if len(l.restores.open) == 0 {
		return 0
	}
	var held []uint64
	for seq, d := range l.all() {
		if r := l.restores.of(seq); r != nil && r.holds && chosen(r) && !d.sent && !d.rejectedByConsumer() {
			held = append(held, seq)
		}
	}
	slices.Sort(held)
	var rs []backingqueue.Range
	for _, seq := range held {
		l.dropOverflow(seq)
		rs = addRange(rs, seq)
	}
	l.remove(rs, ReasonPurged)
	for _, seq := range held {
		if d := l.pending[seq]; d != nil { // the removal may have ended the term
			l.forget(seq, d)
		}
	}
	return len(held)
}

// countRestored adds finished letters of restored messages to their restore's count of those that reached a queue, or
// of those that reached none, and stores the changed counts. It is called before the messages are removed.
func (l *letters) countRestored(positions []protocol.Position) {
	before := slices.Clone(l.restores.open)
	for _, at := range positions {
		d, r := l.pending[at.Seq], l.restores.of(at.Seq)
		switch {
		case r == nil || d == nil || !d.sent || (d.reason == ReasonRejected && d.rejectedByConsumer()): // a consumer's rejection counts as consumed
		case d.lost: // no queue has accepted the letter
			r.unrouted++
		default:
			r.passedOn++
		}
	}
	for i, was := range before {
		if !l.active() {
			return
		}
		r := l.restores.open[i]
		if r.passedOn > was.passedOn {
			l.restores.storeCount(r.id, protocol.PassedOnMark, r.passedOn)
		}
		if r.unrouted > was.unrouted {
			l.restores.storeCount(r.id, protocol.UnroutedMark, r.unrouted)
		}
	}
}
