package mirror

import "warren/dataplane/storage/backingqueue"

// PublishedBy implements queue.OriginIndex. It returns the positions within a range whose messages came from the origin with the short
// reference ref. A store without such an index reports no message.
func (b backing) PublishedBy(ref uint64, within backingqueue.Range) []backingqueue.Range {
	index, ok := b.r.q.(interface {
		PublishedBy(ref uint64, within backingqueue.Range) []backingqueue.Range
	})
	if !ok {
		return nil
	}
	return index.PublishedBy(ref, within)
}
