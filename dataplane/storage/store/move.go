package store

import (
	"errors"
	"fmt"

	"warren/dataplane/base/memory/bigcopy"
	"warren/dataplane/storage/backingqueue"
	"warren/dataplane/storage/journal"
	"warren/dataplane/storage/pack"
	"warren/dataplane/storage/record"
	"warren/dataplane/storage/segment"
)

// This file copies live messages to segments, for a store that does not use packs yet (segments.go). A start replays a queue's segments in
// order. So the removals and delivered marks of an old file must be copied too, if they concern messages in segments that stay. Otherwise
// consumed messages would return after a restart.

// mover copies the live records of one journal file or segment to the segments (per-queue files) of their queues, so that the old file can
// be deleted. It first picks the records (pickJournal or pickSegment), and then writes them.
type mover struct {
	s      *Store
	known  map[backingqueue.ID]*queue
	queues []*queueMove // in order of first mention
	byID   map[*queue]*queueMove
}

// queueMove is one queue's part of a move.
type queueMove struct {
	q *queue
	// The records, in slices of at most relocateBatch. A file may have half a million, too many to copy whenever a single slice grows.
	items   [][]moved
	removed []backingqueue.Range // gathered from consecutive removals
}

// moved is a record that has been picked for copying.
type moved struct {
	payload  []byte // the entry's encoded record; aliases the file's content
	seq      uint64
	from, to slot
	control  *control // nil if the record is an entry
}

// control is a record that holds no message: a removal or a delivered mark.
type control struct {
	kind   record.Type
	ranges []backingqueue.Range
}

func newMover(s *Store) *mover {
	return &mover{s: s, known: map[backingqueue.ID]*queue{}, byID: map[*queue]*queueMove{}}
}

// queue returns the queue with an ID, or nil if there is none. It caches the answer, to spare the store's lock.
func (m *mover) queue(id backingqueue.ID) *queue {
	q, ok := m.known[id]
	if !ok {
		q = m.s.lookup(id)
		m.known[id] = q
	}
	return q
}

// add adds a record to those that will be written to the segments of q.
func (m *mover) add(q *queue, it moved) {
	g := m.byID[q]
	if g == nil {
		g = &queueMove{q: q}
		m.byID[q] = g
		m.queues = append(m.queues, g)
	}
	g.add(it)
}

// add appends a record to the list, which grows in slices of relocateBatch records.
func (g *queueMove) add(it moved) {
	if len(g.items) == 0 {
		g.items = append(g.items, nil)
	} else if len(g.items[len(g.items)-1]) == relocateBatch {
		g.items = append(g.items, make([]moved, 0, relocateBatch))
	}
	last := &g.items[len(g.items)-1]
	*last = append(*last, it)
}

// all yields the picked records in their order.
func (g *queueMove) all(yield func(*moved) bool) {
	for _, step := range g.items {
		for i := range step {
			if !yield(&step[i]) {
				return
			}
		}
	}
}

// pickJournal picks the live messages of a journal file, and the removals and delivered marks of queues that still exist. It returns the
// file's holes.
func (m *mover) pickJournal(id uint32) ([]record.Hole, error) {
	holes, err := m.s.j.Scan(id, func(pos journal.Pos, p []byte) error {
		rec, err := record.DecodeForIndex(p)
		if err != nil {
			return err
		}
		q := m.queue(rec.Queue)
		if q == nil {
			return nil
		}
		switch rec.Type {
		case record.TypeAppend, record.TypeInsert:
			if from, _, ok := q.holdsRecordAt(rec.Entry.Seq, id, pos.Off); ok {
				m.add(q, moved{payload: p, seq: rec.Entry.Seq, from: from})
			}
		case record.TypeRemove, record.TypeDelivered:
			m.add(q, moved{control: &control{rec.Type, rec.Ranges}})
		case record.TypeTruncate:
			m.add(q, moved{control: &control{record.TypeRemove, []backingqueue.Range{{First: rec.At, Last: ^uint64(0)}}}})
		}
		return nil
	})
	if err != nil {
		return nil, fmt.Errorf("move live messages out of %s: %w", m.s.j.Path(id), err)
	}
	return holes, nil
}

