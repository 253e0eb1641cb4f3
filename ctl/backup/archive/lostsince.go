package archive

import "warren/dataplane/mirror/snapshot"

// This file compares two backups of one queue.

// LostSince reports whether the queue has lost messages after the older backup of the same queue was made: in a promotion with loss, through
// damage, or because it was started from an older disk, so that its positions have gone back.
func (q *Queue) LostSince(older *Queue) bool {
	return q.LossEpoch > older.epoch() || q.Lost > older.Lost || q.Next < older.Next
}

// SharedWith counts the messages that another backup of the same queue has too. A message is identified by its position, and the epoch that
// assigned the position.
func (q *Queue) SharedWith(other *Queue) (n uint64) {
	has := map[uint64]snapshot.Set{}
	for _, block := range other.Blocks { // blocks are in ascending order, so the sets stay sorted
		has[block.Epoch] = append(has[block.Epoch], block.Positions...)
	}
	for _, block := range q.Blocks {
		n += block.Positions.Intersect(has[block.Epoch]).Count()
	}
	return n
}
