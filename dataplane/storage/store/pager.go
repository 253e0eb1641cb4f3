package store

import (
	"cmp"
	"errors"
	"slices"
	"time"

	"warren/dataplane/storage/backingqueue"
	"warren/dataplane/storage/segment"
)

// This file bounds the memory that messages take, by two limits. The budget (Options.Budget) is for all messages in memory. The cache
// (cache.go) is for those of them that are also on disk. To page a message out is to drop it from memory, after which Get reads it from
// disk.

const (
	// pageStep is how many bytes of a queue are paged out at a time under its lock.
	pageStep = 4 << 20
	// segmentBits are the bits of a file ID of which at least one is set if the file is not a journal file.
	segmentBits = segment.IDBit | segment.VolatileBit
)

// SetBudget changes how many bytes of memory message bodies may take, from 0 up. Any excess is paged out soon.
func (s *Store) SetBudget(bytes int64) {
	s.budget.Store(bytes)
	s.unblockIfWithinBudget()
	if !s.stopping.Load() {
		s.signal(s.wakePager)
	}
}

// page is the work of the pager. It drops messages from memory until those that are also on disk fit into the cache, and all fit into the
// budget. Transient messages are written to spill files first. It starts with the queue that has most in memory, and within a queue at the
// tail, which is needed last.
func (s *Store) page() error {
	s.paging.Lock()
	defer s.paging.Unlock()
	s.shrinkCache()
	for {
		// Paging begins above the budget and frees a sixteenth more, so that it is not repeated for every message.
		budget := s.budget.Load()
		target := budget - budget/16
		over := s.ram.Load() - target
		if over <= budget/16 {
			return nil
		}
		var freed int64
		for _, q := range s.byMemory() {
			for over > freed && !s.stopping.Load() {
				n, err := q.pageOut(min(over-freed, pageStep), false)
				if err != nil {
					return err
				}
				if n == 0 {
					break
				}
				freed += n
			}
		}
		if freed == 0 {
			// The remaining messages are not written yet. The next commit wakes the pager again.
			s.j.Sync()
			return nil
		}
	}
}

// hasTooMuchInMemory reports whether the pager has work.
func (s *Store) hasTooMuchInMemory() bool {
	return s.ram.Load() > s.budget.Load() || s.cached.Load() > s.cacheLimit()
}

// byMemory returns the queues that have messages in memory, the one with most first.
func (s *Store) byMemory() []*queue {
	type sized struct {
		q *queue
		n int64
	}
	var qs []sized
	s.mu.Lock()
	for _, q := range s.queues {
		q.mu.Lock()
		if q.inRAM > 0 {
			qs = append(qs, sized{q, q.ramBytes + 256*int64(q.inRAM)})
		}
		q.mu.Unlock()
	}
	s.mu.Unlock()
	slices.SortFunc(qs, func(a, b sized) int { return cmp.Compare(b.n, a.n) })
	out := make([]*queue, len(qs))
	for i, e := range qs {
		out[i] = e.q
	}
	return out
}

// pageOut frees about want bytes of the queue's messages in memory, from the tail, and returns how many it has freed. Messages that are
// only in memory are written to spill files, unless cached is set, which leaves them alone. Messages that the journal has not written yet
// stay.
func (q *queue) pageOut(want int64, cached bool) (int64, error) {
	q.mu.Lock()
	if q.gone {
		q.mu.Unlock()
		return 0, nil
	}
	var freed int64
	var out []*backingqueue.Entry
	var outBytes int64
	q.idx.eachInRAMFromEnd(q.inRAM, cached, func(seq uint64, it item) bool {
		c := cost(it.ram)
		switch {
		case it.file == 0 && cached: // file 0: the message is only in memory
		case it.file == 0:
			out = append(out, it.ram)
			outBytes += c
		// The message is on disk: in a spill file, a segment or a pack, whose IDs are that high, or in the written part of the journal.
		case it.file >= segment.VolatileBit || q.st.j.IsDurable(it.file, it.off):
			q.evict(seq, it)
			freed += c
		}
		return freed+outBytes < want
	})
	q.mu.Unlock()
	if len(out) == 0 {
		return freed, nil
	}
	n, err := q.spillOut(out)
	return freed + n, err
}

// evict drops the copy in memory of a message, and updates the counts of memory. The caller holds the queue's lock.
func (q *queue) evict(seq uint64, it item) {
	q.idx.evict(seq)
	q.inRAM--
	q.ramBytes -= int64(it.body)
	q.st.ram.Add(-cost(it.ram))
	if it.cached() {
		q.st.cached.Add(-cost(it.ram))
	}
	q.st.unblockIfWithinBudget()
}

