package queue

import "slices"

// This file stores why a message has died, so that its dead letter survives a failover. Unless the message has expired, only the master
// knows the reason. A rejection is also known to the rejecting node, which keeps it, with all later acknowledgements, until it is stable
// (on the disks of all copies). That is enough for a dead letter that is sent on at once. Any other dead message gets a death mark: the
// reason is stored on all copies in place of the delivery count. The next master then sends the letter instead of delivering the message,
// and the node may forget its rejection (mirroring.md, Dead letters).

// DeathMark plus a Reason is stored in place of the delivery count of a message that waits to be dead-lettered.
const DeathMark = 1 << 30

// mark gives a message its death mark, which is stable with the next removal, and reports whether it did. An expired
// message needs none, since every master can see its expiry.
func (l *letters) mark(seq uint64, reason Reason) bool {
	if reason == ReasonExpired || l.b.Returns(seq) > DeathMark || !l.active() {
		return false
	}
	l.b.SetReturns(seq, DeathMark+int(reason))
	return true
}

// markPending marks pending letters, and lets their rejections become stable with the marks.
func (l *letters) markPending(seqs []uint64) {
	var all []*pendingLetter
	anyMarked := false
	for _, seq := range seqs {
		d := l.pending[seq]
		all = append(all, d)
		if l.mark(seq, d.reason) {
			anyMarked = true
		}
	}
	if anyMarked {
		l.remove(barrierRanges(), ReasonDropped)
	}
	for _, d := range all {
		if l.active() {
			d.rejection.unblock()
		}
	}
}

// markWhere is markPending for all letters that chosen accepts.
func (l *letters) markWhere(chosen func(*pendingLetter) bool) {
	var seqs []uint64
	for seq, d := range l.pending {
		if chosen(d) {
			seqs = append(seqs, seq)
		}
	}
	slices.Sort(seqs)
	l.markPending(seqs)
}

// holdRejection keeps the rejection of a pending letter, if there is one, from becoming stable, so that its node would repeat it to a new
// master. If the node is throttled, its consumers get nothing until its Acks are stable. The message then gets a death mark instead, and
// holdRejection reports that.
func (l *letters) holdRejection(seq uint64, d *pendingLetter) (marked bool) {
	if d.rejection.current() && d.rejection.node.throttled {
		d.rejection.ack = 0
		return l.mark(seq, d.reason)
	}
	d.rejection.block()
	return false
}

// reasonOf returns why a message without a pendingLetter record has died: the reason in its death mark, or else expiry.
func (l *letters) reasonOf(seq uint64) Reason {
	if count := l.b.Returns(seq); count > DeathMark {
		return Reason(count - DeathMark)
	}
	return ReasonExpired
}

// loadMarked creates pending dead letters for the messages that earlier masters have marked as dead.
func (l *letters) loadMarked() {
	for _, seq := range slices.Sorted(l.b.DeathMarks()) {
		if at, held := l.b.Next(seq); held && at == seq {
			l.add(seq, pendingLetter{reason: l.reasonOf(seq), size: l.b.BodySize(seq)})
		}
	}
}
