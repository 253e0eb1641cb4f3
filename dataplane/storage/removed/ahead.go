package removed

import (
	"fmt"
	"math"
	"path"
	"sync/atomic"

	"warren/dataplane/base/files/vfs"
	"warren/dataplane/storage/backingqueue"
	"warren/dataplane/storage/record"
	"warren/metadata/base/clock"
)

// Notes normally reach their files up to a second after the removal. The log ahead makes that safe, and is written before the journal's
// batch with the removal:
//
//   - It has the notes of operators' removals, so that a purge can be undone after any crash. One sync covers all files of the purge.
//   - For other removals it has only the time from which notes may be missing, which becomes a gap after a crash. That time stays valid for
//     many removals, so they rarely delay the journal.
//
// The log has two halves. While the notes of one half are written to their files, new records go to the other.

const (
	// rollMillis is the time between two clearings of the log, and quietMillis is how long after the last removal the log ceases to say
	// that notes may be missing.
	rollMillis  = 10_000
	quietMillis = 60_000
	// leadMillis lets the logged time also cover a removal that another master has stamped a little earlier.
	leadMillis = 2000
)

// aheadRecord is a record of the log ahead.
type aheadRecord struct {
	Notes []keyedNote `msgpack:"n"`
	// MissingFrom is the time from which notes may be missing, or Forever.
	MissingFrom clock.Even `msgpack:"m"`
	// LacksNotes says that even the notes of operators' removals may be missing from that time on, because the log had no room for them.
	LacksNotes bool `msgpack:"l,omitempty"`
}

type keyedNote struct {
	Key  record.Key `msgpack:"k"`
	Note *note      `msgpack:"n"`
}

// ahead is the state of the log ahead.
type ahead struct {
	// requested counts the changes of next, and written is the count that the log includes.
	requested, written atomic.Uint64

	// Shelf.mu guards these fields. lagging is the time of the removals since the last roll whose notes are not in the log.
	next    aheadRecord
	lagging Interval
	crashed bool        // the log was not empty at the start
	found   []keyedNote // the notes that the start has found in the log

	writing  vfs.DiskLock // guards halves and active
	halves   [2]recordLog
	active   int
	hasNotes [2]atomic.Bool // of each half

	// Shelf.work guards these fields.
	rolledAt, quietSince clock.Even
}

var never = Interval{From: Forever}

// request has the committer write what a new note needs in the log. The caller holds Shelf.mu.
func (a *ahead) request(key record.Key, n *note) {
	if n.byOperator() {
		a.next.Notes = append(a.next.Notes, keyedNote{key, n})
		a.requested.Add(1)
		return
	}
	a.lagging = a.lagging.hull(n.When)
	if n.When.From < a.next.MissingFrom {
		a.next.MissingFrom = n.When.From.Add(-leadMillis)
		a.requested.Add(1)
	}
}

// BeforeCommit writes the log ahead if necessary. The journal calls it before each batch. After a failure, the notes still wait in memory.
func (s *Shelf) BeforeCommit() {
	if s.ahead.written.Load() != s.ahead.requested.Load() {
		_ = s.writeAhead() // the tending meets the same failure, and logs it
	}
}

func (s *Shelf) writeAhead() error {
	a := &s.ahead
	a.writing.Lock()
	defer a.writing.Unlock()
	s.mu.Lock()
	next, requested := a.next, a.requested.Load()
	a.next.Notes = nil
	s.mu.Unlock()
	defer a.written.Store(requested)
	if len(next.Notes) == 0 && next.MissingFrom == Forever {
		return nil
	}
	if err := s.makeDir(); err != nil {
		return err
	}
	if len(next.Notes) > 0 {
		a.hasNotes[a.active].Store(true)
	}
	half := &a.halves[a.active]
	batch, _ := half.encode(nil, &next)
	err := half.write(batch)
	if err == nil {
		return nil
	}
	// The store's reserve is meant for removals, so only the time of the notes may use it.
	short := aheadRecord{MissingFrom: next.MissingFrom, LacksNotes: len(next.Notes) > 0}
	for _, n := range next.Notes {
		short.MissingFrom = min(short.MissingFrom, n.Note.When.From)
	}
	batch, _ = half.encode(nil, &short)
	for vfs.IsDiskFull(half.write(batch)) && s.o.MakeRoom() {
	}
	return err
}

