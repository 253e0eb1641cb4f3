package mirror

import (
	"fmt"
	"maps"
	"math/bits"
	"slices"

	"warren/dataplane/queue"
)

// This file stores the delivery counts and retry times (counts.go) on disk, so that they survive a restart of all copies. They are written
// as small records (records.go), whose number and size are limited. Counts beyond the limits stay in memory only.

// storedReturns tracks which records of delivery counts the store has. On disk, the counts of consecutive positions are grouped into pages,
// and a "single" is a record with one count. The doubt line is a single, and so is each count that a release before 0.5 has stored. The
// doubt line is the position below which "delivered" marks may be in doubt. It is stored as the count of queue.DoubtMarkerPosition, a position that
// no message has.
type storedReturns struct {
	sizes map[countKey]int // the size of a page in bytes; 0 for a single count
	bytes int
	// singles is set if some counts of messages have been stored in single records.
	singles bool
}

func (d *storedReturns) has(key countKey) bool {
	_, stored := d.sizes[key]
	return stored
}

// note adds a record that the store has, or is about to get, to the sizes.
func (d *storedReturns) note(rec countRecord) {
	if d.sizes == nil {
		d.sizes = map[countKey]int{}
	}
	d.bytes += len(rec.page) - d.sizes[rec.key]
	d.sizes[rec.key] = len(rec.page)
	if !rec.key.isPage() && rec.key != singleKey(queue.DoubtMarkerPosition) {
		d.singles = true
	}
}

// full reports whether the stored counts have reached one of their limits.
func (d *storedReturns) full(l *Limits) bool {
	return l.NoteReached("CountRecords", len(d.sizes) >= l.CountRecords) || l.NoteReached("CountBytes", d.bytes >= l.CountBytes)
}

// put writes a record. A new record beyond the limits is skipped, so its counts stay in memory only. The doubt line is always
// written.
func (d *storedReturns) put(s recordStore, rec countRecord) error {
	further := !d.has(rec.key) && rec.key != singleKey(queue.DoubtMarkerPosition)
	if further && d.full(s.limits) {
		return nil
	}
	d.note(rec)
	return s.putCounts(rec)
}

// drop deletes a record if the store has it.
func (d *storedReturns) drop(s recordStore, key countKey) error {
	if !d.has(key) {
		return nil
	}
	d.bytes -= d.sizes[key]
	delete(d.sizes, key)
	return s.deleteCounts(key)
}

// load reads the stored counts. Pages come last, and so override single counts.
func (t *returns) load(counts []countRecord) error {
	for _, rec := range counts {
		if err := rec.decode(t.set); err != nil {
			return fmt.Errorf("read delivery counts: %w", err)
		}
		t.disk.note(rec)
	}
	t.changed = nil
	return nil
}

// storeReturns writes the counts that have changed. returns.changed has, for each page number, a bit for each position (slot) whose stored
// count is out of date.
func (r *Replica) storeReturns() error {
	t := &r.returns
	changed := t.changed
	if len(changed) == 0 {
		return nil
	}
	t.changed = nil
	if !r.cfg.Durable {
		return nil
	}
	for _, number := range slices.Sorted(maps.Keys(changed)) {
		if err := t.storePage(r.records(), number, changed[number]); err != nil {
			return r.failed("store a delivery count", err)
		}
	}
	r.persist.want(r.q.Last(), needSoon)
	return nil
}

// storeSingly writes one record for each count of the page whose bit is set in slots, and deletes the records of counts that are
// zero.
func (t *returns) storeSingly(s recordStore, number, slots uint64) (err error) {
	for ; slots != 0 && err == nil; slots &= slots - 1 {
		if c := t.get(number*pageSize + uint64(bits.TrailingZeros64(slots))); c.count > 0 {
			err = t.disk.put(s, singleRecord(c))
		} else {
			err = t.disk.drop(s, singleKey(c.seq))
		}
	}
	return err
}

// storePage writes a page in which some slots have changed, and then drops the single counts that it replaces.
func (t *returns) storePage(s recordStore, number, slots uint64) (err error) {
	// The doubt line lies on page 0, but has a record of its own.
	if number == 0 {
		if err := t.storeSingly(s, 0, slots&(1<<queue.DoubtMarkerPosition)); err != nil {
			return err
		}
	}
	if page := t.pages[number]; len(page) == 0 {
		err = t.disk.drop(s, pageKey(number))
	} else if err = t.disk.put(s, pageRecord(number, page)); err == nil && !t.disk.has(pageKey(number)) {
		return t.storeSingly(s, number, slots) // there is no room for the page, but stored single counts stay up to date
	}
	for seq := max(number*pageSize, 1); t.disk.singles && seq < (number+1)*pageSize && err == nil; seq++ {
		err = t.disk.drop(s, singleKey(seq))
	}
	return err
}