// spillOut writes transient messages to the queue's spill files, without a sync, and drops them from memory.
func (q *queue) spillOut(out []*backingqueue.Entry) (freed int64, err error) {
	to := make([]slot, len(out))
	for i, e := range out {
		id, off, size, err := q.spill.Append(entryHead(q.id, e), e.Message.Body, e.Seq)
		if err != nil {
			return 0, q.undoSpill(err)
		}
		to[i] = slot{file: id, off: off, size: size, body: uint32(len(e.Message.Body))}
	}
	if err := q.spill.Commit(); err != nil {
		return 0, q.undoSpill(err)
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	for i, e := range out {
		if it, ok := q.idx.get(e.Seq); ok && it.ram == e {
			q.evict(e.Seq, it)
			q.move(e.Seq, to[i])
			q.spill.AddLive(to[i].file, 1)
			freed += cost(e)
		}
	}
	q.st.requestCleanup(q) // has the janitor look for spill files without live messages
	return freed, nil
}

// undoSpill undoes a write to the spill files that has failed with err, and returns the error. It returns nil if the cause is that the queue
// was deleted meanwhile.
func (q *queue) undoSpill(err error) error {
	if errors.Is(err, backingqueue.ErrClosed) {
		return nil
	}
	defer q.st.requestCleanup(q) // the failed write may have completed files, which are now dead
	return errors.Join(err, q.spill.Undo())
}

// A flood is when message bodies arrive faster than they are paged out. From five quarters of the budget on, this node's own publishers
// wait (Backpressure) until the bodies fit into the budget again. Messages from other nodes are still accepted. From twice the budget on, the flood
// raises an alarm (IsOverloaded).

// BodyBytes is how many bytes the messages in memory take. It does not wait for the disk.
func (s *Store) BodyBytes() int64 { return s.ram.Load() }

// IsOverloaded reports whether message bodies take more than twice their budget. It is cheap to call.
func (s *Store) IsOverloaded() bool { return s.ram.Load() > 2*s.budget.Load() }

// Backpressure returns nil if publishers may go on, or else a channel that is closed when they may. Publishers must wait during a flood, and while
// they outrun the janitor (pace.go). It is cheap to call.
func (s *Store) Backpressure() <-chan struct{} {
	if c := s.calm.Load(); c != nil {
		return *c
	}
	if c := s.pace.hold.Load(); c != nil {
		return *c
	}
	return nil
}

// noteMemoryGrowth is called when the messages in memory have grown by bytes, to a total of ram. Above the budget it wakes the pager. Above five
// quarters of the budget it makes publishers wait, and on crossing twice the budget it calls OnOverload.
func (s *Store) noteMemoryGrowth(ram, bytes int64) {
	budget := s.budget.Load()
	if ram <= budget {
		return
	}
	s.signal(s.wakePager)
	if ram > budget/4*5 && s.calm.Load() == nil {
		c := make(chan struct{})
		s.calm.CompareAndSwap(nil, &c)
		s.unblockIfWithinBudget() // the pager may have finished just before the channel was set
	}
	if 2*budget < ram && 2*budget >= ram-bytes && s.o.OnOverload != nil {
		s.o.OnOverload()
	}
}

// unblockIfWithinBudget unblocks the publishers that wait because of a flood, if the messages in memory fit into the budget again.
func (s *Store) unblockIfWithinBudget() {
	c := s.calm.Load()
	if c != nil && s.ram.Load() <= s.budget.Load() && s.calm.CompareAndSwap(c, nil) {
		close(*c)
	}
}

// Usage is the store's use of memory and disk, in bytes.
type Usage struct {
	Bodies  int64  // messages in memory
	Budget  int64  // the limit for Bodies
	Pending int64  // memory of the records that the journal has yet to write
	Free    uint64 // free disk space, less Pending
	Total   uint64 // size of the file system that holds the directory
	// MinFree is the free space below which publishers must be blocked: messages will soon be refused, a message waits for room, a quota is
	// near, or an alarm has not ended yet (alarm.go).
	MinFree uint64
	// Reclaimable is how many bytes of removed messages the janitor can give back by copying files (reclaim.go). It is 0 without a disk
	// alarm.
	Reclaimable uint64
	Kept        Kept
}

// Usage measures the store for the memory and disk alarms. The caller blocks publishers if Free is too low or too much memory is used. Call
// it about once a second, not for every message.
func (s *Store) Usage() (Usage, error) {
	u := Usage{Bodies: s.ram.Load(), Budget: s.budget.Load(), Pending: s.j.Pending()}
	err := s.measure()
	s.giveUpKept(s.roomForKept())
	u.Kept = s.Kept()
	if s.space.nearAlarm.Load() || s.workLeftUndone.Load() {
		s.signal(s.wakeJanitor)
	}
	s.ageCache(time.Now())
	// The pager may have found no disk space, and neither waiting publishers nor an idle node cause a commit that would wake it.
	if s.hasTooMuchInMemory() {
		s.signal(s.wakePager)
	}
	sp, err2 := s.fs.Space(s.o.Dir)
	// toEnd is the free space that ends the disk alarm, or 0 without an alarm. The store refuses messages below space.floor, so forMessages
	// adds a margin: the floor once more, or the size of the largest refused message if that is greater.
	free, toEnd := s.updateAlarm()
	forMessages := s.space.floor + max(s.space.floor, s.space.wanted.Load())
	u.Free, u.Total, u.MinFree = uint64(free), sp.Total, uint64(max(forMessages, toEnd))
	if toEnd > 0 && s.packing.Load() {
		u.Reclaimable = uint64(s.reclaimable())
	}
	if free >= forMessages {
		s.space.wanted.Store(0) // the refused message fits now, and may be sent again
	}
	// Under a quota, Free stays what the file system reports, and MinFree is raised by the unusable part instead.
	if hidden := uint64(s.space.quota.hidden.Load()); hidden > 0 {
		u.Free, u.MinFree = u.Free+hidden, max(u.MinFree, uint64(s.space.alarm()))+hidden
	}
	return u, errors.Join(err, err2)
}
