package backingqueue

import (
	"sort"

	"warren/metadata/base/clock"
)

// Log is what Since reads.
type Log interface {
	Get(seq uint64) (e Entry, ok bool, err error)
	Next(from uint64) (seq uint64, ok bool)
}

// Since returns the first position whose Message.Expiry is at least from, or end if there is none before that. The times must not fall
// from one message to the next, as in a stream.
func Since(c Log, end uint64, from clock.Even) (position uint64, err error) {
	first, ok := c.Next(0)
	if !ok || first >= end {
		return end, nil
	}
	older := sort.Search(int(end-first), func(i int) bool {
		// A message that was removed or lost meanwhile says nothing of the age of those before it.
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
