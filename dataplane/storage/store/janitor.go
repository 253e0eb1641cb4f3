package store

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"sync"
	"time"

	"warren/dataplane/storage/backingqueue"
	"warren/dataplane/storage/record"
)

// janitorTasks is the list of chores of the janitor. There are two kinds of chores: to clear a deleted queue is to free its memory and
// files, and to tidy a queue is to delete its dead spill files. The janitor also compacts the journal and the packs, which needs no list.
type janitorTasks struct {
	mu          sync.Mutex
	needCleanup map[*queue]struct{}     // queues that may have dead spill files
	deleted     []*queue                // deleted queues whose memory and files are yet to be freed
	uncleared   map[backingqueue.ID]int // for each ID, how many deleted queues are not freed yet
}

// requestCleanup asks the janitor to look for dead files among the queue's spill files.
func (s *Store) requestCleanup(q *queue) {
	s.chores.mu.Lock()
	if s.chores.needCleanup == nil {
		s.chores.needCleanup = map[*queue]struct{}{}
	}
	s.chores.needCleanup[q] = struct{}{}
	s.chores.mu.Unlock()
	s.signal(s.wakeJanitor)
}

// discard asks the janitor to free the memory and the files of a deleted queue.
func (s *Store) discard(q *queue) {
	s.chores.mu.Lock()
	s.chores.deleted = append(s.chores.deleted, q)
	if s.chores.uncleared == nil {
		s.chores.uncleared = map[backingqueue.ID]int{}
	}
	s.chores.uncleared[q.id]++
	s.chores.mu.Unlock()
	s.signal(s.wakeJanitor)
}

// cleared records that the janitor has freed everything of one deleted queue with this ID.
func (c *janitorTasks) cleared(id backingqueue.ID) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.uncleared[id]--
	if c.uncleared[id] == 0 {
		delete(c.uncleared, id)
	}
}

// hasUncleared reports whether a deleted queue with this ID has not been cleared yet, so that it may still have files.
func (c *janitorTasks) hasUncleared(id backingqueue.ID) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.uncleared[id] > 0
}

// takeDeleted takes the deletions of one queue off the list.
func (c *janitorTasks) takeDeleted(id backingqueue.ID) (mine []*queue) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.deleted = slices.DeleteFunc(c.deleted, func(q *queue) bool {
		if q.id == id {
			mine = append(mine, q)
		}
		return q.id == id
	})
	return mine
}

// clearDeletedWithID clears the deleted queues with this ID before a queue with the same ID is opened. The new queue uses the same directory, and the
// deletion must be durable before the old files go.
func (s *Store) clearDeletedWithID(id backingqueue.ID) error {
	if !s.chores.hasUncleared(id) {
		return nil
	}
	s.work.Lock()
	defer s.work.Unlock()
	return s.clearAll(s.chores.takeDeleted(id))
}

// clearAll makes the deletion of some queues durable, and then frees their memory and files. After an error, the rest goes back on the list
// of chores. The caller holds Store.work.
func (s *Store) clearAll(deleted []*queue) error {
	if len(deleted) == 0 {
		return nil
	}
	// The deletion must be durable before the files go, or a start after a crash would find the queue without its files.
	if err := s.j.Flush(); err != nil {
		s.chores.giveBack(nil, deleted)
		return err
	}
	for i, q := range deleted {
		if err := s.clear(q); err != nil {
			s.chores.giveBack(nil, deleted[i:])
			return err
		}
		s.chores.cleared(q.id)
	}
	return nil
}

// take returns all chores, and empties the list.
func (c *janitorTasks) take() (untidy map[*queue]struct{}, deleted []*queue) {
	c.mu.Lock()
	defer c.mu.Unlock()
	untidy, deleted = c.needCleanup, c.deleted
	c.needCleanup, c.deleted = nil, nil
	return untidy, deleted
}

// giveBack puts chores that could not be done back on the list.
func (c *janitorTasks) giveBack(untidy map[*queue]struct{}, deleted []*queue) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.needCleanup == nil {
		c.needCleanup = map[*queue]struct{}{}
	}
	maps.Copy(c.needCleanup, untidy)
	c.deleted = append(deleted, c.deleted...)
}

// startHelpers starts the background goroutines: the janitor, the pager and the scrubber.
func (s *Store) startHelpers() {
	if s.o.Passive {
		return
	}
	s.helpers.Go(s.scrub)
	s.runOnSignal(s.wakeJanitor, func() error {
		s.noteJournal() // records that the journal has a file, so that a later start notices its loss
		err := s.runJanitor()
		s.workLeftUndone.Store(noRoom(err))
		return err
	})
	s.runOnSignal(s.wakePager, s.page)
}

// runOnSignal starts a goroutine that calls work once for each signal on asked. A lack of disk space is logged once, and the work is repeated at
// the next signal, which Usage sends while work is left. Any other error ends the store.
func (s *Store) runOnSignal(asked <-chan struct{}, work func() error) {
	s.helpers.Go(func() {
		short := false
		for range asked {
			if s.stopping.Load() {
				return
			}
			err := work()
			s.noteIfNoRoom(err)
			switch full := noRoom(err); {
			case err == nil || s.stopping.Load():
				short = false
			case !full:
				s.j.Fail(err)
				return
			case !short:
				short = true
				s.log.Warn("message store maintenance waits for free disk space", "error", err)
			}
		}
	})
}

