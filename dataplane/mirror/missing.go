package mirror

import (
	"warren/dataplane/queue"
	"warren/dataplane/storage/backingqueue"
)

// This file shows the queue process its missing positions, which are the wanted positions of the account of lost messages
// (docs/design/recovery.md, Messages that return).

// NextMissing implements queue.Backing.
func (b backing) NextMissing(from uint64) (seq uint64, ok bool) {
	return b.r.meta.lost.wanted.next(from)
}

// MissingCount implements queue.Backing. A list that was too long to be kept exactly also covers positions at which no message has stood.
func (b backing) MissingCount() int {
	return int(min(uint64(b.r.meta.lost.wanted.count), b.r.meta.lost.missing()))
}

// removeMissing gives up the missing positions in the ranges as part of the removal op, if a consumer has acknowledged their messages or
// the queue is purged. Those messages were not lost then, and no copy is asked for them any more.
func (r *Replica) removeMissing(op queue.Op, rs []backingqueue.Range, reason queue.Reason, k kept) error {
	if reason != queue.ReasonAcked && reason != queue.ReasonPurged {
		return nil // the retention of a stream, for example, passes over lost messages, which stay lost
	}
	// A purge names ranges and not messages, so the mirrors must first learn which of the messages that they count as lost have returned.
	if reason == queue.ReasonPurged && r.hasUnannouncedRecoveries() {
		r.term.lossUnsent = true
		if err := r.broadcastLoss(); err != nil {
			return err
		}
	}
	missing := r.meta.lost.wanted.intersect(rs)
	if !r.meta.lost.regain(missing) {
		return nil
	}
	if k.cause == backingqueue.Purged {
		r.notePurgedMissing(missing, k.at)
	}
	if err := r.saveMeta(); err != nil {
		return err
	}
	for len(missing) > 0 {
		part := r.limits.rangesInMessage(missing)
		missing = missing[len(part):]
		if err := r.removed(op, part, reason, k, positionsIn(part), r.cfg.Durable); err != nil {
			return err
		}
	}
	return nil
}
