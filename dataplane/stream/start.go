package stream

import (
	"warren/dataplane/storage/backingqueue"
	"warren/metadata/base/clock"
)

// Offset returns the offset by which clients know a position. Offsets count from 0, and positions from 1.
func Offset(position uint64) int64 { return int64(position) - 1 }

// Position is where the message with an offset stands. A negative offset means the first message.
func Position(offset int64) uint64 { return uint64(max(offset, 0)) + 1 }

// StartKind says how a consumer names its first message.
type StartKind uint8

// The kinds of Start.
const (
	Next     StartKind = iota // what is published from now on
	Last                      // the newest message
	AtOffset                  // Value is an offset
	AtTime                    // Value is a time in Unix milliseconds
	Ago                       // Value is so many milliseconds before now
)

// Start is the argument x-stream-offset. The word "first" is offset 0.
type Start struct {
	Kind  StartKind `msgpack:"k"`
	Value int64     `msgpack:"v"`
	// AwaitCopies is the value of the consumer argument x-stream-await-copies.
	AwaitCopies bool `msgpack:"-"`
}

// AwaitCopies is an argument of a consumer. If it is true, the consumer skips a lost message only when every copy has been searched for it,
// including the copies on nodes that are down.
const AwaitCopies = "x-stream-await-copies"

// Find returns the position at which a consumer starts in a log that ends before end. Arrivals are recorded in even time, the cluster's own
// clock that is never set, and calendar converts a client's Unix time to that.
func (s Start) Find(log backingqueue.Cursor, end uint64, now clock.Even, calendar clock.Calendar) (uint64, error) {
	switch s.Kind {
	case Last:
		return max(end, 2) - 1, nil // position 1 if the log is empty
	case AtOffset:
		return Position(s.Value), nil
	case AtTime:
		return backingqueue.FirstPositionSince(log, end, calendar.Even(clock.Real(s.Value)))
	case Ago:
		return backingqueue.FirstPositionSince(log, end, now.Add(-s.Value))
	}
	return end, nil
}
