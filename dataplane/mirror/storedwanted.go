package mirror

import (
	"fmt"
	"slices"

	"warren/dataplane/base/fastmsgpack"
	"warren/dataplane/storage/backingqueue"
)

// This file stores the positions of a queue's lost ("wanted") messages. A copy's stored metadata, the meta, has room for only
// Limits.WantedRanges runs of them. Beyond that it holds a coarse list, which covers other positions too. The exact list is then stored in
// separate records: lists of runs, and a head. The head is deleted before anything else changes, and is written last. So after a crash at
// any point, either the exact list is complete or the coarse one is used.

// runsPerRecord is how many runs one list has.
const runsPerRecord = 256

// wantedRecords is the exact list of lost positions, in the form of records.
type wantedRecords struct {
	lists []string
	head  *wantedHead // nil if the lists are not valid
}

// wantedHead is the record that makes the lists valid, and says how many there are.
type wantedHead struct {
	lists int
	more  bool // the true value of lostMessages.more, which a coarse list always sets
}

// exactRecords returns the records that hold the exact list of lost positions. There are none if the meta has room for the list.
func (r *Replica) exactRecords() (records wantedRecords) {
	lost := &r.meta.lost
	fits := !r.limits.NoteReached("WantedRanges", len(lost.wanted) > r.limits.WantedRanges)
	if fits {
		return records
	}
	for runs := range slices.Chunk(lost.wanted, runsPerRecord) {
		records.lists = append(records.lists, string(appendRanges(nil, runs)))
	}
	records.head = &wantedHead{lists: len(records.lists), more: lost.more}
	return records
}

// replace changes the stored records to next, and calls writeMeta. If the records change, the head is deleted first and written
// last, so that a crash leaves either a whole exact list or only the meta's coarse one.
func (w *wantedRecords) replace(s recordStore, next wantedRecords, writeMeta func() error) error {
	if w.head != nil && next.head != nil && *w.head == *next.head && slices.Equal(w.lists, next.lists) {
		return writeMeta()
	}
	if w.head != nil {
		if err := s.deleteWantedHead(); err != nil {
			return err
		}
	}
	if err := writeMeta(); err != nil {
		return err
	}
	for i := range max(len(w.lists), len(next.lists)) {
		var err error
		switch {
		case i >= len(next.lists):
			err = s.deleteWantedList(i)
		case i >= len(w.lists) || w.lists[i] != next.lists[i]:
			err = s.putWantedList(i, next.lists[i])
		}
		if err != nil {
			return err
		}
	}
	*w = next
	if next.head == nil {
		return nil
	}
	return s.putWantedHead(*next.head)
}

// refine replaces the coarse list in lost with the exact one, if that is stored.
func (w *wantedRecords) refine(lost *lostMessages) error {
	if w.head == nil {
		return nil
	}
	if w.head.lists != len(w.lists) {
		return fmt.Errorf("read lost positions: %w: %d of %d records are there", ErrDefect, len(w.lists), w.head.lists)
	}
	lost.wanted, lost.more = nil, w.head.more
	for _, list := range w.lists {
		r := fastmsgpack.NewReader([]byte(list))
		lost.wanted = backingqueue.JoinRanges(lost.wanted, readRanges(&r)...)
		if err := r.Err(); err != nil {
			return fmt.Errorf("read lost positions: %w", err)
		}
	}
	return nil
}
