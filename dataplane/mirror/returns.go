package mirror

import (
	"maps"
	"slices"

	"warren/dataplane/backingqueue"
	"warren/dataplane/gm"
	"warren/dataplane/queue"
)

// returnsPerMessage limits the counts in one ring message.
const returnsPerMessage = 1024

// On disk a count is a line in the store's table of origins, whose Ref is countRef and the position, and whose Number is the count. Refs of
// origins count from 1 and never get there. The store writes the whole table now and then, so the number of such lines is limited; further
// counts are in memory alone.
const (
	countRef        = 1 << 63
	maxStoredCounts = 100_000
)

// returns counts the attempts to deliver messages, in queues that do so. Every copy has the counts in memory, at most one for each
// message of the queue, so that the next master counts on.
type returns struct {
	counts map[uint64]int      // by position
	untold map[uint64]struct{} // on the master: positions whose counts the mirrors lack
	marks  []uint64            // on the master: positions whose urgent counts the mirrors lack
	// changed are positions whose counts the store lacks, or must drop; onDisk those of which it has one.
	changed, onDisk map[uint64]struct{}
}

// returnCount is one count as it goes over the ring.
type returnCount struct {
	seq   uint64
	count int
}

func (t *returns) set(seq uint64, count int) {
	if t.counts == nil {
		t.counts, t.untold = map[uint64]int{}, map[uint64]struct{}{}
		t.changed, t.onDisk = map[uint64]struct{}{}, map[uint64]struct{}{}
	}
	t.counts[seq], t.changed[seq] = count, struct{}{}
}

// urgent reports whether a count must be on every disk before what the master does next.
func urgent(seq uint64, count int) bool { return count > queue.DeathMark || seq == queue.DoubtLine }

func (t *returns) drop(seq uint64) {
	if seq == queue.DoubtLine { // it belongs to no message
		return
	}
	delete(t.counts, seq)
	delete(t.untold, seq)
	if _, stored := t.onDisk[seq]; stored {
		t.changed[seq] = struct{}{}
	}
}

// load takes the counts out of the store's table of origins, and returns the origins.
func (t *returns) load(lines []backingqueue.Origin) []backingqueue.Origin {
	origins := slices.DeleteFunc(lines, func(o backingqueue.Origin) bool {
		if o.Ref >= countRef {
			t.set(o.Ref-countRef, int(o.Number))
			t.onDisk[o.Ref-countRef] = struct{}{}
		}
		return o.Ref >= countRef
	})
	clear(t.changed)
	return origins
}

// storeReturns writes the counts that have changed.
func (r *Replica) storeReturns() error {
	t := &r.returns
	if len(t.changed) == 0 {
		return nil
	}
	defer clear(t.changed)
	if !r.a.StoreReturns {
		return nil
	}
	for _, seq := range slices.Sorted(maps.Keys(t.changed)) {
		count, counted := t.counts[seq]
		_, stored := t.onDisk[seq]
		var err error
		switch {
		case counted && (stored || seq == queue.DoubtLine || len(t.onDisk) < maxStoredCounts):
			t.onDisk[seq] = struct{}{}
			_, err = r.q.SetOrigin(backingqueue.Origin{Ref: countRef + seq, Number: uint64(count)})
		case stored:
			delete(t.onDisk, seq)
			_, err = r.q.CloseOrigin(countRef + seq)
		}
		if err != nil {
			return r.failed("store a delivery count", err)
		}
	}
	r.persist.want(r.q.Last(), needSoon)
	return nil
}

// none reports whether no message has a count.
func (t *returns) none() bool {
	if len(t.counts) != 1 {
		return len(t.counts) == 0
	}
	_, line := t.counts[queue.DoubtLine]
	return line
}

// forget drops the counts of messages that are removed.
func (t *returns) forget(rs []backingqueue.Range) {
	for _, r := range rs {
		switch {
		case t.none():
			return
		case r.Last-r.First >= uint64(len(t.counts)):
			t.forgetIf(func(seq uint64) bool { return seq >= r.First && seq <= r.Last })
		default:
			for seq := r.First; seq <= r.Last; seq++ {
				t.drop(seq)
			}
		}
	}
}

func (t *returns) forgetIf(gone func(seq uint64) bool) {
	for seq := range t.counts {
		if gone(seq) {
			t.drop(seq)
		}
	}
}

// retell has all counts sent again, for a mirror that joins.
func (t *returns) retell() {
	for seq, count := range t.counts {
		t.toTell(seq, count)
	}
}

func (t *returns) toTell(seq uint64, count int) {
	if urgent(seq, count) {
		t.marks = append(t.marks, seq)
	} else {
		t.untold[seq] = struct{}{}
	}
}

// tellMarks stores and broadcasts the new urgent counts, so that they are durable on all copies with whatever follows them.
func (r *Replica) tellMarks() error {
	t := &r.returns
	if len(t.marks) == 0 {
		return nil
	}
	seqs := slices.DeleteFunc(t.marks, func(seq uint64) bool { return !urgent(seq, t.counts[seq]) })
	t.marks = nil
	if err := r.storeReturns(); err != nil || r.ring == nil {
		return err
	}
	slices.Sort(seqs)
	for part := range slices.Chunk(seqs, returnsPerMessage) {
		if err := r.cast(gm.Barrier, encodeReturns(t.take(part)), needSoon); err != nil {
			return err
		}
	}
	return nil
}

// take gives counts to be told.
func (t *returns) take(seqs []uint64) []returnCount {
	counts := make([]returnCount, len(seqs))
	for i, seq := range seqs {
		counts[i] = returnCount{seq, t.counts[seq]}
		delete(t.untold, seq)
	}
	return counts
}

// hearReturns takes counts from the master.
func (r *Replica) hearReturns(counts []returnCount) (need, error) {
	marks := false
	for _, c := range counts {
		r.returns.set(c.seq, c.count)
		marks = marks || urgent(c.seq, c.count)
	}
	if !marks {
		return needNothing, nil
	}
	return needSoon, r.storeReturns()
}

// tellReturns broadcasts the counts that have changed. While the ring is full the rest waits, and holds nothing up.
func (r *Replica) tellReturns() error {
	t := &r.returns
	if r.role != Master {
		return nil
	}
	if err := r.tellMarks(); err != nil || len(t.untold) == 0 || len(r.term.outbox) > 0 {
		return err
	}
	for seqs := range slices.Chunk(slices.Sorted(maps.Keys(t.untold)), returnsPerMessage) {
		if err := r.tell(encodeReturns(t.take(seqs))); err != nil || len(r.term.outbox) > 0 {
			return err
		}
	}
	return nil
}

// Marked implements queue.Backing.
func (b backing) Marked(seq uint64) bool { return b.r.q.Delivered(seq) }

// Returns implements queue.Backing.
func (b backing) Returns(seq uint64) int { return b.r.returns.counts[seq] }

// SetReturns implements queue.Backing.
func (b backing) SetReturns(seq uint64, count int) {
	b.r.returns.set(seq, count)
	b.r.returns.toTell(seq, count)
}
