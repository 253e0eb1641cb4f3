package mirror

import (
	"cmp"
	"slices"

	"warren/dataplane/storage/backingqueue"
	"warren/metadata/base/clock"
	"warren/metadata/state"
)

// This file makes a purge also apply to the copies that are away, so that they bring no purged message back (recovery.md, Messages that
// return).

// DescribePurge describes a purge that this master has just carried out, for the queue's record in the metadata.
func (r *Replica) DescribePurge() state.Purge {
	purge := r.purgedMissing()
	purge.Epoch, purge.Next = r.term.Epoch, r.next
	// The purge has spared whatever is still here or missing, such as the messages that consumers hold. mergeRuns merges the ranges beyond
	// the record's limit, and spans divides each range by the epochs that assigned its positions.
	for _, held := range mergeRuns(backingqueue.Union(r.allHeld(), r.meta.lost.wanted.ranges()), state.MaxSpans) {
		purge.Spared = append(purge.Spared, r.spans(held.First, held.Last+1)...)
	}
	return purge
}

// purgedMissing returns a Purge that has only the messages which were purged while they were missing.
func (r *Replica) purgedMissing() state.Purge {
	if p := cmp.Or(r.term.purgedMissing, r.assignment.Purge); p != nil {
		return state.Purge{Missing: p.Missing, MissingAt: p.MissingAt}
	}
	return state.Purge{}
}

// notePurgedMissing remembers for DescribePurge that this master has just purged missing positions.
func (r *Replica) notePurgedMissing(missing []backingqueue.Range, at clock.Even) {
	spans := slices.Clone(r.purgedMissing().Missing)
	for _, g := range mergeRuns(missing, state.MaxSpans/2) {
		spans = append(spans, r.spans(g.First, g.Last+1)...)
	}
	r.term.purgedMissing = &state.Purge{Missing: spans[max(0, len(spans)-state.MaxSpans):], MissingAt: at}
}

// dropRemoved drops messages that the queue has removed in this copy's absence. The queue has never had the bodies of those that it purged
// while they were missing, so only this copy can keep them for a replay.
func (r *Replica) dropRemoved(rs []backingqueue.Range) error {
	if p := r.assignment.Purge; p != nil && len(p.Missing) > 0 {
		purged := intersect(backingqueue.Union(rs), backingqueue.Union(r.ownPositions(func(epoch uint64) []state.Span {
			return slices.DeleteFunc(slices.Clone(p.Missing), func(s state.Span) bool { return s.Epoch != epoch })
		})))
		if _, _, err := r.dropAndKeep(purged, kept{backingqueue.Purged, p.MissingAt}); err != nil {
			return err
		}
	}
	_, _, err := r.drop(rs)
	return err
}

// ownPositions returns the positions of this copy that lie in the spans of their epoch. Other copies may have had other messages at the
// same positions.
func (r *Replica) ownPositions(spansOf func(epoch uint64) []state.Span) (positions []backingqueue.Range) {
	for _, own := range r.spans(1, r.next) {
		for _, s := range spansOf(own.Epoch) {
			positions = append(positions, span(max(s.First, own.First), min(s.Last, own.Last)+1)...)
		}
	}
	return positions
}

// applyMissedPurge is called when an incomplete copy becomes master. It drops the messages that were purged in its absence, and stops
// counting purged messages as lacking or lost.
func (r *Replica) applyMissedPurge() error {
	purged := r.ownPositions(r.assignment.Purge.Removed)
	if len(purged) == 0 {
		return nil
	}
	r.lacking.remove(purged...)
	r.meta.lost.regain(purged)
	return r.dropRemoved(purged)
}
