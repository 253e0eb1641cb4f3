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

// FirstPositionSince finds, by binary search, the first position whose Message.Expiry is at least from, a time on the cluster's steady clock. It returns
// end if there is none below end. The times must not decrease from one message to the next, which is true of a stream queue.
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