// stop ends the janitor, the pager and the scrubber, and waits for them.
func (s *Store) stop() {
	s.stopping.Store(true)
	close(s.end)
	s.signal(s.wakeJanitor)
	s.signal(s.wakePager)
	s.helpers.Wait()
	if s.burst.over != nil {
		s.burst.over.Stop()
	}
}

// runJanitor is the janitor's work, and loops until nothing is left to do. Deleted queues are cleared first, because a queue's directory must be
// gone before the journal drops the record of its deletion. A queue that finds no disk space for tidying stays on the list, since the other
// work may free some.
func (s *Store) runJanitor() error {
	s.work.Lock()
	defer s.work.Unlock()
	defer s.endLoan() // allocates the workspace and the reserved space again, if the janitor has used them
	var short error
	waiting := map[*queue]struct{}{}
	defer s.chores.giveBack(waiting, nil)
	for {
		s.probeQuota()
		s.giveUpKept(s.roomForKept())
		untidy, deleted := s.chores.take()
		if err := s.clearAll(deleted); err != nil {
			s.chores.giveBack(untidy, nil)
			return err
		}
		for q := range untidy {
			if err := s.tidy(q); noRoom(err) {
				waiting[q], short = struct{}{}, err
			} else if err != nil {
				return err
			}
		}
		if err := s.raiseLayout(); noRoom(err) {
			short = err
		} else if err != nil {
			return err
		}
		if !s.packing.Load() {
			return short // Until packs are allowed, the journal and the segments stay as they are.
		}
		if err := s.retireDamaged(); err != nil {
			return err
		}
		if worked, err := s.runPackJobs(); err != nil || !worked {
			return cmp.Or(err, short)
		}
		s.work.Unlock() // Let others have the lock: a conversion may take hours, and opening a queue under the ID of a deleted one needs it.
		s.work.Lock()
	}
}

// worthCompacting reports whether retiring the oldest journal files would free enough disk space to be worth it. Less is enough during a disk
// alarm.
func (s *Store) worthCompacting() bool {
	enough := int64(math.MaxInt64)
	if s.space.told.Load() { // publishers are blocked
		enough = s.space.floor
	}
	restated := s.restatedSize() // the bytes that retiring all journal files would log again
	if s.canEndAlarm(time.Now()) {
		enough = minJournalGain
	}
	return s.j.WorthCompacting(restated, enough)
}

// clear frees the memory and the files of a deleted queue.
func (s *Store) clear(q *queue) error {
	q.mu.Lock()
	q.release(0, ^uint64(0))
	q.mu.Unlock()
	s.paging.Lock()
	defer s.paging.Unlock()
	used := len(q.segs.Files())+len(q.spill.Files()) > 0
	if err := errors.Join(q.segs.Close(), q.spill.Close()); err != nil {
		return fmt.Errorf("close the segments of deleted queue %d: %w", q.id, err)
	}
	if !used && !q.durable {
		return nil
	}
	if err := errors.Join(s.fs.RemoveAll(s.queueDir(q.id)), s.fs.SyncDir(s.dir("queues"))); err != nil {
		return fmt.Errorf("remove the segments of deleted queue %d: %w", q.id, err)
	}
	return nil
}

// tidy deletes a queue's dead spill files.
func (s *Store) tidy(q *queue) error {
	for _, f := range q.spill.Files() {
		if f.Live == 0 {
			if err := q.dropSpill(f.ID); err != nil {
				return err
			}
		}
	}
	return nil
}

// dropSpill deletes a spill file if it still has no live message.
func (q *queue) dropSpill(id uint32) error {
	q.st.paging.Lock()
	defer q.st.paging.Unlock()
	q.mu.Lock()
	release := func(bool) error { return nil }
	for _, f := range q.spill.Files() {
		if f.ID == id && f.Live == 0 {
			release = q.spill.Detach(id)
		}
	}
	q.mu.Unlock()
	return release(true) // true: the file is deleted, not only closed
}

// forget deletes a queue that is not open. It logs the deletion, and leaves the memory and the files to the janitor. The caller holds s.mu.
func (s *Store) forget(q *queue) error {
	q.mu.Lock()
	defer q.mu.Unlock()
	delete(s.queues, q.id)
	q.gone = true
	var err error
	if q.durable {
		_, err = q.put(q.recordHead(record.TypeDelete), nil, false)
		s.j.Sync()
	}
	s.discard(q)
	if err != nil {
		return fmt.Errorf("delete queue %d: %w", q.id, err)
	}
	return nil
}

// lookup returns the queue with an ID, or nil.
func (s *Store) lookup(id backingqueue.ID) *queue {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.queues[id]
}

// all returns all queues of the store, open or not, in no particular order.
func (s *Store) all() []*queue {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Collect(maps.Values(s.queues))
}
