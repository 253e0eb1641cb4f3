package mirror

import (
	"fmt"

	"warren/dataplane/queue"
	"warren/dataplane/storage/backingqueue"
	"warren/metadata/state"
)

// This file makes a purge also apply to messages that the master has lost and that only absent copies hold, so that they do not come back
// afterwards (recovery.md, Messages that return).

// PurgeLost implements queue.Backing. The master and its mirrors stop asking for lost messages, and count them as removed.
func (b backing) PurgeLost() (queue.Op, error) {
	r := b.r
	if r.role != Master {
		return 0, fmt.Errorf("purge queue %q, epoch %d: %w", r.cfg.Name, r.assignment.Epoch, ErrNotActing)
	}
	r.term.lossUnsent = r.term.lossUnsent || r.hasUnannouncedRecoveries()
	if err := r.broadcastLoss(); err != nil { // the mirrors must know which lost messages were recovered, since the purge removes those too
		return 0, err
	}
	// wanted has the positions of the lost messages that the master still asks for. regain takes positions off that list, and returns false
	// if there were none.
	wanted := r.meta.lost.wanted
	if !r.meta.lost.regain(wanted) {
		return 0, nil
	}
	if err := r.saveMeta(); err != nil {
		return 0, err
	}
	// The removal is one operation, which is broadcast in as many parts as its ranges need.
	r.term.ops++
	for len(wanted) > 0 {
		part := r.limits.rangesInMessage(wanted)
		wanted = wanted[len(part):]
		if err := r.removed(r.term.ops, part, queue.ReasonPurged, positionsIn(part), r.cfg.Durable); err != nil {
			return 0, err
		}
	}
	return r.term.ops, nil
}

// DescribePurge describes a purge that this master has just carried out, for the queue's record in the metadata.
func (r *Replica) DescribePurge() state.Purge {
	purge := state.Purge{Epoch: r.term.Epoch, Next: r.next}
	// The purge has spared whatever is still here, such as the messages that consumers hold. coarse merges the ranges beyond the record's
	// limit, and spans divides each range by the epochs that assigned its positions.
	for _, held := range mergeRuns(r.allHeld(), state.MaxSpans) {
		purge.Spared = append(purge.Spared, r.spans(held.First, held.Last+1)...)
	}
	return purge
}

// applyMissedPurge is called when an incomplete copy becomes master. It drops the messages that were purged in its absence, and stops
// counting purged messages as lacking or lost.
func (r *Replica) applyMissedPurge() error {
	var purged []backingqueue.Range
	// Epochs may reuse positions, so the purge is compared with this copy's positions epoch by epoch.
	for _, own := range r.spans(1, r.next) {
		for _, s := range r.assignment.Purge.Removed(own.Epoch) {
			purged = append(purged, span(max(s.First, own.First), min(s.Last, own.Last)+1)...)
		}
	}
	if len(purged) == 0 {
		return nil
	}
	r.lacking.remove(purged...)
	r.meta.lost.regain(purged)
	_, _, err := r.drop(purged)
	return err
}
