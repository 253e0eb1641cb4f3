package mirror

import (
	"iter"
	"math"
	"slices"

	"warren/dataplane/queue"
	"warren/dataplane/storage/backingqueue"
	"warren/metadata/base/clock"
)

// pageSize is how many consecutive positions share a page of delivery counts. When a whole backlog fails, a map entry or a disk record for
// each message would cost several times the size of its data.
const pageSize = 64

// returns holds the delivery count of each message, and the time of its next retry, in queues that count deliveries. Every copy keeps these
// in memory, at most one for each message of the queue, so that the next master can continue with them.
type returns struct {
	pages map[uint64][]tally // by position/pageSize; ascending, and never empty
	line  int                // the doubt line; see get

	// On the master, unsent has the pages with tallies that the mirrors have not been sent. marks has the positions of the unsent urgent
	// counts: death marks and the doubt line (returns.go).
	unsent map[uint64]struct{}
	marks  []uint64

	changed map[uint64]uint64 // by page, a bit for each position whose stored count is out of date
	disk    storedReturns
}

// tally is the delivery count of one message, and the time of its retry. untold says that the mirrors have not been sent these
// values.
type tally struct {
	due    clock.Even // time of the retry, or 0 if the message has not waited since its last delivery
	count  int32
	slot   uint8 // position%pageSize
	untold bool
}

// returnCount is a tally together with its position, as the ring carries it.
type returnCount struct {
	seq   uint64
	count int
	due   clock.Even
}

// on returns the tally with its full position, given the number of its page.
func (c tally) on(page uint64) returnCount {
	return returnCount{page*pageSize + uint64(c.slot), int(c.count), c.due}
}

// find returns the page of a position, and where in it the tally is or would be.
func (t *returns) find(seq uint64) (page []tally, i int, found bool) {
	page = t.pages[seq/pageSize]
	i, found = slices.BinarySearchFunc(page, int(seq%pageSize), func(c tally, slot int) int { return int(c.slot) - slot })
	return page, i, found
}

// get returns the count of a position, which is zero if none is stored. The pseudo-position queue.DoubtMarkerPosition holds the doubt line, the
// position below which a "delivered" mark counts as no attempt.
func (t *returns) get(seq uint64) returnCount {
	if seq == queue.DoubtMarkerPosition {
		return returnCount{count: t.line}
	}
	if len(t.pages) > 0 {
		if page, i, found := t.find(seq); found {
			return page[i].on(seq / pageSize)
		}
	}
	return returnCount{seq: seq}
}

// set records a count in memory, and notes that the store is out of date.
func (t *returns) set(c returnCount) {
	t.markDirty(c.seq)
	if c.seq == queue.DoubtMarkerPosition {
		t.line = c.count
		return
	}
	page, i, found := t.find(c.seq)
	if !found {
		if t.pages == nil {
			t.pages = map[uint64][]tally{}
		}
		page = slices.Insert(page, i, tally{slot: uint8(c.seq % pageSize)})
		t.pages[c.seq/pageSize] = page
	}
	page[i].count, page[i].due = int32(min(c.count, math.MaxInt32)), c.due
}

// markDirty notes that the stored count of a position is out of date.
func (t *returns) markDirty(seq uint64) {
	if t.changed == nil {
		t.changed = map[uint64]uint64{}
	}
	t.changed[seq/pageSize] |= 1 << (seq % pageSize)
}

// all yields the counts of messages, in no order.
func (t *returns) all() iter.Seq[returnCount] {
	return func(yield func(returnCount) bool) {
		for number, page := range t.pages {
			for _, c := range page {
				if !yield(c.on(number)) {
					return
				}
			}
		}
	}
}

// forget drops the counts of messages that are removed.
func (t *returns) forget(rs []backingqueue.Range) {
	for _, r := range rs {
		within := func(seq uint64) bool { return seq >= r.First && seq <= r.Last }
		switch first, last := r.First/pageSize, r.Last/pageSize; {
		case len(t.pages) == 0:
			return
		case last-first >= uint64(len(t.pages)):
			t.forgetIf(within)
		default:
			for number := first; number <= last; number++ {
				t.forgetOnPage(number, within)
			}
		}
	}
}

// forgetIf drops the counts of all positions for which gone is true.
func (t *returns) forgetIf(gone func(seq uint64) bool) {
	for number := range t.pages {
		t.forgetOnPage(number, gone)
	}
}

// forgetOnPage is forgetIf for one page. It deletes a page that becomes empty, and shrinks one that is mostly unused.
func (t *returns) forgetOnPage(number uint64, gone func(seq uint64) bool) {
	page := slices.DeleteFunc(t.pages[number], func(c tally) bool {
		seq := c.on(number).seq
		if !gone(seq) {
			return false
		}
		t.markDirty(seq)
		return true
	})
	switch {
	case len(page) == 0:
		delete(t.pages, number)
		delete(t.unsent, number)
	case 4*len(page) < cap(page):
		t.pages[number] = slices.Clone(page)
	default:
		t.pages[number] = page
	}
}
