package store

import (
	"fmt"

	"warren/dataplane/storage/backingqueue"
	"warren/dataplane/storage/journal"
	"warren/dataplane/storage/record"
)

// This file rebuilds the queues at a start, by replaying the records of their segments and of the journal. A State record describes a queue
// without its messages. A gap is a journal file that has lost records of unknown queues. The records of each queue are numbered, so the
// queue's next record shows whether the gap has cost it any.
//
// Messages that have outlived their journal file are in packs or, from before the store used packs, in segments. Both are loaded before the
// journal is replayed. A queueRecovery collects the damage of one queue in two fields: what is its description, and more says that messages
// may be lost whose positions are unknown.

// Record implements segment.Loader. It applies one record of a segment to the queue. A message replaces an earlier one at the same
// position.
func (rq *queueRecovery) Record(id uint32, off int64, size int, payload []byte) error {
	rec, err := record.DecodeForIndex(payload)
	if err != nil {
		return err
	}
	if rec.Type == record.TypeAppend || rec.Type == record.TypeInsert {
		if _, _, held := rq.q.idx.at(rec.Entry.Seq); held {
			rq.q.release(rec.Entry.Seq, rec.Entry.Seq)
		}
		rq.q.segs.AddLive(id, 1)
		rq.q.hold(&rec.Entry, slot{file: id, off: uint32(off), size: uint32(size)}, false) // false: the entry is not kept in memory
		// hasState says that the journal has a State of this queue. Without one, the next position must be derived from the messages.
		if !rq.hasState {
			rq.q.nextSeq = max(rq.q.nextSeq, rec.Entry.Seq+1)
		}
		return nil
	}
	rq.q.replay(rec, journal.Pos{})
	return nil
}

// Damaged implements segment.Loader. It logs and notes the damage. The queue's next State record in the journal shows which messages were
// lost with it.
func (rq *queueRecovery) Damaged(id uint32, what string) {
	path := rq.q.segs.Path(id)
	rq.r.s.log.Error("a segment file "+what, "file", path)
	rq.note(path+" "+what, true)
	rq.r.mu.Lock()
	defer rq.r.mu.Unlock()
	rq.r.damaged = true
}

// Foreign implements segment.Loader. It moves a file that has a segment's name, but is not that segment, to the directory aside/.
func (rq *queueRecovery) Foreign(path string) error {
	return rq.r.s.moveAside(path)
}

// note adds the sentence what to the description of the queue's damage. more says that messages may be lost whose positions are unknown.
// end decides whether the noted damage is reported.
func (rq *queueRecovery) note(what string, more bool) {
	if rq.what != "" {
		rq.what += "; "
	}
	rq.what += what
	rq.more = rq.more || more
}

// life returns the queue to which the current journal record with that ID belongs. An ID can have several lives in the journal, each but
// the last ended by a deletion, and only the last is rebuilt. So life returns nil if a deletion of that ID is still to come. A queue that
// has had no record yet inherits the journal's last gap, which may have held its records.
func (r *recovery) life(id backingqueue.ID) *queueRecovery {
	if r.deleted[id] > 0 { // the deletions of this ID that the replay has not reached yet
		return nil
	}
	rq := r.get(id)
	if !rq.begun { // no record of the queue was replayed yet
		rq.gap = r.gap
	}
	return rq
}

// Record implements journal.Visitor for the second reading of the journal, which replays it. It checks the record's number, and applies the
// record to its queue.
func (r *recovery) Record(pos journal.Pos, payload []byte) error {
	if isStoreRecord(record.Type(payload[0])) {
		return nil
	}
	rec, err := record.DecodeForIndex(payload)
	if err != nil {
		return fmt.Errorf("%s at %d: %w", r.s.j.Path(pos.File), pos.Off, err)
	}
	rq := r.life(rec.Queue)
	if rq == nil {
		if rec.Type == record.TypeDelete {
			r.deleted[rec.Queue]--
		}
		return nil
	}
	rq.checkRecordNumbers(rec.Number, 1)
	rq.q.replay(rec, pos)
	if rec.Type == record.TypeState {
		// The queue remembers its newest State, so that relogStates can tell when to log another. An Exact State lists all held positions
		// and delivered marks, and so supersedes the earlier records of removals and deliveries.
		rq.q.stateFile, rq.q.stateSize, rq.q.stateExact = pos.File, pos.Size, rec.State.Exact
		// State.HeldValid says that this State lists the positions which the queue held. The list shows exactly which
		// messages were lost before it, so no earlier loss remains unknown.
		rq.more = rq.more && !rec.State.HeldValid
	}
	return nil
}

// Lost implements journal.Visitor. It records a run of messages as lost, which the journal file lacks although its digest lists them.
func (r *recovery) Lost(file uint32, op record.Op) error {
	rq := r.life(op.Queue)
	if rq == nil {
		return nil
	}
	rq.checkRecordNumbers(op.Number, op.Count)
	if rq.what == "" {
		rq.note("messages were in "+r.s.j.Path(file), false)
	}
	for seq := op.Seq; seq < op.Seq+op.Count; seq++ {
		// The queue may hold a message at this position that was loaded from a pack or a segment (segmentBits). Packs are older than the
		// journal, so a message from a pack is not the lost one, but an earlier one at the same position. It is dropped, or markLost would
		// take the position for intact. The same holds for segments once the store uses packs (packing), because segments then get no more
		// removals.
		if it, ok := rq.q.idx.get(seq); ok && it.file&segmentBits != 0 && r.s.packing.Load() {
			rq.q.release(seq, seq)
		}
	}
	rq.q.markLost([]backingqueue.Range{{First: op.Seq, Last: op.Seq + op.Count - 1}})
	rq.q.nextSeq = max(rq.q.nextSeq, op.Seq+op.Count)
	return nil
}

