package mirror

import (
	"maps"
	"math"
	"slices"

	"warren/dataplane/storage/backingqueue"
	"warren/metadata/base/clock"
)

// This file has the methods by which a backup reads a copy. All but IsComplete also work on a Replica that was made by New and never
// assigned.

// IsComplete reports whether this copy holds the whole queue and receives all that is added to it.
func (r *Replica) IsComplete() bool {
	switch r.role {
	case Master, Ending: // Ending: a master during a planned move
		return len(r.q.Lost()) == 0 // Lost lists the messages that the disk has lost
	case Mirror, Promoting:
		return r.copyState.IsFollowing() && r.Synchronised() && len(r.q.Lost()) == 0
	}
	return false
}

// IsFollowing reports whether this copy is a mirror that receives all that is added to the queue.
func (r *Replica) IsFollowing() bool { return r.role == Mirror && r.copyState.IsFollowing() }

// Epochs calls each for every entry of the epoch table, oldest first. The master of epoch assigned the positions from first on.
func (r *Replica) Epochs(each func(epoch, first uint64)) {
	for _, e := range r.meta.epochs {
		each(e.epoch, e.first)
	}
}

// Attempts calls each, by ascending position, for the messages whose deliveries are counted. due is the time of the message's retry, or 0.
func (r *Replica) Attempts(each func(position uint64, count int, due clock.Even)) {
	for _, number := range slices.Sorted(maps.Keys(r.returns.pages)) {
		for _, c := range r.returns.pages[number] {
			each(c.on(number).seq, int(c.count), c.due)
		}
	}
}

// Gaps returns the positions at which this copy may lack messages that were never removed from the queue. The ranges may overlap.
func (r *Replica) Gaps() []backingqueue.Range {
	gaps := slices.Clone(r.q.Lost())
	switch m := &r.meta; {
	// Recovery.MayHaveLostMore says that the disk has lost messages at unknown positions. An unreconciled copy may lack anything below its
	// baseline, or anything at all if the baseline is unknown.
	case r.cfg.Recovery.MayHaveLostMore, m.unreconciled && !m.baselineKnown:
		gaps = append(gaps, backingqueue.Range{First: 1, Last: math.MaxUint64 - 1})
	case m.unreconciled && m.baseline > 1:
		gaps = append(gaps, backingqueue.Range{First: 1, Last: m.baseline - 1})
	}
	return gaps
}

// Recoverable returns the losses that an older copy may make up for: wanted are the positions of messages that disks lost, and lossEpoch is the
// last epoch that began with the promotion of an unsynchronised copy, 0 if there was none.
func (r *Replica) Recoverable() (wanted []backingqueue.Range, lossEpoch uint64) {
	return r.meta.lost.wanted.ranges(), r.meta.floor.epoch
}

// TotalLost returns how many messages the queue has ever lost to damaged disks and promotions, as far as this copy knows.
func (r *Replica) TotalLost() uint64 { return r.meta.lost.messages }
