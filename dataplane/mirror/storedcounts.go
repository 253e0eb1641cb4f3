package mirror

import (
	"fmt"
	"maps"
	"math/bits"
	"slices"

	"warren/dataplane/backingqueue"
	"warren/dataplane/message/wire"
	"warren/dataplane/queue"
)

// On disk, counts are lines in the store's table of origins. Refs of origins count from 1, and never get as far.
//
//	Ref                 Number       ID.Node
//	countRef+position   the count                                  the doubt line, and all counts without Config.Pages
//	pageRef+page        pageVersion  slot, count, time, slot, …    each time as its distance from the one before
//
// The store writes the whole table now and then, so these lines are limited. Further counts are in memory alone.
const (
	countRef    = 1 << 63
	pageRef     = countRef + 1<<62
	pageVersion = 1

	maxStoredLines = 100_000
	maxStoredBytes = 16 << 20
)

// storedReturns knows which lines the store has.
type storedReturns struct {
	sizes map[uint64]int // by Ref
	bytes int
	// singles: some counts of messages have had lines of their own.
	singles bool
}

func (d *storedReturns) note(line backingqueue.Origin) {
	if d.sizes == nil {
		d.sizes = map[uint64]int{}
	}
	d.bytes += len(line.ID.Node) - d.sizes[line.Ref]
	d.sizes[line.Ref] = len(line.ID.Node)
	d.singles = d.singles || line.Ref > countRef && line.Ref < pageRef
}

// put writes a line, unless it is a further one beyond the limits.
func (d *storedReturns) put(q backingqueue.Queue, line backingqueue.Origin) error {
	_, stored := d.sizes[line.Ref]
	if full := len(d.sizes) >= maxStoredLines || d.bytes >= maxStoredBytes; full && !stored && line.Ref != countRef {
		return nil
	}
	d.note(line)
	_, err := q.SetOrigin(line)
	return err
}

func (d *storedReturns) drop(q backingqueue.Queue, ref uint64) error {
	size, stored := d.sizes[ref]
	if !stored {
		return nil
	}
	d.bytes -= size
	delete(d.sizes, ref)
	_, err := q.CloseOrigin(ref)
	return err
}

// load takes the counts out of the store's table of origins, and returns the origins. Pages come last, and so prevail.
func (t *returns) load(lines []backingqueue.Origin) (origins []backingqueue.Origin, err error) {
	for _, line := range lines {
		switch {
		case line.Ref < countRef:
			origins = append(origins, line)
			continue
		case line.Ref < pageRef:
			t.set(returnCount{seq: line.Ref - countRef, count: int(line.Number)})
		default:
			if err := t.loadPage(line); err != nil {
				return nil, fmt.Errorf("read delivery counts: %w", err)
			}
		}
		t.disk.note(line)
	}
	t.changed = nil
	return origins, nil
}

func (t *returns) loadPage(line backingqueue.Origin) error {
	if line.Number != pageVersion {
		return fmt.Errorf("%w: page of version %d", ErrDefect, line.Number)
	}
	r, first := wire.NewReader([]byte(line.ID.Node)), (line.Ref-pageRef)*pageSize
	for c := (returnCount{}); r.Len() > 0 && r.Err() == nil; t.set(c) {
		c = returnCount{seq: first + r.Uint(), count: int(r.Uint()), due: c.due + r.Int()}
	}
	return r.Err()
}

func pageLine(number uint64, page []tally) backingqueue.Origin {
	b, before := make([]byte, 0, 8*pageSize), int64(0)
	for _, c := range page {
		b = wire.AppendInt(wire.AppendUint(wire.AppendUint(b, uint64(c.slot)), uint64(c.count)), c.due-before)
		before = c.due
	}
	return backingqueue.Origin{Ref: pageRef + number, Number: pageVersion, ID: backingqueue.OriginID{Node: string(b)}}
}

// storeReturns writes the counts that have changed.
func (r *Replica) storeReturns() error {
	t := &r.returns
	changed := t.changed
	if len(changed) == 0 {
		return nil
	}
	t.changed = nil
	paged := r.cfg.Durable && r.cfg.Pages != nil && r.cfg.Pages()
	if !paged && !r.a.StoreReturns {
		return nil
	}
	store := t.storeSingly
	if paged {
		store = t.storePage
	}
	for _, number := range slices.Sorted(maps.Keys(changed)) {
		if err := store(r.q, number, changed[number]); err != nil {
			return r.failed("store a delivery count", err)
		}
	}
	r.persist.want(r.q.Last(), needSoon)
	return nil
}

// storeSingly gives the counts in some slots of a page a line each.
func (t *returns) storeSingly(q backingqueue.Queue, number, slots uint64) (err error) {
	for ; slots != 0 && err == nil; slots &= slots - 1 {
		if c := t.get(number*pageSize + uint64(bits.TrailingZeros64(slots))); c.count > 0 {
			err = t.disk.put(q, backingqueue.Origin{Ref: countRef + c.seq, Number: uint64(c.count)})
		} else {
			err = t.disk.drop(q, countRef+c.seq)
		}
	}
	return err
}

// storePage writes a page in which some slots have changed, and then drops the lines that it replaces.
func (t *returns) storePage(q backingqueue.Queue, number, slots uint64) (err error) {
	if number == 0 {
		if err := t.storeSingly(q, 0, slots&(1<<queue.DoubtLine)); err != nil {
			return err
		}
	}
	if page := t.pages[number]; len(page) == 0 {
		err = t.disk.drop(q, pageRef+number)
	} else if err = t.disk.put(q, pageLine(number, page)); err == nil && t.disk.sizes[pageRef+number] == 0 {
		return t.storeSingly(q, number, slots) // there is no room, but the counts that have lines go on
	}
	for seq := max(number*pageSize, 1); t.disk.singles && seq < (number+1)*pageSize && err == nil; seq++ {
		err = t.disk.drop(q, countRef+seq)
	}
	return err
}
