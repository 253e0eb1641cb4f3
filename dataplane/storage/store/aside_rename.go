package store

import (
	"errors"
	"fmt"
	"math"
	"slices"

	"warren/dataplane/storage/backingqueue"
	"warren/dataplane/storage/pack"
	"warren/dataplane/storage/record"
)

// setAsideByRename sets a queue aside in a store without packs. It copies the queue's messages from the journal to its segments, and renames the
// queue's directory into aside/. The rename happens before the journal records the deletion, so a crash in between loses nothing. The
// caller holds Store.work.
func (s *Store) setAsideByRename(q *queue, l Label) (string, error) {
	if err := s.j.Flush(); err != nil {
		return "", err
	}
	if err := q.copyJournalToSegments(); err != nil {
		return "", err
	}
	q.mu.Lock()
	st := q.stats()
	q.mu.Unlock()
	to, err := s.finishAside(q, s.queueDir(q.id), l, st.Messages, st.Bytes)
	if err != nil {
		return "", err
	}
	if err := errors.Join(q.segs.Close(), q.spill.Close()); err != nil { // The files are already synced, so this failure loses nothing.
		s.log.Warn("cannot close the files of set-aside messages", "file", to, "error", err)
	}
	return to, nil
}

// journaledEntry is a message that is copied from the journal to a segment.
type journaledEntry struct {
	seq      uint64
	from, to slot
}

// copyJournalToSegments makes the queue's segments complete by themselves, because the journal does not go into the set. It copies the
// messages that are in the journal to the segments, followed by the removals and the delivered marks. The queue is not open, so its entries
// cannot change meanwhile.
func (q *queue) copyJournalToSegments() error {
	entries, removed, delivered := q.journaled()
	copied, err := q.appendToSegments(entries)
	if err == nil {
		err = q.appendControl(record.TypeRemove, removed)
	}
	if err == nil {
		err = q.appendControl(record.TypeDelivered, delivered)
	}
	if err == nil {
		err = q.segs.Commit()
	}
	if err != nil {
		return errors.Join(err, q.segs.Undo())
	}
	q.relocateToSegments(copied)
	return nil
}

// journaled returns the queue's entries whose records are in the journal, the positions at which the queue has no message, and the
// positions that it has delivered.
func (q *queue) journaled() (entries []journaledEntry, removed, delivered []backingqueue.Range) {
	q.mu.Lock()
	defer q.mu.Unlock()
	var unseen uint64 // the position after the last message so far
	for seq, ok := q.idx.next(0); ok; seq, ok = q.idx.next(seq + 1) {
		if seq > unseen {
			removed = append(removed, backingqueue.Range{First: unseen, Last: seq - 1})
		}
		unseen = seq + 1
		it, _ := q.idx.get(seq)
		if it.delivered {
			delivered = backingqueue.JoinRanges(delivered, backingqueue.Range{First: seq, Last: seq})
		}
		// A file ID without segmentBits names a journal file, and 0 means that the message is only in memory.
		if it.file != 0 && it.file&segmentBits == 0 {
			entries = append(entries, journaledEntry{seq: seq, from: it.slot})
		}
	}
	return entries, append(removed, backingqueue.Range{First: unseen, Last: math.MaxUint64}), delivered
}

// appendToSegments appends the entries' records to the queue's segments, and returns the entries that it could read, with their new slots.
func (q *queue) appendToSegments(entries []journaledEntry) (copied []journaledEntry, _ error) {
	for _, e := range entries {
		payload, err := q.payload(e.from)
		if errors.Is(err, backingqueue.ErrDamaged) {
			q.st.log.Error("could not set an unreadable message aside", "queue", uint64(q.id), "position", e.seq, "error", err)
			continue
		} else if err != nil {
			return nil, err
		}
		id, off, size, err := q.segs.Append(payload, nil, e.seq)
		if err != nil {
			return nil, err
		}
		e.to = slot{file: id, off: off, size: size, body: e.from.body}
		copied = append(copied, e)
	}
	return copied, nil
}

// payload reads and checks the journal record in a slot, and returns its payload.
func (q *queue) payload(at slot) ([]byte, error) {
	rec := make([]byte, at.size)
	_, frames, err := q.st.j.ReadAt(at.file, rec, int64(at.off))
	if err != nil {
		return nil, err
	}
	payload, err := frames.Payload(rec, int64(at.off))
	if err != nil {
		return nil, fmt.Errorf("%s at %d: %w", q.st.j.Path(at.file), at.off, err)
	}
	return payload, nil
}

// appendControl appends a removal or a delivered mark to the queue's segments. It leaves out positions that the segments have never held,
// and splits a long list into several records.
func (q *queue) appendControl(t record.Type, rs []backingqueue.Range) error {
	const rangesPerRecord = 4096
	for part := range slices.Chunk(clip(rs, backingqueue.JoinRanges(nil, q.segs.Spans()...)), rangesPerRecord) {
		if err := q.segs.AppendControl(record.AppendRanges(record.Head(nil, t, q.id, 0), part)); err != nil {
			return err
		}
	}
	return nil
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

// relocateToSegments points the queue's index to the new slots of the copied entries. It skips entries that have left their old slots.
func (q *queue) relocateToSegments(copied []journaledEntry) {
	for part := range slices.Chunk(copied, relocateBatch) {
		q.mu.Lock()
		for _, e := range part {
			if now, ok := q.idx.get(e.seq); ok && now.file == e.from.file && now.off == e.from.off {
				q.move(e.seq, e.to)
				q.segs.AddLive(e.to.file, 1)
				q.free(now.slot, pack.AtOnce)
			}
		}
		q.flushFreed()
		q.mu.Unlock()
	}
}
