package store

import (
	"cmp"
	"maps"
	"slices"

	"warren/dataplane/storage/backingqueue"
	"warren/dataplane/storage/removed"
)

// A kept queue is the closed copy of a queue that has been deleted. The node keeps its messages, so that an operator can undelete the
// queue. A kept queue must never cause or prolong a disk alarm, so the store deletes kept queues by itself, well before the space is
// needed. The margin gives the janitor time, since freeing shared files takes copying.

// leastKeptIndexes is how many bytes of memory the indexes of kept queues may always take. A memory limit that an operator has set to zero,
// to block publishers, thus deletes nothing.
const leastKeptIndexes = 64 << 20

// keptQueues lists the kept queues. It is guarded by Store.mu.
type keptQueues struct {
	byID    map[backingqueue.ID]KeptQueue // only those with messages, since the others take no space
	givenUp []KeptQueue
}

// KeptQueue describes a kept queue.
type KeptQueue struct {
	ID backingqueue.ID
	// Rank orders the kept queues. The lowest is deleted first.
	Rank uint64
	// ByBroker is set if the broker deleted the queue by itself, and no user asked for that. Such queues are deleted before all others.
	ByBroker bool
	// Stored is the size of the queue's messages on disk, and Index is the size of its index in memory, both in bytes.
	Stored, Index int64
}

// Keep marks a closed queue as kept, until it is opened or Unkeep is called. It returns false if the store has no such queue.
func (s *Store) Keep(id backingqueue.ID, rank uint64, byBroker bool) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	q := s.queues[id]
	if q == nil || !q.durable {
		return false
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.h == nil && q.stored > 0 {
		if s.keptQueues.byID == nil {
			s.keptQueues.byID = map[backingqueue.ID]KeptQueue{}
		}
		s.keptQueues.byID[id] = KeptQueue{ID: id, Rank: rank, ByBroker: byBroker, Stored: q.stored, Index: int64(q.idx.bytes)}
		s.signal(s.wakeJanitor)
	}
	return true
}

// Unkeep makes a kept queue an ordinary closed queue again, which the store does not delete by itself.
func (s *Store) Unkeep(id backingqueue.ID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.keptQueues.byID, id)
}

// Discard deletes a queue that is closed. It does nothing if the queue is open or unknown, and does not wait for the disk.
func (s *Store) Discard(id backingqueue.ID) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.discardClosed(id)
}

// discardClosed is Discard for a caller that holds mu.
func (s *Store) discardClosed(id backingqueue.ID) error {
	delete(s.keptQueues.byID, id)
	q := s.queues[id]
	if s.closed || q == nil || q.h != nil || q.busy {
		return nil
	}
	return s.forget(q)
}

// TakeEvictedQueues returns the kept queues that the store has deleted by itself since the last call.
func (s *Store) TakeEvictedQueues() []KeptQueue {
	s.mu.Lock()
	defer s.mu.Unlock()
	givenUp := s.keptQueues.givenUp
	s.keptQueues.givenUp = nil
	return givenUp
}

// limitExceedsDisk reports whether an operator blocks publishers with a limit of free space that no deletion can meet.
func (d *space) limitExceedsDisk() bool { return d.low.Load() >= d.total.Load() }

// roomAboveAlarm returns how many bytes are free above the disk alarm. A limit that no deletion can meet is ignored.
func (s *Store) roomAboveAlarm() int64 {
	d := &s.space
	limit := d.effectiveAlarmLimit()
	if d.limitExceedsDisk() {
		limit = 2 * d.floor
	}
	return d.left.Load() + d.floor - limit
}

// roomForKept returns how many bytes are free above the disk alarm. It returns 0 once the disk would be near that alarm even without the
// removed messages, which give way first.
func (s *Store) roomForKept() int64 {
	room := s.roomAboveAlarm()
	if room+s.shelvedBytes() < s.tightMargin() {
		return 0
	}
	return max(room, 1)
}

// memoryForKept is how many bytes of memory the indexes of the kept queues may take, and so may those of the removed messages.
func (s *Store) memoryForKept() int64 { return max(s.budget.Load()/2, leastKeptIndexes) }

// Kept is what a store keeps so that a removal or a deletion can be undone.
type Kept struct {
	Removed removed.Usage
	// DeletedQueueBytes is the size of the kept queues' messages.
	DeletedQueueBytes int64
}

// Bytes is the disk space that the store gives up before it lacks any. Whoever asks for room counts it as free.
func (k Kept) Bytes() int64 { return k.Removed.DiskBytes + k.DeletedQueueBytes }

// Kept does not wait for the disk.
func (s *Store) Kept() Kept {
	kept := Kept{Removed: s.shelf.Usage()}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, k := range s.keptQueues.byID {
		kept.DeletedQueueBytes += k.Stored
	}
	return kept
}

// giveUpKept deletes kept queues until their indexes fit into memoryForKept, and those that the broker deleted take at most room bytes of
// the disk. What a user has deleted takes no more space than it took before, so it stays unless room is 0.
//
// The queues that the broker deleted go before those that users deleted. Within each kind, a queue that is too large by itself goes first,
// because otherwise all queues of a lower rank would be deleted before it, in vain.
func (s *Store) giveUpKept(room int64) {
	memory := s.memoryForKept()
	bounded := func(k KeptQueue) int64 {
		if k.ByBroker || room == 0 {
			return k.Stored
		}
		return 0
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	var stored, index int64
	for _, k := range s.keptQueues.byID {
		stored, index = stored+bounded(k), index+k.Index
	}
	if stored <= room && index <= memory {
		return
	}
	order := func(k KeptQueue) uint64 {
		if bounded(k) > room || k.Index > memory {
			return 0
		}
		return k.Rank
	}
	for _, k := range slices.SortedFunc(maps.Values(s.keptQueues.byID), func(a, b KeptQueue) int {
		switch {
		case a.ByBroker && !b.ByBroker:
			return -1
		case b.ByBroker && !a.ByBroker:
			return 1
		}
		return cmp.Or(cmp.Compare(order(a), order(b)), cmp.Compare(a.ID, b.ID))
	}) {
		if stored <= room && index <= memory {
			return
		}
		if err := s.discardClosed(k.ID); err != nil {
			return // the journal has failed, which ends the store
		}
		stored, index = stored-bounded(k), index-k.Index
		s.keptQueues.givenUp = append(s.keptQueues.givenUp, k)
	}
}
