package mirror

import (
	"github.com/RoaringBitmap/roaring/v2/roaring64"

	"warren/dataplane/backingqueue"
)

// A master that gets a lost message back (retrieve.go) is ahead of its mirrors until they are synchronised again. This file
// keeps a mirror's account of lost messages true meanwhile, since the master may fail at any point of that.

// hasHistory tells whether this copy has been like its master and has missed no operation since, whatever the record says.
// Then it holds nothing that was removed, and can name all that it lacks.
func (r *Replica) hasHistory() bool {
	return r.anchored && !r.damaged && (r.unbroken || !r.meta.unreconciled)
}

// hearLoss takes the master's account of lost messages. What the master no longer asks for, this copy may still lack.
func (r *Replica) hearLoss(of lostMessages) {
	for _, g := range r.meta.lost.wanted {
		if r.owed == nil {
			r.owed = roaring64.New()
		}
		r.owed.AddRange(g.First, g.Last+1)
	}
	r.meta.lost.raise(of)
	r.forgetOwed(of.wanted)
}

func (r *Replica) forgetOwed(rs []backingqueue.Range) {
	if r.owed == nil {
		return
	}
	for _, g := range rs {
		r.owed.RemoveRange(g.First, g.Last) // without Last, which may be the highest that there is
		r.owed.Remove(g.Last)
	}
}

// withOwed adds to what the disk has lost the messages that this copy was still to be sent.
func (r *Replica) withOwed(lost []backingqueue.Range) (all []backingqueue.Range) {
	if r.owed == nil || !r.hasHistory() {
		return lost
	}
	lacking := r.owed.Clone()
	for _, g := range lost {
		lacking.AddRange(g.First, g.Last+1)
	}
	for it := lacking.Iterator(); it.HasNext(); {
		if seq := it.Next(); !r.q.Has(seq) {
			all = extend(all, seq)
		}
	}
	return all
}

// unwantRemoved comes before a Remove is applied. A message that leaves the queue in the ordinary way was not lost: the
// master had it back, or this copy holds it.
func (r *Replica) unwantRemoved(p *op) error {
	r.forgetOwed(p.ranges)
	if len(r.meta.lost.wanted) == 0 {
		return nil
	}
	next := r.q.Next
	if p.count > 0 && p.count == positionsIn(p.ranges) { // the master held a message at each position
		next = func(seq uint64) (uint64, bool) { return seq, true }
	}
	before := r.meta.lost.found
	for _, w := range r.meta.lost.wanted {
		for _, g := range p.ranges {
			first, last := max(w.First, g.First), min(w.Last, g.Last)
			if first > last {
				continue
			}
			for seq, ok := next(first); ok && seq <= last; seq, ok = next(seq + 1) {
				r.meta.lost.unwant(seq)
				r.meta.lost.found++
			}
		}
	}
	if r.meta.lost.found == before {
		return nil
	}
	return r.saveMeta()
}
