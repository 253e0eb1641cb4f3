package traffic

import (
	"sync/atomic"

	"warren/dataplane/base/info"
)

// DiscardOutcome says whether a message that a queue discards is dropped or dead-lettered.
type DiscardOutcome int

// The outcomes. fates is their number.
const (
	Dropped                 DiscardOutcome = iota
	DeadLettered                           // dead-lettered
	DeadLetteredAtLeastOnce                // dead-lettered with the strategy at-least-once
	fates
)

// Deaths counts the messages that the queues of a node drop or dead-letter. Its methods may be called from any goroutine.
type Deaths struct {
	classic, quorum [info.NumCauses][fates]atomic.Uint64
	abandoned       atomic.Uint64
	withQueue       atomic.Uint64
}

// Abandon counts n dead letters that were deleted with their queue before they reached their target queues. d may be nil.
func (d *Deaths) Abandon(n uint64) {
	if d != nil {
		d.abandoned.Add(n)
	}
}

// Abandoned returns the total that Abandon has counted.
func (d *Deaths) Abandoned() uint64 { return d.abandoned.Load() }

// ExpireWithQueue adds n messages that were deleted because their queue has expired.
func (d *Deaths) ExpireWithQueue(n uint64) { d.withQueue.Add(n) }

// ExpiredWithQueues returns the total that ExpireWithQueue has counted.
func (d *Deaths) ExpiredWithQueues() uint64 { return d.withQueue.Load() }

// Count adds n messages of a classic or a quorum queue. It may be called on nil.
func (d *Deaths) Count(cause info.Cause, quorum bool, fate DiscardOutcome, n uint64) {
	switch {
	case d == nil:
	case quorum:
		d.quorum[cause][fate].Add(n)
	default:
		d.classic[cause][fate].Add(n)
	}
}

// All returns the counts of every cause: those of classic queues, and then those of quorum queues.
func (d *Deaths) All() (all []info.DiscardCounts) {
	for _, of := range []*[info.NumCauses][fates]atomic.Uint64{&d.classic, &d.quorum} {
		for c := range info.NumCauses {
			all = append(all, info.DiscardCounts{
				Cause: c.String(), Quorum: of == &d.quorum,
				Dropped: of[c][Dropped].Load(), DeadLettered: of[c][DeadLettered].Load(), AtLeastOnce: of[c][DeadLetteredAtLeastOnce].Load(),
			})
		}
	}
	return all
}
