package mirror

import (
	"cmp"
	"slices"

	"warren/dataplane/base/fastmsgpack"
	"warren/dataplane/queue/ages"
	"warren/dataplane/storage/backingqueue"
	"warren/metadata/base/clock"
)

// This file records when a queue's messages arrived, so that operators can see the age of a backlog and select messages by age. No time is
// stored with a message. The table of marks is thinned as it grows, by merging the marks of older messages (package ages).

// Calendar is the clock by which a copy records when its messages arrive.
type Calendar interface {
	// Now returns the cluster's time. It is called for each message.
	Now() clock.Even
}

// arrivals records when the queue's messages arrived (mirroring.md, Ages). A mark gives the time of arrival for the messages from its
// position up to the next mark. Every copy notes the times by itself, so they are sent only to a mirror that joins.
type arrivals struct {
	table   ages.Table
	stored  ages.Table // the marks as the store has them, by index
	thinAt  int        // the length at which the table is thinned again
	changed bool       // the table has changed since the last attempt to store it
	awaited bool       // this copy has just joined, and waits for the master's table
}

// load fills the table from the stored marks, and drops the marks of positions from next on.
func (a *arrivals) load(marks []markRecord, next uint64) {
	for _, rec := range marks {
		a.table = append(a.table, rec.mark)
		gap := make(ages.Table, rec.index-len(a.stored))
		a.stored = append(a.stored, gap...)
		a.stored = append(a.stored, rec.mark)
	}
	// After a crash, the store may hold the thinned table followed by the end of the old one.
	slices.SortStableFunc(a.table, func(x, y ages.Mark) int { return cmp.Compare(x.Seq, y.Seq) })
	a.table = slices.CompactFunc(a.table, func(x, y ages.Mark) bool { return x.Seq == y.Seq }).Before(next)
	a.changed = true
}

// Arrivals returns when the messages arrived. The table is valid until the next call of the Replica.
func (r *Replica) Arrivals() ages.Table { return r.arrivals.table }

// noteArrival adds a mark for a new message unless the newest mark covers the present time, and thins the table whenever it has
// doubled. It is called before the message is appended, so that the disk never has a persistent message without its mark.
func (r *Replica) noteArrival(e *backingqueue.Entry) error {
	a := &r.arrivals
	if r.cfg.Calendar == nil {
		return nil
	}
	if now := r.cfg.Calendar.Now(); !a.table.Covers(now) {
		if len(a.table) >= a.thinAt || r.q.Stats().Messages == 0 {
			a.table = a.table.Compact(now, r.mayHold)
			a.thinAt = 2 * len(a.table)
		}
		a.table, a.changed = a.table.Add(e.Seq, now), true
	}
	if a.changed && e.Message.Persistent {
		return r.storeArrivals()
	}
	return nil
}

// mayHold reports whether this copy has a message at a position in [first, end), or may yet be sent one. The marks of such a range
// must be kept.
func (r *Replica) mayHold(first, end uint64) bool {
	seq, ok := r.q.Next(first)
	holdsOne := ok && seq < end
	// Older messages may still come through a synchronisation, or from another copy if they are recorded as lost and still wanted.
	return holdsOne || !r.Synchronised() || r.meta.lost.wantsBelow(end)
}

// markUndatedArrivals gives messages that have no mark, such as those stored before version 0.5, a mark that says "arrived no later than now". It
// also stores the marks that are not stored yet.
func (r *Replica) markUndatedArrivals() error {
	if r.cfg.Calendar == nil {
		return nil
	}
	stats := r.q.Stats()
	missing := int(r.missingCount().messages) // messages that the master holds and this copy does not
	if a := &r.arrivals; len(a.table) == 0 && stats.Messages+missing > 0 {
		a.table, a.changed = ages.Table{{Arrival: ages.Arrival{To: r.cfg.Calendar.Now()}}}, true
	}
	if stats.Persistent+missing == 0 { // no message can outlast a restart, so no mark has to
		return nil
	}
	return r.storeArrivals()
}

// storeArrivals writes the marks that differ from the stored ones. They become durable with the store's next sync.
func (r *Replica) storeArrivals() error {
	a := &r.arrivals
	a.changed = false
	if !r.cfg.Durable || r.cfg.Calendar == nil {
		return nil
	}
	for n := range max(len(a.table), len(a.stored)) {
		var err error
		switch {
		case n >= len(a.table):
			err = r.records().deleteMark(n)
		case n >= len(a.stored) || a.stored[n] != a.table[n]:
			err = r.records().putMark(n, a.table[n])
		}
		if err != nil {
			return r.failed("store when messages arrived", err)
		}
	}
	if cap(a.stored) > 2*cap(a.table) { // frees the memory of a table that has shrunk
		a.stored = nil
	}
	a.stored = append(a.stored[:0], a.table...)
	return nil
}

// broadcastArrivals broadcasts the master's marks. It follows the Position operation with which mirrors join, because those mirrors have not
// seen the older messages arrive.
func (r *Replica) broadcastArrivals() error {
	if r.cfg.Calendar == nil || r.q.Stats().Messages == 0 {
		return nil
	}
	table := r.arrivals.table
	// A mark is three numbers of at most 9 bytes each.
	b := fastmsgpack.AppendArray(head(start(27*len(table)), 1, opArrivals), 3*len(table))
	for _, m := range table {
		b = fastmsgpack.AppendUint(fastmsgpack.AppendUint(fastmsgpack.AppendUint(b, m.Seq), uint64(m.From)), uint64(m.To))
	}
	return r.broadcastControl(b)
}

// readArrivals decodes the marks that broadcastArrivals has encoded.
func readArrivals(r *fastmsgpack.Reader) (table ages.Table) {
	for n := r.Array() / 3; n > 0 && r.Err() == nil; n-- {
		table = append(table, ages.Mark{Seq: r.Uint(), Arrival: ages.Arrival{From: clock.Even(r.Uint()), To: clock.Even(r.Uint())}})
	}
	return table
}

// awaitArrivals makes a mirror that joins anew forget its marks and wait for the master's. In its earlier membership, the same positions
// may have held other messages.
func (r *Replica) awaitArrivals() error {
	r.arrivals = arrivals{stored: r.arrivals.stored, awaited: true}
	return r.markUndatedArrivals()
}

// applyArrivals adopts the master's marks if this mirror has just joined. Other mirrors keep their own.
func (r *Replica) applyArrivals(table ages.Table) error {
	if !r.arrivals.awaited {
		return nil
	}
	r.arrivals.table, r.arrivals.awaited = table, false
	return r.storeArrivals()
}