// holdsRecordAt reports whether the queue still holds the message seq in the record at this file and offset. It also returns the message's slot and
// delivered mark.
func (q *queue) holdsRecordAt(seq uint64, file, off uint32) (s slot, delivered, ok bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	it, ok := q.idx.get(seq)
	return it.slot, it.delivered, ok && it.file == file && it.off == off && !q.gone
}

// pickSegment picks the live messages of one queue's segment file, and returns the file's damaged parts. It also picks the removals and
// delivered marks that concern older files and are still true.
func (m *mover) pickSegment(q *queue, id uint32) ([]record.Hole, error) {
	holes, err := q.segs.Scan(id, func(off int64, _ int, p []byte) error {
		rec, err := record.DecodeForIndex(p)
		if err != nil || rec.Queue != q.id {
			return err
		}
		switch rec.Type {
		case record.TypeAppend, record.TypeInsert:
			from, delivered, ok := q.holdsRecordAt(rec.Entry.Seq, id, uint32(off))
			if !ok {
				return nil
			}
			if delivered && !rec.Entry.Delivered {
				if p, err = marked(p); err != nil {
					return err
				}
			}
			m.add(q, moved{payload: p, seq: rec.Entry.Seq, from: from})
		case record.TypeRemove, record.TypeDelivered:
			q.mu.Lock()
			rs := q.stillValidRanges(rec.Type, clip(rec.Ranges, q.segs.Spans(id))) // Spans(id): the positions of the segments before this one
			q.mu.Unlock()
			if len(rs) > 0 {
				m.add(q, moved{control: &control{rec.Type, rs}})
			}
		}
		return nil
	})
	if err != nil {
		return nil, fmt.Errorf("move live messages out of %s: %w", q.segs.Path(id), err)
	}
	return holes, nil
}

// restate adds a removal of all positions that the queue's segments span and the queue does not hold. It replaces removals that a damaged
// file may have lost.
func (m *mover) restate(q *queue) {
	q.mu.Lock()
	rs := q.stillValidRanges(record.TypeRemove, backingqueue.JoinRanges(nil, q.segs.Spans(0)...)) // Spans(0): the positions of all segments
	q.mu.Unlock()
	m.add(q, moved{control: &control{record.TypeRemove, rs}})
}

// marked returns a copy of an entry's payload with the delivered mark set.
func marked(payload []byte) ([]byte, error) {
	rec, err := record.Decode(payload)
	if err != nil {
		return nil, err
	}
	rec.Entry.Delivered = true
	return bigcopy.Append(entryHead(rec.Queue, &rec.Entry), rec.Entry.Message.Body), nil
}

// entryHead is the payload of an entry for a segment, without the body.
func entryHead(id backingqueue.ID, e *backingqueue.Entry) []byte {
	return record.AppendEntry(record.Head(nil, record.TypeAppend, id, 0), e)
}

// clip returns the intersection of rs and spans.
func clip(rs, spans []backingqueue.Range) []backingqueue.Range {
	var out []backingqueue.Range
	for _, r := range rs {
		for _, s := range spans {
			if f, l := max(r.First, s.First), min(r.Last, s.Last); f <= l {
				out = append(out, backingqueue.Range{First: f, Last: l})
			}
		}
	}
	return out
}

// stillValidRanges returns the part of an old record's ranges that is still true. For a removal, that is the positions which the queue does not
// hold. For a delivered mark, it is the positions which are held and marked. The caller holds the queue's lock.
func (q *queue) stillValidRanges(t record.Type, rs []backingqueue.Range) []backingqueue.Range {
	var out []backingqueue.Range
	for _, r := range rs {
		at := r.First
		for seq, ok := q.idx.next(at); ok && seq <= r.Last; seq, ok = q.idx.next(at) {
			if t == record.TypeRemove && seq > at {
				out = append(out, backingqueue.Range{First: at, Last: seq - 1})
			}
			if it, _ := q.idx.get(seq); t == record.TypeDelivered && it.delivered {
				out = append(out, backingqueue.Range{First: seq, Last: seq})
			}
			at = seq + 1
			if at == 0 { // the position has wrapped around
				return out
			}
		}
		if t == record.TypeRemove && at <= r.Last {
			out = append(out, backingqueue.Range{First: at, Last: r.Last})
		}
	}
	return out
}

