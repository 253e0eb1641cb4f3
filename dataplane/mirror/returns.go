package mirror

import (
	"maps"
	"slices"

	"warren/dataplane/backingqueue"
)

// returnsPerMessage limits the counts in one ring message.
const returnsPerMessage = 1024

// returns is how often consumers gave messages back, in queues that count it. Every copy has the counts in memory, at most one for each
// message of the queue, so that the next master counts on.
type returns struct {
	counts map[uint64]int      // by position
	untold map[uint64]struct{} // on the master: positions whose counts the mirrors lack
}

// returnCount is one count as it goes over the ring.
type returnCount struct {
	seq   uint64
	count int
}

func (t *returns) set(seq uint64, count int) {
	if t.counts == nil {
		t.counts, t.untold = map[uint64]int{}, map[uint64]struct{}{}
	}
	t.counts[seq] = count
}

// forget drops the counts of messages that are removed.
func (t *returns) forget(rs []backingqueue.Range) {
	for _, r := range rs {
		switch {
		case len(t.counts) == 0:
			return
		case r.Last-r.First >= uint64(len(t.counts)):
			t.forgetIf(func(seq uint64) bool { return seq >= r.First && seq <= r.Last })
		default:
			for seq := r.First; seq <= r.Last; seq++ {
				delete(t.counts, seq)
				delete(t.untold, seq)
			}
		}
	}
}

func (t *returns) forgetIf(gone func(seq uint64) bool) {
	for seq := range t.counts {
		if gone(seq) {
			delete(t.counts, seq)
			delete(t.untold, seq)
		}
	}
}

// retell has all counts sent again, for a mirror that joins.
func (t *returns) retell() {
	for seq := range t.counts {
		t.untold[seq] = struct{}{}
	}
}

// tellReturns broadcasts the counts that have changed. While the ring is full the rest waits, and holds nothing up.
func (r *Replica) tellReturns() error {
	t := &r.returns
	if len(t.untold) == 0 || r.role != Master || len(r.term.outbox) > 0 {
		return nil
	}
	for seqs := range slices.Chunk(slices.Sorted(maps.Keys(t.untold)), returnsPerMessage) {
		counts := make([]returnCount, len(seqs))
		for i, seq := range seqs {
			counts[i] = returnCount{seq, t.counts[seq]}
			delete(t.untold, seq)
		}
		if err := r.tell(encodeReturns(counts)); err != nil || len(r.term.outbox) > 0 {
			return err
		}
	}
	return nil
}

// Returns implements queue.Backing.
func (b backing) Returns(seq uint64) int { return b.r.returns.counts[seq] }

// SetReturns implements queue.Backing.
func (b backing) SetReturns(seq uint64, count int) {
	b.r.returns.set(seq, count)
	b.r.returns.untold[seq] = struct{}{}
}
