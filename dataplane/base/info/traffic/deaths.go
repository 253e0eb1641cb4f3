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

// Loss is a way in which a message is discarded that has no info.Cause. info.Discards explains each of them.
type Loss int

// The losses of a queue's own messages, and then those of its dead letters. numLosses is their number.
const (
	Purged Loss = iota
	Refused
	LetterInCycle
	LetterWithoutExchange
	LetterUnroutable
	LetterDeclined
	LetterAbandoned
	LetterMalformed
	numLosses
)

// Deaths counts the messages that the queues of a node have discarded, whether or not those queues still have their masters there. Its
// methods may be called from any goroutine.
type Deaths struct {
	classic, quorum [info.NumCauses][fates]atomic.Uint64
	losses          [numLosses]atomic.Uint64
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

// CountLoss adds n messages. It may be called on nil.
func (d *Deaths) CountLoss(loss Loss, n uint64) {
	if d != nil {
		d.losses[loss].Add(n)
	}
}

// Discards returns the totals of Count and CountLoss over all queues.
func (d *Deaths) Discards() info.Discards {
	of := func(loss Loss) uint64 { return d.losses[loss].Load() }
	total := info.Discards{
		Purged: of(Purged), Refused: of(Refused), Cycle: of(LetterInCycle), NoExchange: of(LetterWithoutExchange),
		Unroutable: of(LetterUnroutable), Declined: of(LetterDeclined), Abandoned: of(LetterAbandoned), Malformed: of(LetterMalformed),
	}
	for cause := range info.NumCauses {
		for fate := range fates {
			total.Count(cause, fate != Dropped, d.classic[cause][fate].Load()+d.quorum[cause][fate].Load())
		}
	}
	return total
}
