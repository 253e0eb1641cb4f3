package store

import (
	"fmt"
	"sort"
	"strings"

	"github.com/RoaringBitmap/roaring/v2/roaring64"

	"warren/dataplane/backingqueue"
	"warren/dataplane/backingqueue/record"
)

// lose notes that the disk does not have the messages at these positions any more. Those that are held stay: another copy of
// them was found.
func (q *queue) lose(rs []backingqueue.Range) {
	for _, r := range rs {
		at := r.First
		for seq, ok := q.idx.next(at); ok && seq <= r.Last; seq, ok = q.idx.next(at) {
			q.addLost(at, seq)
			at = q.idx.free(seq)
		}
		if at <= r.Last {
			q.addLost(at, r.Last+1)
		}
	}
}

// holdOnly takes note that the queue held just the messages at these positions: those that were not found are lost, and no others;
// those that were removed are gone, whatever a damaged file does not say any more.
func (q *queue) holdOnly(held []backingqueue.Range) {
	q.lost = nil
	at := uint64(0)
	for _, r := range held {
		if r.First > at {
			q.release(at, r.First-1)
		}
		at = r.Last + 1
	}
	q.release(at, ^uint64(0))
	q.lose(held)
}

// addLost adds the positions from first on, below end.
func (q *queue) addLost(first, end uint64) {
	if first >= end {
		return
	}
	if q.lost == nil {
		q.lost = roaring64.New()
	}
	q.lost.AddRange(first, end)
}

// found says that what stood from first to last is lost no longer: it is there again, or was removed. It reports whether some of
// it was lost.
func (q *queue) found(first, last uint64) bool {
	if q.lost == nil || last < first {
		return false
	}
	before := q.lost.GetCardinality()
	q.lost.RemoveRange(first, last) // without last, which may be the highest that there is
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

// mostNamed is how many runs of positions a log line names.
const mostNamed = 20

// losses are what a log line says of lost messages.
func (q *queue) losses() []any {
	rs := q.lostRanges()
	named := make([]string, 0, mostNamed+1)
	for _, r := range rs[:min(len(rs), mostNamed)] {
		if r.First == r.Last {
			named = append(named, fmt.Sprint(r.First))
		} else {
			named = append(named, fmt.Sprintf("%d-%d", r.First, r.Last))
		}
	}
	if len(rs) > mostNamed {
		named = append(named, "…")
	}
	return []any{"messages_lost", q.lostCount(), "perhaps_more", q.more, "positions", strings.Join(named, " ")}
}

// condemn drops messages that are held and cannot be read, records that they are lost, and tells the queue's owner. All
// damage that is met while the store runs comes here, whoever meets it. The queue's lock is held.
func (q *queue) condemn(seqs []uint64) error {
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

// condemnIn drops the messages of all queues that stand in holes of a file. Those that are in memory are written again instead.
func (s *Store) condemnIn(file uint32, holes []record.Hole, queues []*queue) error {
	if len(holes) == 0 {
		return nil
	}
	for _, q := range queues {
		if err := q.condemnIn(file, holes); err != nil {
			return err
		}
	}
	return nil
}

func (q *queue) condemnIn(file uint32, holes []record.Hole) error {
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
		if it.ram == nil || !q.durable {
			gone = append(gone, seq)
		} else if err := q.again(seq, it); err != nil {
			return err
		}
	}
	if len(gone) == 0 {
		return nil
	}
	err := q.condemn(gone)
	q.st.log.Error("messages have become unreadable", append([]any{"queue", uint64(q.id), "file", q.path(file)}, q.losses()...)...)
	return err
}

// again logs a message that is in memory once more.
func (q *queue) again(seq uint64, it item) error {
	e := *it.ram
	e.Delivered = it.delivered
	to, err := q.put(record.AppendEntry(q.begin(record.TypeInsert), &e), e.Message.Body, true)
	if err != nil {
		return err
	}
	to.body = it.body
	q.noteJournaled(to.file, seq)
	q.move(seq, to)
	q.free(it.slot)
	q.freeRest()
	return nil
}

// hit says whether a record touches one of the holes, which ascend.
func hit(holes []record.Hole, s slot) bool {
	i := sort.Search(len(holes), func(i int) bool { return holes[i].To > int64(s.off) })
	return i < len(holes) && holes[i].From < int64(s.off)+int64(s.size)
}
