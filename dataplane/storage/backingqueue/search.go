package backingqueue

import (
	"sort"

	"warren/metadata/base/clock"
)

// Log is the part of a Queue or a Cursor that FirstPositionSince needs.
type Log interface {
	Get(seq uint64) (e Entry, ok bool, err error)
	Next(from uint64) (seq uint64, ok bool)
}

// FirstPositionSince finds, by binary search, the first position of a stream whose message arrived at the time from or later. A stream uses
// it to start a consumer at a given time, and to drop messages that exceed its maximum age. It returns end if there is no such position
// below end.
//
// In a stream, Message.Expiry holds the time of arrival on the cluster's steady clock, so it never decreases from one message to the next.
func FirstPositionSince(c Log, end uint64, from clock.Even) (position uint64, err error) {
	first, ok := c.Next(0)
	if !ok || first >= end {
		return end, nil
	}
	older := sort.Search(int(end-first), func(i int) bool {
		// Skip messages that were removed or lost meanwhile, because they say nothing about the age of earlier ones.
		for seq, held := c.Next(first + uint64(i)); held && err == nil; seq, held = c.Next(seq + 1) {
			var e Entry
			e, held, err = c.Get(seq)
			if held {
				return e.Message.Expiry >= from
			}
		}
		return true
	})
	return first + uint64(older), err
}
