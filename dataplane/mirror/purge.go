package mirror

import (
	"warren/dataplane/storage/backingqueue"
	"warren/metadata/state"
)

// This file makes a purge also apply to the copies that are away, so that they bring no purged message back (recovery.md, Messages that
// return).

// DescribePurge describes a purge that this master has just carried out, for the queue's record in the metadata.
func (r *Replica) DescribePurge() state.Purge {
	purge := state.Purge{Epoch: r.term.Epoch, Next: r.next}
	// The purge has spared whatever is still here or missing, such as the messages that consumers hold. mergeRuns merges the ranges beyond
	// the record's limit, and spans divides each range by the epochs that assigned its positions.
	for _, held := range mergeRuns(backingqueue.Union(r.allHeld(), r.meta.lost.wanted.ranges()), state.MaxSpans) {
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
