package pack

import (
	"time"

	"warren/dataplane/storage/record"
)

// This file decides which dead bytes of a pack are worth a compaction during a disk alarm. An operator who purges one queue expects the
// alarm to end. But the purge may leave only a small part of each shared pack dead, which ordinary compaction would never free.

// Removal says how messages were removed from a pack. The kind of removal indicates whether more of the pack's messages are likely to be
// removed soon, in which case compacting the pack should wait.
type Removal int

const (
	// AtOnce is a removal after which no further ones are expected, such as a purge or the deletion of a queue.
	AtOnce Removal = iota
	// Gradual is one of many small removals, such as the acknowledgements of a consumer that works off a backlog.
	Gradual
)

const (
	// A copy pays off if at least 1/minDeadShareDivisor of a pack is dead, even if no message was removed from it. A smaller share does not
	// count by itself, because every journal file has some dead bytes from the beginning, such as the records of removals and the queues'
	// states.
	minDeadShareDivisor = 8
	// longestConsumerPause is the longest time without a removal for which a pack still counts as being consumed.
	longestConsumerPause = 30 * time.Second
)

// Garbage returns how many bytes copying the pack's live messages to a new pack would free.
func (p Info) Garbage() int64 { return p.Size - record.MaxHeader - p.Live }

// Reclaimable returns how many of the pack's dead bytes justify a copy during a disk alarm, once no consumer works on the pack. If the dead
// share is below 1/minDeadShareDivisor, only the bytes of messages that were removed since the pack was made (Removed) count.
func (p Info) Reclaimable() int64 {
	garbage := max(0, p.Garbage())
	if garbage >= p.Size/minDeadShareDivisor {
		return garbage
	}
	return min(p.Removed, garbage)
}

// ReclaimableAt returns how many of the pack's dead bytes justify a copy during a disk alarm at the time now.
//
// The bytes that a consumer has freed do not count while the consumer goes on, because the pack may become empty without any copy.
// The bytes of a purge always count, so that a consumer of another queue does not delay the end of the alarm.
func (p Info) ReclaimableAt(now time.Time) int64 {
	if p.beingConsumed(now) {
		return min(p.Removed-p.Consumed, p.Reclaimable()) // Consumed is the part of Removed that Gradual removals have freed
	}
	return p.Reclaimable()
}

// beingConsumed reports whether the last gradual removal was so recent that the next one is worth waiting for. The more wasteful a copy
// would be, the longer the wait is: one second for each byte that would be copied to free one byte.
func (p Info) beingConsumed(now time.Time) bool {
	if p.Consumed == 0 {
		return false
	}
	copiedPerFreed := p.Live / max(p.Garbage(), 1)
	return now.Sub(p.ConsumedAt) < min(time.Duration(copiedPerFreed)*time.Second, longestConsumerPause)
}
