package store

import (
	"cmp"
	"errors"
	"time"

	"warren/dataplane/storage/journal"
	"warren/dataplane/storage/segment"
)

// Until UsePacks is called, the store writes the layout that older builds can read. In that layout, the janitor retires an old journal file
// by copying its live messages to segments, which are files of a single queue. A file is dead if it has no live messages, and sparse if it
// has few. This file and move.go contain that work of the janitor.

// retireOneToSegments retires one journal file, if one is due.
func (s *Store) retireOneToSegments() (worked bool, err error) {
	f, ok, err := s.oldest()
	if err != nil || !ok || s.stopping.Load() {
		return false, err
	}
	return true, s.retireToSegments(f)
}

// oldest returns the journal file that should be retired next, if one is due. While the disk has little room (tight), files are retired as
// long as that frees enough space (Store.worthCompacting), the current file included. Otherwise a burst of publishes may postpone the retirement.
func (s *Store) oldest() (f journal.FileInfo, ok bool, err error) {
	complete, tight := len(s.j.ClosedFiles()), s.space.nearAlarm.Load()
	due := complete > s.o.JournalFiles || (tight && s.worthCompacting())
	if !due || (!tight && s.waitsForBurst()) {
		return f, false, nil
	}
	if complete == 0 {
		// RotateAndFlush completes the current file, so that it can be retired.
		if err := s.j.RotateAndFlush(); err != nil {
			return f, false, err
		}
	}
	f = s.j.Files()[0]
	return f, !tight || !s.retryIsPointless(f), nil
}

// retryIsPointless reports whether another attempt to retire a journal file is pointless: the last attempt found no disk space, more than three
// quarters of the entries of that time are still alive, and their size still does not fit.
func (s *Store) retryIsPointless(f journal.FileInfo) bool {
	// s.stuck describes the file of the last attempt that found no room, and its Size is the room that the attempt needed.
	if s.stuck.ID != f.ID || f.Live <= s.stuck.Live/4*3 {
		return false
	}
	// Space that the journal has allocated ahead is not available. A copy that frees space may also use some of the space that is kept back
	// from messages.
	room := s.space.left.Load() - s.j.PreallocatedBytes()
	if s.worthCompacting() {
		room += s.janitorHeadroom()
	}
	return room < s.stuck.Size
}

// tidySegments drops the queue's dead segment files and writes sparse ones again.
func (s *Store) tidySegments(q *queue) error {
	var short error // After a sparse file has found no room, dead files are still deleted.
	for {
		f, ok := q.segmentToCompact(short == nil)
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

// segmentToCompact returns the oldest segment that should be deleted or rewritten. A dead segment qualifies, but the active one only if no older
// segment is left. If sparse is set, a sparse segment that takes no more records qualifies too.
func (q *queue) segmentToCompact(sparse bool) (segment.Info, bool) {
	q.mu.Lock()
	gone := q.gone
	q.mu.Unlock()
	if gone {
		return segment.Info{}, false
	}
	files := q.segs.Files()
	for i, f := range files {
		droppable := f.Live == 0 && (!f.Active || i == 0)
		rewritable := sparse && !f.Active && segment.IsSparse(f.Live, f.Entries)
		if droppable || rewritable {
			return f, true
		}
	}
	return segment.Info{}, false
}

// rewrite copies the live records of a segment to the queue's newest segment, and deletes the old one.
func (s *Store) rewrite(q *queue, f segment.Info) error {
	if err := s.j.Full(); err != nil {
		return err // the file could be detached, but not deleted
	}
	m := newMover(s)
	// HasControlRecords are removals and delivered marks, which may apply to messages in older segments.
	concernsOlderFiles := f.HasControlRecords && len(q.segs.Spans(f.ID)) > 0
	if f.Live > 0 || concernsOlderFiles {
		holes, err := m.pickSegment(q, f.ID)
		if err != nil {
			return err
		}
		// Holes are damaged parts of the file. They may have held removals, so m.restate writes the queue's removals again.
		if len(holes) > 0 {
			if err := s.dropDamagedIn(f.ID, holes, []*queue{q}); err != nil {
				return err
			}
			m.restate(q)
		}
		// The records about to be written reflect the queue's current state, so they must not become durable before the journal has.
		if err := s.j.Flush(); err != nil {
			return err
		}
	}
	if err := m.write(true); err != nil { // true: the copy frees space, so it may use the space that is kept back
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
	return errors.Join(err, release(err == nil)) // the file is deleted only if the new State is durable
}

// retireToSegments copies the live messages of the oldest journal file to segments, logs the States (the records that describe the queues)
// that depend on that file again, and deletes the file.
func (s *Store) retireToSegments(f journal.FileInfo) error {
	m := newMover(s)
	stale := s.affectedBy(f.ID)
	if f.Live > 0 || len(stale.segmented) > 0 {
		holes, err := m.pickJournal(f.ID)
		if err != nil {
			return err
		}
		if len(holes) > 0 {
			if err := s.dropDamagedIn(f.ID, holes, stale.all); err != nil {
				return err
			}
			for _, q := range stale.segmented {
				m.restate(q)
			}
		}
		if err := m.write(s.worthCompacting()); err != nil {
			if noRoom(err) {
				s.stuck, s.stuck.Size, s.stuckAt = f, m.size(), cmp.Or(s.stuckAt, time.Now())
			}
			return err
		}
		s.stuckAt = time.Time{}
	}
	for _, g := range m.queues {
		stale.withState[g.q] = true
	}
	for q := range stale.withState {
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
	return s.j.Drop(f.ID, s.space.nearAlarm.Load()) // on a tight disk, the space is freed at once
}

// affectedQueues lists the queues that retiring a journal file affects.
type affectedQueues struct {
	all       []*queue
	withState map[*queue]bool // the queues whose newest State is in the file
	segmented []*queue        // the queues with segments, to which the file's removals may apply
}

// affectedBy returns the queues that retiring the given journal file affects.
func (s *Store) affectedBy(file uint32) affectedQueues {
	c := affectedQueues{withState: map[*queue]bool{}}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, q := range s.queues {
		c.all = append(c.all, q)
		q.mu.Lock()
		if q.durable && q.stateFile <= file {
			c.withState[q] = true
		}
		if len(q.segs.Files()) > 0 {
			c.segmented = append(c.segmented, q)
		}
		q.mu.Unlock()
	}
	return c
}
