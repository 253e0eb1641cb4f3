package store

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"sync"

	"warren/dataplane/backingqueue"
	"warren/dataplane/backingqueue/record"
)

// chores are what the janitor has to do besides looking at the journal's size.
type chores struct {
	mu        sync.Mutex
	untidy    map[*queue]struct{}     // has files that are dead or sparse
	deleted   []*queue                // deleted: memory and files are to be given back
	uncleared map[backingqueue.ID]int // of each queue: how many deletions are not cleared yet
}

func (s *Store) untidy(q *queue) {
	s.chores.mu.Lock()
	if s.chores.untidy == nil {
		s.chores.untidy = map[*queue]struct{}{}
	}
	s.chores.untidy[q] = struct{}{}
	s.chores.mu.Unlock()
	s.kick(s.tendC)
}

func (s *Store) discard(q *queue) {
	s.chores.mu.Lock()
	s.chores.deleted = append(s.chores.deleted, q)
	if s.chores.uncleared == nil {
		s.chores.uncleared = map[backingqueue.ID]int{}
	}
	s.chores.uncleared[q.id]++
	s.chores.mu.Unlock()
	s.kick(s.tendC)
}

// cleared notes that a deleted queue left nothing.
func (c *chores) cleared(id backingqueue.ID) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.uncleared[id]--
	if c.uncleared[id] == 0 {
		delete(c.uncleared, id)
	}
}

// inherited says whether an earlier life of a queue still has files.
func (c *chores) inherited(id backingqueue.ID) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.uncleared[id] > 0
}

// takeDeleted takes the deletions of one queue off the list.
func (c *chores) takeDeleted(id backingqueue.ID) (mine []*queue) {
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

// makeRoom clears what earlier lives of a queue left, before a new one begins: it uses the same directory, and the journal must
// say that the old one ended.
func (s *Store) makeRoom(id backingqueue.ID) error {
	if !s.chores.inherited(id) {
		return nil
	}
	s.work.Lock()
	defer s.work.Unlock()
	return s.clearAll(s.chores.takeDeleted(id))
}

// clearAll clears deleted queues; work is held.
func (s *Store) clearAll(deleted []*queue) error {
	if len(deleted) == 0 {
		return nil
	}
	// Were the files gone before the queue is, a crash would find a queue without them.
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

// take empties the list of chores.
func (c *chores) take() (untidy map[*queue]struct{}, deleted []*queue) {
	c.mu.Lock()
	defer c.mu.Unlock()
	untidy, deleted = c.untidy, c.deleted
	c.untidy, c.deleted = nil, nil
	return untidy, deleted
}

// giveBack puts on the list what could not be done.
func (c *chores) giveBack(untidy map[*queue]struct{}, deleted []*queue) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.untidy == nil {
		c.untidy = map[*queue]struct{}{}
	}
	maps.Copy(c.untidy, untidy)
	c.deleted = append(deleted, c.deleted...)
}

// startHelpers starts the janitor, the pager and the scrubber; stop ends them and waits.
func (s *Store) startHelpers() {
	if s.o.Passive {
		return
	}
	s.helpers.Go(s.scrub)
	s.help(s.tendC, func() error {
		s.noteJournal()
		err := s.tend()
		s.undone.Store(noRoom(err))
		return err
	})
	s.help(s.pageC, s.page)
}

// help runs work whenever it is asked for. What finds no room on the disk is tried again when it is asked for again, which Usage does
// while there is little, or something is undone.
func (s *Store) help(asked <-chan struct{}, work func() error) {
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

func (s *Store) stop() {
	s.stopping.Store(true)
	close(s.end)
	s.kick(s.tendC)
	s.kick(s.pageC)
	s.helpers.Wait()
	if s.burst.over != nil {
		s.burst.over.Stop()
	}
}

// tend does what has to be done now. What was deleted goes first: its directory must be gone before the journal forgets
// that it was deleted. A queue that finds no room to be tidied waits for the next time: the rest of the work may make some.
func (s *Store) tend() error {
	s.work.Lock()
	defer s.work.Unlock()
	defer s.returnReserve()
	var short error
	waiting := map[*queue]struct{}{}
	defer s.chores.giveBack(waiting, nil)
	for {
		s.probeQuota()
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
		if err := s.raiseLayout(); err != nil {
			return err
		}
		step := s.tendSegments
		if s.packing.Load() {
			step = s.tendPacks
		}
		if worked, err := step(); err != nil || !worked {
			return cmp.Or(err, short)
		}
		s.work.Unlock() // a conversion may take hours, and a queue that begins again waits for the lock
		s.work.Lock()
	}
}

// wasteful says whether it makes room to retire the oldest journal files.
func (s *Store) wasteful() bool {
	enough := int64(math.MaxInt64)
	if s.space.told.Load() { // publishers wait
		enough = s.space.floor
	}
	restated := s.restatedSize()
	if s.reclaims() {
		enough = leastFromJournal
	}
	return s.j.Wasteful(restated, enough)
}

// clear gives back what a deleted queue held.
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

// tidy gives back what the queue's own files waste.
func (s *Store) tidy(q *queue) error {
	for _, f := range q.spill.Files() {
		if f.Live == 0 {
			if err := q.dropSpill(f.ID); err != nil {
				return err
			}
		}
	}
	if s.packing.Load() {
		return nil
	}
	return s.tidySegments(q)
}

// dropSpill drops a file of transient messages, if it is dead still.
func (q *queue) dropSpill(id uint32) error {
	q.st.paging.Lock()
	defer q.st.paging.Unlock()
	q.mu.Lock()
	unlink := func() error { return nil }
	for _, f := range q.spill.Files() {
		if f.ID == id && f.Live == 0 {
			unlink = q.spill.Detach(id)
		}
	}
	q.mu.Unlock()
	return unlink()
}

// forget drops a queue that is not open for good; s.mu is held.
func (s *Store) forget(q *queue) error {
	q.mu.Lock()
	defer q.mu.Unlock()
	delete(s.queues, q.id)
	q.gone = true
	var err error
	if q.durable {
		_, err = q.put(q.begin(record.TypeDelete), nil, false)
		s.j.Sync()
	}
	s.discard(q)
	if err != nil {
		return fmt.Errorf("delete queue %d: %w", q.id, err)
	}
	return nil
}

// lookup is the queue, if there is one.
func (s *Store) lookup(id backingqueue.ID) *queue {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.queues[id]
}

func (s *Store) all() []*queue {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Collect(maps.Values(s.queues))
}
