package store

import (
	"fmt"
	"sort"
	"strings"

	"github.com/RoaringBitmap/roaring/v2/roaring64"

	"warren/dataplane/storage/backingqueue"
	"warren/dataplane/storage/pack"
	"warren/dataplane/storage/record"
)

// This file keeps the list of a queue's lost positions: those whose messages the disk has destroyed. The queue goes on with its other
// messages. Its owner reads the list (Lost), so that the copy does not pass for complete and the messages can be fetched from another copy.

// markLost records the positions in the ranges as lost, which means that the queue should have messages there and the disk no longer has them.
// Positions that the queue holds are left out, because another record of those messages was found.
func (q *queue) markLost(rs []backingqueue.Range) {
	for _, r := range rs {
		at := r.First
		// Each round records the gap before the next held message, and then skips to the next position without a message (idx.free).
		for seq, ok := q.idx.next(at); ok && seq <= r.Last; seq, ok = q.idx.next(at) {
			q.addLost(at, seq)
			at = q.idx.free(seq)
		}
		if at <= r.Last {
			q.addLost(at, r.Last+1)
		}
	}
}

// applyHeldList applies the list of held positions from a State record during recovery. Messages outside the list are dropped, even if the
// record of their removal is lost. Listed positions whose messages were not found become the queue's lost positions.
func (q *queue) applyHeldList(held []backingqueue.Range) {
	q.lost = nil
	at := uint64(0)
	for _, r := range held {
		if r.First > at {
			q.release(at, r.First-1)
		}
		at = r.Last + 1
	}
	q.release(at, ^uint64(0))
	q.markLost(held)
}

// addLost records the positions from first up to, but not including, end as lost.
func (q *queue) addLost(first, end uint64) {
	if first >= end {
		return
	}
	if q.lost == nil {
		q.lost = roaring64.New()
	}
	q.lost.AddRange(first, end)
}

// found takes the positions from first to last off the list of lost positions, because their messages were inserted again or removed. It
// reports whether any of them was lost.
func (q *queue) found(first, last uint64) bool {
	if q.lost == nil || last < first {
		return false
	}
	before := q.lost.GetCardinality()
	q.lost.RemoveRange(first, last) // RemoveRange excludes last, and last+1 could overflow.
	q.lost.Remove(last)
	now := q.lost.GetCardinality()
	if now == 0 {
		q.lost = nil
	}
	return now < before
}

// lostRanges are the lost positions, ascending.
func (q *queue) lostRanges() (rs []backingqueue.Range) {
	if q.lost == nil {
		return nil
	}
	for it := q.lost.Iterator(); it.HasNext(); {
		seq := it.Next()
		rs = backingqueue.JoinRanges(rs, backingqueue.Range{First: seq, Last: seq})
	}
	return rs
}

func (q *queue) lostCount() uint64 {
	if q.lost == nil {
		return 0
	}
	return q.lost.GetCardinality()
}

// maxLoggedRanges is how many ranges of positions a log line lists at most.
const maxLoggedRanges = 20

// losses returns the attributes for a log line about the queue's lost messages.
func (q *queue) losses() []any {
	rs := q.lostRanges()
	named := make([]string, 0, maxLoggedRanges+1)
	for _, r := range rs[:min(len(rs), maxLoggedRanges)] {
		if r.First == r.Last {
			named = append(named, fmt.Sprint(r.First))
		} else {
			named = append(named, fmt.Sprintf("%d-%d", r.First, r.Last))
		}
	}
	if len(rs) > maxLoggedRanges {
		named = append(named, "…")
	}
	return []any{"messages_lost", q.lostCount(), "perhaps_more", q.more, "positions", strings.Join(named, " ")}
}

// dropAsLost drops unreadable messages from the queue, records their positions as lost, and notifies the queue's owner. All damage that is
// found while the store runs is handled here. The caller holds the queue's lock.
func (q *queue) dropAsLost(seqs []uint64) error {
	for _, seq := range seqs {
		q.release(seq, seq)
		q.addLost(seq, seq+1)
	}
	if q.onDamage != nil {
		q.onDamage()
	}
	if !q.durable {
		return nil
	}
	return q.putState()
}

// Lost implements backingqueue.Queue.
func (h *handle) Lost() []backingqueue.Range {
	h.q.mu.Lock()
	defer h.q.mu.Unlock()
	return h.q.lostRanges()
}

// dropDamagedIn handles the holes of a file for each of the queues. Messages whose records overlap a hole are dropped as lost, unless they
// are still in memory, in which case they are written to the journal again.
func (s *Store) dropDamagedIn(file uint32, holes []record.Hole, queues []*queue) error {
	if len(holes) == 0 {
		return nil
	}
	for _, q := range queues {
		if err := q.dropDamagedIn(file, holes); err != nil {
			return err
		}
	}
	return nil
}

// dropDamagedIn is Store.dropDamagedIn for one queue. It takes the queue's lock.
func (q *queue) dropDamagedIn(file uint32, holes []record.Hole) error {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.gone {
		return nil
	}
	var gone []uint64
	for seq, ok := q.idx.next(0); ok; seq, ok = q.idx.next(seq + 1) {
		it, _ := q.idx.get(seq)
		if it.file != file || !hit(holes, it.slot) {
			continue
		}
		// it.ram is the message's copy in memory, if there is one. A transient queue writes no journal records, so it cannot write the
		// message again.
		if it.ram == nil || !q.durable {
			gone = append(gone, seq)
		} else if err := q.again(seq, it); err != nil {
			return err
		}
	}
	if len(gone) == 0 {
		return nil
	}
	err := q.dropAsLost(gone)
	q.st.log.Error("messages have become unreadable", append([]any{"queue", uint64(q.id), "file", q.path(file)}, q.losses()...)...)
	return err
}

// again writes a message from memory to the journal once more, because its record on disk is damaged, and points the index to the new
// record. The caller holds the queue's lock.
func (q *queue) again(seq uint64, it item) error {
	e := *it.ram
	e.Delivered = it.delivered
	to, err := q.put(record.AppendEntry(q.recordHead(record.TypeInsert), &e), e.Message.Body, true)
	if err != nil {
		return err
	}
	to.body = it.body
	q.noteJournaled(to.file, seq)
	q.move(seq, to)
	q.free(it.slot, pack.AtOnce)
	q.flushFreed()
	return nil
}

// hit reports whether a record overlaps one of the holes, which are sorted by offset.
func hit(holes []record.Hole, s slot) bool {
	i := sort.Search(len(holes), func(i int) bool { return holes[i].To > int64(s.off) })
	return i < len(holes) && holes[i].From < int64(s.off)+int64(s.size)
}
