package backingqueue

import "sort"

// Since returns the first position whose Message.Expiry is at least millis, or end if there is none before that. The times must not fall
// from one message to the next, as in a stream.
func Since(c Cursor, end uint64, millis int64) (position uint64, err error) {
	first, ok := c.Next(0)
	if !ok || first >= end {
		return end, nil
	}
	older := sort.Search(int(end-first), func(i int) bool {
		seq, held := c.Next(first + uint64(i))
		if !held || err != nil {
			return true
		}
		var e Entry
		e, held, err = c.Get(seq)
		return held && e.Message.Expiry >= millis // it may have been removed meanwhile
	})
	return first + uint64(older), err
}