// write writes the picked records to each queue's segments, makes them durable, and points the queue's index to the new places. A failed
// write is undone. gains says that the move frees more space than it takes, so it may use the space that is kept back from messages: nearly
// all of the floor, and the reserve.
func (m *mover) write(gains bool) error {
	// The promise reserves disk space for the move, so that no message is admitted to that space meanwhile. space.moving is the promised
	// part that may not be written yet, and falls as the move proceeds.
	size, promise := m.size(), func(n int64) error { return m.s.reserveForJanitor(n, 0) }
	if gains {
		promise = m.s.promiseForFreeingCopy
	}
	if size > 0 {
		if err := promise(size); err != nil {
			return err
		}
		defer m.s.space.moving.Store(0)
	}
	rest := size
	appended := func(bytes int) {
		m.s.space.moving.Store(min(size, rest+segment.WriteBufferSize))
		rest -= int64(bytes)
	}
	for _, g := range m.queues {
		if err := g.write(appended); errors.Is(err, backingqueue.ErrClosed) {
			continue
		} else if err != nil {
			return fmt.Errorf("move entries of queue %d to its segments: %w", g.q.id, errors.Join(err, g.q.segs.Undo()))
		}
		g.relocate()
	}
	return nil
}

// size is how many bytes of messages were picked.
func (m *mover) size() (n int64) {
	for _, g := range m.queues {
		for it := range g.all {
			n += int64(len(it.payload))
		}
	}
	return n
}

// write appends one queue's picked records to its segments, joins consecutive removals, and commits. It calls appended with the size of
// each entry. At that time, all earlier entries are on disk except for segment.WriteBufferSize bytes.
func (g *queueMove) write(appended func(bytes int)) error {
	for it := range g.all {
		if it.control != nil && it.control.kind == record.TypeRemove {
			g.removed = backingqueue.JoinRanges(g.removed, it.control.ranges...)
			continue
		}
		if err := g.flushRemoved(); err != nil {
			return err
		}
		if it.control != nil {
			if err := g.control(it.control.kind, it.control.ranges); err != nil {
				return err
			}
			continue
		}
		id, off, size, err := g.q.segs.Append(it.payload, nil, it.seq)
		if err != nil {
			return err
		}
		appended(len(it.payload))
		it.to = slot{file: id, off: off, size: size, body: it.from.body}
	}
	if err := g.flushRemoved(); err != nil {
		return err
	}
	return g.q.segs.Commit()
}

// flushRemoved writes the removals that have been gathered, if there are any.
func (g *queueMove) flushRemoved() error {
	rs := g.removed
	if len(rs) == 0 {
		return nil
	}
	g.removed = nil
	return g.control(record.TypeRemove, rs)
}

// control writes a removal or a delivered mark to the queue's segments. It leaves out positions that the segments have never held, and
// splits a long list into several records.
func (g *queueMove) control(t record.Type, rs []backingqueue.Range) error {
	const most = 4096 // ranges in one record
	rs = clip(rs, backingqueue.JoinRanges(nil, g.q.segs.Spans(0)...))
	for len(rs) > 0 {
		n := min(len(rs), most)
		if err := g.q.segs.AppendControl(record.AppendRanges(record.Head(nil, t, g.q.id, 0), rs[:n])); err != nil {
			return err
		}
		rs = rs[n:]
	}
	return nil
}

// relocateBatch is how many entries are relocated at a time under the queue's lock, so that the queue's owner does not wait long for it.
const relocateBatch = 1024

// relocate points the queue's index to the new places of the moved entries. It skips entries that were removed meanwhile.
func (g *queueMove) relocate() {
	for _, items := range g.items {
		g.relocateSome(items)
	}
}

// relocateSome points the queue's index to the new places of some moved entries, under the queue's lock. An entry that was removed or
// replaced meanwhile is skipped.
func (g *queueMove) relocateSome(items []moved) {
	q := g.q
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, it := range items {
		if it.control != nil {
			continue
		}
		now, ok := q.idx.get(it.seq)
		if ok && now.file == it.from.file && now.off == it.from.off {
			q.move(it.seq, it.to)
			q.segs.AddLive(it.to.file, 1)
			q.free(now.slot, pack.AtOnce)
		}
	}
	q.flushFreed()
}
