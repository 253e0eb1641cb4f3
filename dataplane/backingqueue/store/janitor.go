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
	"warren/dataplane/backingqueue/journal"
	"warren/dataplane/backingqueue/record"
	"warren/dataplane/backingqueue/segment"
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
		f, ok, err := s.oldest()
		if err != nil || !ok || s.stopping.Load() {
			return cmp.Or(err, short)
		}
		if err := s.retire(f); err != nil {
			return err
		}
	}
}

// oldest is the journal file that is to go next, if there is one. While the disk has little room, files go as long as the journal is
// wasteful, the current one included.
func (s *Store) oldest() (f journal.FileInfo, ok bool, err error) {
	complete, tight := len(s.j.Complete()), s.space.tight.Load()
	if complete <= s.o.JournalFiles && !(tight && s.wasteful()) || !tight && s.waitsForBurst() {
		return f, false, nil
	}
	if complete == 0 {
		if err := s.j.Turn(); err != nil {
			return f, false, err
		}
	}
	f = s.j.Files()[0]
	return f, !tight || !s.stillStuck(f), nil
}

// stillStuck says whether a file that found no room need not be tried again: most of it is still alive, and that does not fit.
func (s *Store) stillStuck(f journal.FileInfo) bool {
	if s.stuck.ID != f.ID || f.Live <= s.stuck.Live/4*3 {
		return false
	}
	room := s.space.left.Load() - s.j.Ahead()
	if s.wasteful() {
		_, leeway := s.leeway()
		room += leeway
	}
	return room < s.stuck.Size
}

// wasteful says whether it makes room to retire the oldest journal files.
func (s *Store) wasteful() bool {
	var states int64
	for _, q := range s.all() {
		q.mu.Lock()
		states += int64(q.stateSize)
		q.mu.Unlock()
	}
	enough := int64(math.MaxInt64)
	if s.space.told.Load() { // publishers wait
		enough = s.space.floor
	}
	return s.j.Wasteful(states, enough)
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

// tidy drops the queue's dead segment files and writes sparse ones again.
func (s *Store) tidy(q *queue) error {
	for _, f := range q.spill.Files() {
		if f.Live == 0 {
			if err := q.dropSpill(f.ID); err != nil {
				return err
			}
		}
	}
	var short error // after a sparse file has found no room, dead ones still go
	for {
		f, ok := q.wasteful(short == nil)
		if !ok || s.stopping.Load() {
			return short
		}
		if err := s.rewrite(q, f); noRoom(err) && short == nil {
			short = err
		} else if err != nil {
			return err
		}
	}
}

// wasteful picks the oldest segment file that should go: a dead one, or, with sparse, a sparse one that is no longer written.
func (q *queue) wasteful(sparse bool) (segment.Info, bool) {
	q.mu.Lock()
	gone := q.gone
	q.mu.Unlock()
	if gone {
		return segment.Info{}, false
	}
	files := q.segs.Files()
	for i, f := range files {
		if f.Live == 0 && (!f.Active || i == 0) || sparse && !f.Active && segment.Sparse(f.Live, f.Entries) {
			return f, true
		}
	}
	return segment.Info{}, false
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

// rewrite moves what a segment file still has to the newest one, and drops it.
func (s *Store) rewrite(q *queue, f segment.Info) error {
	if err := s.j.Full(); err != nil {
		return err // the file could be detached, but not deleted
	}
	m := newMover(s)
	if f.Live > 0 || f.Controls && len(q.segs.Spans(f.ID)) > 0 {
		holes, err := m.pickSegment(q, f.ID)
		if err != nil {
			return err
		}
		if len(holes) > 0 {
			if err := s.condemnIn(f.ID, holes, []*queue{q}); err != nil {
				return err
			}
			m.restate(q)
		}
		// What is about to be written says what the queue is like now: that must not get ahead of the journal.
		if err := s.j.Flush(); err != nil {
			return err
		}
	}
	if err := m.write(true); err != nil {
		return err
	}
	q.mu.Lock()
	if q.gone {
		q.mu.Unlock()
		return nil
	}
	unlink := q.segs.Detach(f.ID)
	err := q.putState()
	q.mu.Unlock()
	if err != nil {
		return err
	}
	if err := s.j.Flush(); err != nil {
		return err
	}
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