// Unknown implements journal.Visitor. The file has lost unknown records, so every queue may be affected, until the number of its next
// record shows whether any are missing.
func (r *recovery) Unknown(file uint32) {
	r.gap = r.s.j.Path(file)
	for _, rq := range r.queues {
		rq.gap = r.gap
	}
}

// checkRecordNumbers checks that the next count records of the queue, numbered from number on, continue its earlier records. If they do,
// the queue lost nothing in a gap of the journal. Otherwise the damage is noted.
func (rq *queueRecovery) checkRecordNumbers(number, count uint64) {
	q := rq.q
	switch {
	case number == 1, rq.begun && number == q.number+1: // the queue's first record, or the expected one
	case rq.begun && number <= q.number:
		rq.note(fmt.Sprintf("record %d follows record %d", number, q.number), true)
	case rq.begun:
		rq.note(fmt.Sprintf("records %d to %d are missing", q.number+1, number-1), true)
	case rq.gap != "":
		rq.note("it is not known what was in "+rq.gap, true)
	}
	rq.begun, rq.gap, q.number = true, "", number+count-1
}

// end decides after the journal's last record whether the queue reports damage. It does if messages are known to be lost, or if unknown
// records may be.
func (rq *queueRecovery) end() {
	if !rq.hasState {
		rq.note("the journal does not hold the queue's state any more", true)
	}
	if rq.gap != "" {
		rq.note("it is not known what was in "+rq.gap, true)
	}
	// A damaged pack may explain the lost positions, so its description is added. q.more is the mark that the replayed records have left,
	// whereas rq.more comes from damage that this start has found.
	if rq.q.lost != nil && rq.r.packDamage != "" {
		rq.note(rq.r.packDamage, rq.q.more)
	}
	// Noted damage that has cost the queue no message, known or unknown, is not reported.
	lostMessages := rq.what != "" && rq.q.lost != nil
	if rq.more || lostMessages {
		rq.q.damaged, rq.q.more = rq.what, rq.more
	}
}

// replay applies a record to the queue. The queue may already reflect later records, which it has loaded from its segments. The result is
// still right, because the end of the log wins.
func (q *queue) replay(rec record.Record, pos journal.Pos) {
	switch rec.Type {
	case record.TypeAppend, record.TypeInsert:
		if _, _, held := q.idx.at(rec.Entry.Seq); held {
			q.release(rec.Entry.Seq, rec.Entry.Seq)
		}
		// If the position counted as lost, it no longer does.
		q.found(rec.Entry.Seq, rec.Entry.Seq)
		q.st.j.AddLive(pos.File, 1, int64(pos.Size))
		q.hold(&rec.Entry, slot{file: pos.File, off: pos.Off, size: pos.Size}, false)
		if rec.Type == record.TypeAppend {
			q.nextSeq = max(q.nextSeq, rec.Entry.Seq+1)
			q.raisePublishNumber(rec.Entry.Ref, rec.Entry.Number)
		}
	// A transient message has used up a position and a publish number.
	case record.TypeTransientAppend:
		q.nextSeq = max(q.nextSeq, rec.At+1)
		q.raisePublishNumber(rec.Origin.Ref, rec.Origin.Number)
	case record.TypeRemove:
		for _, r := range rec.Ranges {
			q.release(r.First, r.Last)
			q.found(r.First, r.Last) // removed positions no longer count as lost
		}
	case record.TypeDelivered:
		for _, r := range rec.Ranges {
			q.idx.markDelivered(r.First, r.Last, func(item) {})
		}
	case record.TypeTruncate:
		q.release(rec.At, ^uint64(0))
		q.found(rec.At, ^uint64(0))
		q.nextSeq = rec.At
	case record.TypeSkip:
		q.nextSeq = max(q.nextSeq, rec.At)
	case record.TypeOrigin:
		q.origins[rec.Origin.Ref] = rec.Origin
	case record.TypeCloseOrigin:
		delete(q.origins, rec.At)
	// A Meta record is logged when the queue's owner stores its own state (SetMeta). The owner is told of damage when it opens the queue,
	// so the record counts as its acknowledgement, and clears the report as SetMeta did. The lost positions remain.
	case record.TypeMeta:
		q.meta, q.damaged, q.more = append([]byte(nil), rec.Meta...), "", false
	case record.TypeState:
		q.nextSeq = rec.State.NextSeq
		clear(q.origins)
		for _, o := range rec.State.Origins {
			q.origins[o.Ref] = o
		}
		q.meta = append([]byte(nil), rec.State.Meta...)
		q.damaged, q.more = rec.State.Damaged, rec.State.MayHaveLostMore
		// HeldValid means that the State lists the positions which the queue held. A list that needs too many ranges may be left out.
		if rec.State.HeldValid {
			q.applyHeldList(rec.State.Held)
		}
		for _, r := range rec.State.Delivered {
			q.idx.markDelivered(r.First, r.Last, func(item) {})
		}
		q.markLost(rec.State.Lost)
	}
}
