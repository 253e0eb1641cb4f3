package protocol

import "slices"

// The highest eight bits of an origin's channel number (backingqueue.OriginID) are flags. They are stored, so each
// keeps its meaning, and there is no ninth. The origin of a dead letter has none: its channel number is a position.
const (
	// AdoptMark: the messages were in this queue in another cluster, and fit whatever its limits are.
	AdoptMark = 1 << 63
	// ResendMark: a shovel, a link or a migration worker. It publishes again what is refused, so a refusal makes no
	// dead letter. As a consumer it only carries messages elsewhere, so its deliveries are no attempts.
	ResendMark = 1 << 62

	// Beside its own origin, a restore has one with each of these, whose number is a count (backup.md).
	ConsumedMark = 1 << 61
	DroppedMark  = 1 << 60
	PassedOnMark = 1 << 59
	UnroutedMark = 1 << 58
	PurgedMark   = 1 << 56
	// HoldMark counts nothing. While that origin is open, the dead letters of the restore's messages are not sent.
	HoldMark = 1 << 57
)

// GiveBackMark (warren_0_8) flags a channel of the node itself, whose connection number is 0 and whose channel number is a small count.
// The channel returns quarantined messages to their queue.
const GiveBackMark = 1 << 55

// RestoreMarks are the flags of a restore's further origins.
var RestoreMarks = [...]uint64{HoldMark, PurgedMark, PassedOnMark, UnroutedMark, ConsumedMark, DroppedMark}

// HasRestoreMark reports whether a channel number has one of the RestoreMarks.
func HasRestoreMark(channel uint64) bool {
	return slices.ContainsFunc(RestoreMarks[:], func(mark uint64) bool { return channel&mark != 0 })
}
