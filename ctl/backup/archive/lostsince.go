package archive

import "warren/dataplane/mirror/snapshot"

// This file compares two backups of one queue.

// LostSince reports whether the queue has lost messages after the older backup of the same queue was made: in a promotion with loss, through
// damage, or because it was started from an older disk, so that its positions have gone back.
func (q *Queue) LostSince(older *Queue) bool {
	return q.LossEpoch > older.epoch() || q.Lost > older.Lost || q.isSetBackFrom(older)
}

// isSetBackFrom reports whether the queue's positions have gone back since the older backup.
func (q *Queue) isSetBackFrom(older *Queue) bool { return q.Next < older.Next }

// SharedWith counts the messages that another backup of the same queue has too. A message is identified by its position, and the epoch that
// assigned the position.
func (q *Queue) SharedWith(other *Queue) (n uint64) {
	has := other.positionsByEpoch()
	for _, block := range q.Blocks {
		n += block.Positions.Intersect(has[block.Epoch]).Count()
	}
	return n
}

// blocksBeyond returns the queue's blocks without the messages that a later backup of the same queue has too. later may be nil.
func (q *Queue) blocksBeyond(later *Queue) (blocks []Block) {
	if later == nil {
		return q.Blocks
	}
	// A queue that was set back may give the same epochs and positions to other messages. So only the blocks that the later backup has
	// reused, after a comparison with the queue, are known to have the same messages.
	type identity struct {
		epoch  uint64
		file   string
		offset int64
	}
	identify := func(b Block) identity {
		if later.isSetBackFrom(q) {
			return identity{b.Epoch, b.File, b.Offset}
		}
		return identity{epoch: b.Epoch}
	}
	has := map[identity]snapshot.Set{}
	for _, block := range later.Blocks { // blocks are in ascending order, so the sets stay sorted
		has[identify(block)] = append(has[identify(block)], block.Positions...)
	}
	for _, block := range q.Blocks {
		block.Positions = block.Positions.Without(has[identify(block)])
		if len(block.Positions) > 0 {
			block.NoteDeliveries(&snapshot.Survey{Redelivered: block.Redelivered, Counts: block.Counts, RetryTimes: block.Dues})
			blocks = append(blocks, block)
		}
	}
	return blocks
}

// positionsByEpoch returns the positions of the queue's messages, by the epoch that assigned them.
func (q *Queue) positionsByEpoch() map[uint64]snapshot.Set {
	has := map[uint64]snapshot.Set{}
	for _, block := range q.Blocks { // blocks are in ascending order, so the sets stay sorted
		has[block.Epoch] = append(has[block.Epoch], block.Positions...)
	}
	return has
}
