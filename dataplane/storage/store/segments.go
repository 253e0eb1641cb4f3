package store

import (
	"cmp"
	"errors"
	"time"

	"warren/dataplane/storage/journal"
	"warren/dataplane/storage/segment"
)

// Until UsePacks, the store writes what older builds can read: messages that outlive the journal are copied to segments of their
// queues. This file and move.go are the janitor's work in that layout.

// tendSegments retires one journal file, if one is due.
func (s *Store) tendSegments() (worked bool, err error) {
	f, ok, err := s.oldest()
	if err != nil || !ok || s.stopping.Load() {
		return false, err
	}
	return true, s.retireToSegments(f)
}

// oldest is the journal file that is to go next, if there is one. While the disk has little room, files go as long as the journal is
// wasteful, the current one included.
func (s *Store) oldest() (f journal.FileInfo, ok bool, err error) {
	complete, tight := len(s.j.Complete()), s.space.tight.Load()
	due := complete > s.o.JournalFiles || (tight && s.wasteful())
	if !due || (!tight && s.waitsForBurst()) {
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

// stillStuck reports whether another attempt to retire a journal file is pointless: the last attempt found no disk space, more than three
// quarters of the entries of that time are still alive, and their size still does not fit.
func (s *Store) stillStuck(f journal.FileInfo) bool {
	if s.stuck.ID != f.ID || f.Live <= s.stuck.Live/4*3 {
		return false
	}
	room := s.space.left.Load() - s.j.Ahead()
	if s.wasteful() {
		room += s.leeway()
	}
	return room < s.stuck.Size
}

// tidySegments drops the queue's dead segment files and writes sparse ones again.
func (s *Store) tidySegments(q *queue) error {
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

// wasteful returns the oldest segment that should be deleted or rewritten. A dead segment qualifies, but the active one only if no older
// segment is left. If sparse is set, a sparse segment that takes no more records qualifies too.
func (q *queue) wasteful(sparse bool) (segment.Info, bool) {
	q.mu.Lock()
	gone := q.gone
	q.mu.Unlock()
	if gone {
		return segment.Info{}, false
	}
	files := q.segs.Files()
	for i, f := range files {
		droppable := f.Live == 0 && (!f.Active || i == 0)
		rewritable := sparse && !f.Active && segment.Sparse(f.Live, f.Entries)
		if droppable || rewritable {
			return f, true
		}
	}
	return segment.Info{}, false
}

// rewrite moves what a segment file still has to the newest one, and drops it.
func (s *Store) rewrite(q *queue, f segment.Info) error {
	if err := s.j.Full(); err != nil {
		return err // the file could be detached, but not deleted
	}
	m := newMover(s)
	concernsOlderFiles := f.Controls && len(q.segs.Spans(f.ID)) > 0
	if f.Live > 0 || concernsOlderFiles {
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
	release := q.segs.Detach(f.ID)
	err := q.putState()
	q.mu.Unlock()
	if err == nil {
		err = s.j.Flush()
	}
	return errors.Join(err, release(err == nil))
}

// retireToSegments moves what is alive in the oldest journal file, logs again what else only that file says, and
// drops the file.
func (s *Store) retireToSegments(f journal.FileInfo) error {
	m := newMover(s)
	stale := s.concerned(f.ID)
	if f.Live > 0 || len(stale.segmented) > 0 {
		holes, err := m.pickJournal(f.ID)
		if err != nil {
			return err
		}
		if len(holes) > 0 {
			if err := s.condemnIn(f.ID, holes, stale.all); err != nil {
				return err
			}
			for _, q := range stale.segmented {
				m.restate(q)
			}
		}
		if err := m.write(s.wasteful()); err != nil {
			if noRoom(err) {
				s.stuck, s.stuck.Size, s.stuckAt = f, m.size(), cmp.Or(s.stuckAt, time.Now())
			}
			return err
		}
		s.stuckAt = time.Time{}
	}
	for _, g := range m.queues {
		stale.stated[g.q] = true
	}
	for q := range stale.stated {
		q.mu.Lock()
		var err error
		if !q.gone {
			err = q.putState()
		}
		q.mu.Unlock()
		if err != nil {
			return err
		}
	}
	if err := s.j.Flush(); err != nil {
		return err
	}
	return s.j.Drop(f.ID, s.space.tight.Load())
}

// concern lists the queues that retiring a journal file affects.
type concern struct {
	all       []*queue
	stated    map[*queue]bool // their State is in the file
	segmented []*queue        // they have segments, so removals may matter
}

// concerned returns the queues that retiring the given journal file affects.
func (s *Store) concerned(file uint32) concern {
	c := concern{stated: map[*queue]bool{}}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, q := range s.queues {
		c.all = append(c.all, q)
		q.mu.Lock()
		if q.durable && q.stateFile <= file {
			c.stated[q] = true
		}
		if len(q.segs.Files()) > 0 {
			c.segmented = append(c.segmented, q)
		}
		q.mu.Unlock()
	}
	return c
}
