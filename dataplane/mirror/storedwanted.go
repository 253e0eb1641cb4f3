package mirror

import (
	"fmt"
	"slices"

	"warren/dataplane/base/fastmsgpack"
	"warren/dataplane/storage/backingqueue"
)

// This file stores the positions of a queue's lost ("wanted") messages. A copy's stored metadata, the meta, has room for only
// Limits.WantedRanges runs of them. Beyond that it holds a coarse list, which covers other positions too. The exact list is then stored in
// separate records: one list of runs for each chunk of the positionSet, and a head that makes the lists valid.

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

// saveWanted stores the changes of the wanted positions, and calls writeMeta with the number of runs that the meta is to name.
//
// While a backlog returns, positions are only removed. Then just the lists that have changed are written, and any mixture of old and new
// lists that a crash may leave covers all wanted positions. For any other change, the head is deleted first and written last, so that a
// crash leaves either a whole exact list or only the meta's coarse one.
func (r *Replica) saveWanted(writeMeta func(runs int) error) error {
	w, s, lost := &r.storedWanted, r.records(), &r.meta.lost
	changed, shrunk := lost.wanted.takeChanges()
	var head *wantedHead
	if r.limits.NoteReached("WantedRanges", lost.wanted.runs > r.limits.WantedRanges) {
		head = &wantedHead{lists: len(lost.wanted.chunks), more: lost.more}
	}
	differs := func(i int) bool { return lost.wanted.chunks[i].list() != w.lists[i] }
	if head != nil && w.head != nil && *head == *w.head && (shrunk || !slices.ContainsFunc(changed, differs)) {
		if err := w.putLists(s, &lost.wanted, changed); err != nil {
			return err
		}
		return writeMeta(1)
	}
	if w.head == nil { // the stored lists are out of date
		changed = changed[:0]
		for i := range lost.wanted.chunks {
			changed = append(changed, i)
		}
	} else if err := s.deleteWantedHead(); err != nil {
		return err
	}
	if err := writeMeta(r.limits.WantedRanges); err != nil {
		return err
	}
	if w.head = head; head == nil {
		return w.resize(s, 0)
	}
	if err := w.resize(s, head.lists); err != nil {
		return err
	}
	if err := w.putLists(s, &lost.wanted, changed); err != nil {
		return err
	}
	return s.putWantedHead(*head)
}

// list returns the stored form of a chunk.
func (c positionChunk) list() string { return string(appendRanges(nil, c.runs)) }

// resize deletes the lists beyond a number, or makes places for that many.
func (w *wantedRecords) resize(s recordStore, lists int) error {
	for i := lists; i < len(w.lists); i++ {
		if err := s.deleteWantedList(i); err != nil {
			return err
		}
	}
	kept := min(lists, len(w.lists))
	w.lists = slices.Concat(w.lists[:kept], make([]string, lists-kept))
	return nil
}

// putLists writes those of the chunks with the given indexes that differ from their stored lists.
func (w *wantedRecords) putLists(s recordStore, wanted *positionSet, indexes []int) error {
	for _, i := range indexes {
		if list := wanted.chunks[i].list(); list != w.lists[i] {
			if err := s.putWantedList(i, list); err != nil {
				return err
			}
			w.lists[i] = list
		}
	}
	return nil
}

// refine replaces the coarse list in lost with the exact one, if that is stored.
func (w *wantedRecords) refine(lost *lostMessages) error {
	if w.head == nil {
		return nil
	}
	if w.head.lists != len(w.lists) {
		return fmt.Errorf("read lost positions: %w: %d of %d records are there", ErrDefect, len(w.lists), w.head.lists)
	}
	var exact []backingqueue.Range
	for _, list := range w.lists {
		r := fastmsgpack.NewReader([]byte(list))
		exact = append(exact, readRanges(&r)...)
		if err := r.Err(); err != nil {
			return fmt.Errorf("read lost positions: %w", err)
		}
	}
	lost.wanted, lost.more = newPositionSet(exact), w.head.more
	return nil
}
