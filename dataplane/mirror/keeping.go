package mirror

import (
	"warren/dataplane/storage/backingqueue"
	"warren/metadata/base/clock"
)

// This file has a copy keep the messages that its queue removes (docs/design/removed-messages.md). The master decides which removals are
// kept, and sends their cause and time along, so that all copies take the same notes. A copy keeps nothing that it drops for reasons of
// its own, such as a synchronisation.

// kept is the cause and the time of a removal whose messages are kept. The zero value stands for any other removal.
type kept struct {
	cause backingqueue.Cause
	at    clock.Even
}

// decideKeeping returns how the master keeps the messages that it removes now for a cause.
func (r *Replica) decideKeeping(cause backingqueue.Cause) kept {
	if !r.assignment.Keep.Causes().Has(cause) || r.cfg.Calendar == nil {
		return kept{}
	}
	return kept{cause, r.cfg.Calendar.Now()}
}

// PurgedAt returns the time of the last purge or deletion of selected messages that this copy has seen since it was opened, or 0. A mirror
// learns the time only if the queue keeps its removed messages.
func (r *Replica) PurgedAt() clock.Even { return r.purgedAt }

// datePurge raises PurgedAt if the removal is a purge or a deletion of selected messages.
func (r *Replica) datePurge(cause backingqueue.Cause, k kept) {
	if !backingqueue.ByOperator.Has(cause) || r.cfg.Calendar == nil {
		return
	}
	if k.cause == 0 {
		k.at = r.cfg.Calendar.Now()
	}
	r.purgedAt = max(r.purgedAt, k.at)
}

// removeFromStore removes the messages in the ranges from the store.
func (r *Replica) removeFromStore(rs []backingqueue.Range, k kept) (backingqueue.LSN, error) {
	if k.cause == 0 {
		return r.q.Remove(rs)
	}
	return r.q.RemoveAndKeep(rs, backingqueue.Removal{VHost: r.cfg.VHost, Name: r.cfg.Name, Cause: k.cause, At: k.at, EpochOf: r.meta.epochOf})
}

// reportKeeping tells the store which of the queue's removals this copy sees from now on.
func (r *Replica) reportKeeping() {
	a := &r.assignment
	if a.Status != Running || r.cfg.Calendar == nil {
		return
	}
	k := backingqueue.Keeping{At: r.cfg.Calendar.Now(), FromStart: r.next <= wholeHistory && a.LastLossEpoch == 0}
	leads := a.Master == r.self
	if leads || r.IsComplete() {
		k.Keep, k.Resumed = a.Keep, leads && a.LastLossEpoch != a.Epoch
	}
	r.q.NoteKeeping(k)
}
