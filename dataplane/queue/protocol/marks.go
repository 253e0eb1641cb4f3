package protocol

import "slices"

// The highest eight bits of an origin's channel number (backingqueue.OriginID) are flags that identify the broker's own origins. The flags
// are stored, so each must keep its meaning, and there is no room for a ninth. The origin of a dead letter has no flags, because its
// channel number holds a position in a queue.
const (
	// AdoptMark flags messages that were in this queue in another cluster. They are accepted regardless of the queue's limits.
	AdoptMark = 1 << 63
	// ResendMark flags a shovel, a federation link or a migration worker. Such a publisher repeats refused messages, so a refusal makes no
	// dead letter. As a consumer it only carries messages elsewhere, so its deliveries do not count as delivery attempts.
	ResendMark = 1 << 62

	// A restore from a backup stores its counters as extra origins, one with each of these flags. The origin's publish number holds the
	// count (backup.md).
	ConsumedMark = 1 << 61
	DroppedMark  = 1 << 60
	PassedOnMark = 1 << 59
	UnroutedMark = 1 << 58
	PurgedMark   = 1 << 56
	// HoldMark flags an extra origin of a restore that is no counter. While that origin is open, the dead letters of the restored messages
	// are not sent.
	HoldMark = 1 << 57
)

// GiveBackMark flags a channel of the node itself, which publishes quarantined messages again: messages that a returning copy held, and
// that the queue had continued without. Its connection number is 0 and its channel number is a small count, so this bit is free there,
// although it is not among the highest eight.
const GiveBackMark = 1 << 55

// RestoreMarks are the flags of a restore's extra origins.
var RestoreMarks = [...]uint64{HoldMark, PurgedMark, PassedOnMark, UnroutedMark, ConsumedMark, DroppedMark}

// HasRestoreMark reports whether a channel number has one of the RestoreMarks.
func HasRestoreMark(channel uint64) bool {
	return slices.ContainsFunc(RestoreMarks[:], func(mark uint64) bool { return channel&mark != 0 })
}

// UndeletionMark returns the bits that are set in the channel number of each origin of a queue that has been undeleted so often. An
// undeleted queue comes back with its old table of origins, whereas a channel that has stayed open numbers its publishes from 1 again. The
// channel must therefore be a new origin, or the queue would confirm its publishes as repeats without storing them.
func UndeletionMark(undeletions uint64) uint64 { return undeletions % (1 << 15) << 40 }
