package mirror

import (
	"maps"
	"slices"

	"warren/dataplane/storage/backingqueue"
)

// This file keeps a copy's table of origins. For each origin, the copy's stored state (meta) also has two records. losses holds the number
// up to which publishes may have been lost, and refused holds the numbers that were nacked. Both keep a repeat of such a publish from being
// confirmed as a duplicate.

// originTable is the table of origins in memory; the backing queue keeps it durably. The table has each origin's latest publish number, so
// that a master recognises repeats.
type originTable struct {
	byRef map[uint64]*originState
	byID  map[backingqueue.OriginID]*originState // nil until find needs it, which it does only at a master
}

// originState is one origin. Origin.Number is the highest publish number that was taken. The other fields concern the master's
// present term.
type originState struct {
	backingqueue.Origin
	attached  bool   // the origin may publish in this term
	confirmed uint64 // highest number reported to the queue process as confirmable
	due       uint64 // highest number that is about to be reported
}

func (t *originTable) load(os []backingqueue.Origin) {
	t.byRef, t.byID = map[uint64]*originState{}, nil
	for _, o := range os {
		t.put(o)
	}
}

func (t *originTable) put(o backingqueue.Origin) *originState {
	s := &originState{Origin: o}
	t.byRef[o.Ref] = s
	if t.byID != nil {
		t.byID[o.ID] = s
	}
	return s
}

// find returns nil for an origin that is not open.
func (t *originTable) find(id backingqueue.OriginID) *originState {
	if t.byID == nil {
		t.byID = make(map[backingqueue.OriginID]*originState, len(t.byRef))
		for _, ref := range t.refs() {
			t.byID[t.byRef[ref].ID] = t.byRef[ref]
		}
	}
	return t.byID[id]
}

func (t *originTable) drop(s *originState) {
	delete(t.byRef, s.Ref)
	if t.byID[s.ID] == s {
		delete(t.byID, s.ID)
	}
}

// refs are the refs of all origins, ascending.
func (t *originTable) refs() []uint64 {
	refs := make([]uint64, 0, len(t.byRef))
	for ref := range t.byRef {
		refs = append(refs, ref)
	}
	slices.Sort(refs)
	return refs
}

// open applies the operation OriginOpened. The origin is known as ref, and its publishes up to number will not be repeated.
func (r *Replica) open(ref, number uint64, id backingqueue.OriginID) error {
	s := r.origin.byRef[ref]
	changed := false
	if s == nil {
		s = r.origin.put(backingqueue.Origin{Ref: ref, ID: id, Number: number})
		changed = true
	}
	if number > s.Number {
		s.Number, changed = number, true
	}
	r.meta.settle(ref, number) // forgets the losses and refusals up to number
	r.meta.nextRef = max(r.meta.nextRef, ref+1)
	if ref >= r.storedNextRef { // the disk does not know yet that this ref is used
		if err := r.saveMeta(); err != nil {
			return err
		}
	}
	if !changed {
		return nil
	}
	if _, err := r.q.SetOrigin(s.Origin); err != nil {
		return r.failed("log an origin", err)
	}
	return nil
}

// refuse applies the operation Refused. It stores the refusal before the origin's new number, so that no crash leaves the number without
// the refusal.
func (r *Replica) refuse(s *originState, number uint64) error {
	r.meta.refuse(s.Ref, number, r.limits)
	if err := r.saveMeta(); err != nil {
		return err
	}
	s.Number = number
	if _, err := r.q.SetOrigin(s.Origin); err != nil {
		return r.failed("log a refused publish", err)
	}
	return nil
}

// close applies OriginClosed.
func (r *Replica) close(s *originState) error {
	r.origin.drop(s)
	r.meta.settle(s.Ref, ^uint64(0)) // forgets all of its losses and refusals
	if _, err := r.q.CloseOrigin(s.Ref); err != nil {
		return r.failed("close an origin", err)
	}
	return nil
}

// assumeUnstoredLosses is called when a copy is opened. If the stored list of origins with losses is full, older origins may have been cut
// from it, so they are all assumed to have losses. Otherwise a repeat of a refused or lost publish could be confirmed.
func (r *Replica) assumeUnstoredLosses() {
	if len(r.meta.losses) < r.limits.LossOrigins {
		return
	}
	lowest := slices.Min(slices.Collect(maps.Keys(r.meta.losses)))
	for ref, s := range r.origin.byRef {
		if ref < lowest && s.Number > 0 {
			r.meta.losses[ref] = s.Number
		}
	}
}

// forgetClosed drops the losses and refusals that the stored meta still has of origins that are closed.
func (r *Replica) forgetClosed() {
	maps.DeleteFunc(r.meta.losses, func(ref, _ uint64) bool { return r.origin.byRef[ref] == nil })
	maps.DeleteFunc(r.meta.refused, func(ref uint64, _ []backingqueue.Range) bool { return r.origin.byRef[ref] == nil })
}

// replaceOrigins replaces this copy's table with the master's.
func (r *Replica) replaceOrigins(lines []originLine) error {
	for _, ref := range r.origin.refs() {
		if _, err := r.q.CloseOrigin(ref); err != nil {
			return r.failed("replace the table of origins", err)
		}
	}
	r.origin.load(nil)
	clear(r.meta.losses)
	clear(r.meta.refused)
	for _, l := range lines {
		r.origin.put(l.origin)
		if l.loss > 0 {
			r.meta.losses[l.origin.Ref] = l.loss
		}
		if len(l.refused) > 0 {
			r.meta.refused[l.origin.Ref] = l.refused
		}
	}
	return r.writeOrigins()
}

// writeOrigins writes the whole table to the store.
func (r *Replica) writeOrigins() error {
	for _, ref := range r.origin.refs() {
		if _, err := r.q.SetOrigin(r.origin.byRef[ref].Origin); err != nil {
			return r.failed("log the table of origins", err)
		}
	}
	return nil
}

// markLoss notes that any publish so far may have been lost. From then on, a repeat of such a publish is nacked unless this copy
// holds its message.
func (r *Replica) markLoss() {
	for ref, s := range r.origin.byRef {
		if s.Number > 0 {
			r.meta.losses[ref] = s.Number
		}
	}
}

// originLines returns the table in the form in which it is sent over the ring.
func (r *Replica) originLines() []originLine {
	refs := r.origin.refs()
	lines := make([]originLine, 0, len(refs))
	for _, ref := range refs {
		lines = append(lines, originLine{
			origin: r.origin.byRef[ref].Origin, loss: r.meta.losses[ref], refused: r.meta.refused[ref],
		})
	}
	return lines
}