// roll writes the pending notes, and then clears the half of the log that has covered them. With final, no removal follows. The caller holds
// s.work.
func (s *Shelf) roll(final bool) error {
	a := &s.ahead
	a.rolledAt = s.now
	a.writing.Lock()
	old, hasNotes := &a.halves[a.active], &a.hasNotes[a.active]
	a.active = 1 - a.active
	a.writing.Unlock()
	s.mu.Lock()
	covered := a.lagging
	a.lagging = never
	s.mu.Unlock()
	if covered != never {
		a.quietSince = s.now
	}
	err := s.writeNotes()
	if err == nil {
		err = s.saveIfChanged() // the gap that the log has caused at the start must outlast the log
	}
	s.mu.Lock()
	if err != nil {
		a.lagging = a.lagging.hull(covered)
	} else if !final && s.now.Sub(a.quietSince) < quietMillis {
		a.next.MissingFrom = min(a.lagging.From, s.now).Add(-leadMillis)
	} else {
		a.next.MissingFrom = a.lagging.From
	}
	s.mu.Unlock()
	if err == nil {
		err = s.writeAhead()
	}
	if err != nil || old.size == 0 && !hasNotes.Load() {
		return err
	}
	old.size = 0
	err = old.write(nil)
	hasNotes.Store(err != nil)
	return err
}

// writeAllNotes is writeNotes, but also takes the notes out of the log. A start would otherwise count them twice, or miss their file after
// a sieve. The caller holds s.work.
func (s *Shelf) writeAllNotes() error {
	err := s.writeNotes()
	for range s.ahead.halves {
		if err == nil && (s.ahead.hasNotes[0].Load() || s.ahead.hasNotes[1].Load()) {
			err = s.roll(false)
		}
	}
	return err
}

// readAhead reads the log at a start.
func (s *Shelf) readAhead() {
	a := &s.ahead
	gap := Gap{Interval{Forever, Forever}, backingqueue.AnyCause &^ backingqueue.ByOperator, Crashed}
	for i := range a.halves {
		a.halves[i] = recordLog{fs: s.o.FS, path: path.Join(s.o.Dir, fmt.Sprint("AHEAD.", i))}
		visit := func(r *aheadRecord, _ extent) {
			a.found, gap.When.From, a.crashed = append(a.found, r.Notes...), min(gap.When.From, r.MissingFrom), true
			a.hasNotes[i].Store(true)
			if r.LacksNotes {
				gap.Causes = backingqueue.AnyCause
			}
		}
		if _, err := readLog(&a.halves[i], visit); err != nil {
			visit(&aheadRecord{MissingFrom: s.state.Alive.Add(-rollMillis), LacksNotes: true}, extent{})
		}
	}
	for _, n := range a.found {
		s.fileOf(n.Key) // so that the store's recovery offers the file
	}
	if gap.When.From != Forever {
		s.addNodeGap(gap)
		s.state.NodeGaps[len(s.state.NodeGaps)-1].LastQueue = math.MaxUint64 // until the queues are known
	}
}

// Recovered is called once the store has rebuilt the given queues. holds reports whether a queue has a message at a position, as after a removal
// that a crash has undone.
func (s *Shelf) Recovered(queues []backingqueue.ID, holds func(queue backingqueue.ID, seq uint64) bool) {
	s.restorePeriods(queues)
	for _, found := range s.ahead.found {
		n := *found.Note
		n.Where, n.Bytes = record.Locations{}, 0
		for l := range found.Note.Where.All {
			if !holds(n.Queue.ID, l.Seq) {
				n.add(l)
			}
		}
		switch f := s.fileOf(found.Key); {
		case s.isForgotten(&n):
			f.erase = true
		case n.Where.Len() > 0:
			f.pending = append(f.pending, &n)
			f.count(&n)
		}
	}
	s.ahead.found = nil
	for _, f := range s.files {
		// A crash between the giving up of a file and the recording of its gap leaves notes without messages.
		f.lost = f.lost || (f.size == 0 && s.o.OpenLive(f.key) == nil)
	}
}
