package store

import (
	"encoding/binary"
	"fmt"
	"slices"

	"warren/dataplane/storage/backingqueue"
	"warren/dataplane/storage/record"
	"warren/dataplane/storage/removed"
)

// This file has the methods of a queue's handle that change the queue. Each change gets the next log sequence number (LSN). q.put logs its
// record in the journal, and takes the record's head, a message's body, and whether the record holds a message. A change that leaves the
// disk as it is needs no record, and is only counted (countUnloggedChange). q.found takes positions off the list of lost messages.

// do applies the change f under the queue's lock, unless the handle is closed, and returns the change's log sequence number (LSN). The
// parameter what names the operation in errors.
func (h *handle) do(what string, f func(q *queue) error) (backingqueue.LSN, error) {
	q := h.q
	q.mu.Lock()
	defer q.mu.Unlock()
	if err := h.check(what); err != nil {
		return 0, err
	}
	if err := f(q); err != nil {
		return 0, fmt.Errorf("%s queue %d: %w", what, q.id, err)
	}
	return backingqueue.LSN(q.lsn), nil
}

// Admit implements backingqueue.Queue.
func (h *handle) Admit(e backingqueue.Entry) error {
	if !h.q.durable || !e.Message.Persistent {
		return nil
	}
	h.q.st.published.Store(true)
	return h.ensureAdmitted(cost(&e), 0)
}

// ensureAdmitted makes sure that n bytes of disk space are reserved (admitted) for the handle, and asks the store for the missing bytes. Up
// to fromFloor bytes may come from the floor. After every coverEvery bytes, it also extends the cover. Both may wait for the disk, so the
// caller must not hold the queue's lock.
func (h *handle) ensureAdmitted(n, fromFloor int64) error {
	missing := h.missingRoom(n)
	if missing <= 0 {
		return nil
	}
	if err := h.q.st.admit(missing, fromFloor); err != nil {
		return err
	}
	if coverDue := h.addRoom(missing); !coverDue {
		return nil
	}
	return h.claimCover(n)
}

// missingRoom is how many of n bytes have not been admitted yet. A closed queue needs none.
func (h *handle) missingRoom(n int64) int64 {
	h.q.mu.Lock()
	defer h.q.mu.Unlock()
	if h.closed {
		return 0
	}
	return n - h.admitted
}

// addRoom credits the handle with n bytes that the store has admitted, or returns them if the queue was closed meanwhile. It reports
// whether the cover is due to be checked.
func (h *handle) addRoom(n int64) (coverDue bool) {
	h.q.mu.Lock()
	defer h.q.mu.Unlock()
	h.admitted += n
	if h.closed {
		h.giveBackRoom()
		return false
	}
	h.unreservedBytes += n
	if h.unreservedBytes < coverEvery {
		return false
	}
	h.unreservedBytes = 0
	return true
}

// giveBackRoom returns the admitted disk space that the handle has not used, and ends its claim on the cover. The caller holds the queue's
// lock.
func (h *handle) giveBackRoom() {
	h.q.st.space.left.Add(h.admitted)
	h.admitted = 0
	h.unclaimCover()
}

// Append implements backingqueue.Queue.
func (h *handle) Append(e backingqueue.Entry) (backingqueue.LSN, error) {
	q := h.q
	// A mirror cannot refuse what its master has accepted, so an append may use three quarters of the floor (space.go).
	if err := h.prepare(&e, q.st.space.floor/4*3); err != nil {
		return 0, fmt.Errorf("append to queue %d at %d: %w", q.id, e.Seq, err)
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	if err := h.check("append to"); err != nil {
		return 0, err
	}
	if e.Seq < q.nextSeq {
		return 0, fmt.Errorf("append to queue %d at %d, the next is %d: %w", q.id, e.Seq, q.nextSeq, backingqueue.ErrOrder)
	}
	if err := q.store(&e, record.TypeAppend); err != nil {
		return 0, fmt.Errorf("append to queue %d at %d: %w", q.id, e.Seq, err)
	}
	q.nextSeq = e.Seq + 1
	q.raisePublishNumber(e.Ref, e.Number)
	return backingqueue.LSN(q.lsn), nil
}

// Insert implements backingqueue.Queue.
func (h *handle) Insert(e backingqueue.Entry) (backingqueue.LSN, error) {
	q := h.q
	if err := h.prepare(&e, 0); err != nil {
		return 0, fmt.Errorf("insert into queue %d at %d: %w", q.id, e.Seq, err)
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	if err := h.check("insert into"); err != nil {
		return 0, err
	}
	if e.Seq >= q.nextSeq {
		return 0, fmt.Errorf("insert into queue %d at %d, the next is %d: %w", q.id, e.Seq, q.nextSeq, backingqueue.ErrOrder)
	}
	if _, _, held := q.idx.at(e.Seq); held {
		return 0, fmt.Errorf("insert into queue %d at %d: %w", q.id, e.Seq, backingqueue.ErrExists)
	}
	if err := q.store(&e, record.TypeInsert); err != nil {
		return 0, fmt.Errorf("insert into queue %d at %d: %w", q.id, e.Seq, err)
	}
	// If the position counted as lost, it no longer does.
	q.found(e.Seq, e.Seq)
	return backingqueue.LSN(q.lsn), nil
}

// prepare checks the size of an entry and, if the entry goes to the journal, takes disk space for it unless Admit has done so. Up to
// fromFloor bytes may come from the floor.
func (h *handle) prepare(e *backingqueue.Entry, fromFloor int64) error {
	if len(e.Message.Body) > backingqueue.MaxMessage {
		return fmt.Errorf("body of %d bytes: %w", len(e.Message.Body), backingqueue.ErrTooLarge)
	}
	if !h.q.durable || !e.Message.Persistent {
		return nil
	}
	return h.ensureAdmitted(cost(e), fromFloor)
}

// store logs an appended or inserted entry, and adds it to the index. Of a transient message, an append logs only the position and the
// publish number, and an insert logs nothing. The caller holds the queue's lock.
func (q *queue) store(e *backingqueue.Entry, t record.Type) error {
	var s slot
	var err error
	switch {
	case q.durable && e.Message.Persistent:
		if s, err = q.put(record.AppendEntry(q.recordHead(t), e), e.Message.Body, true); err == nil {
			q.h.admitted -= cost(e)
			q.h.unclaimCover()
		}
	case t == record.TypeAppend:
		// TypeTransientAppend records that a transient message has used up a position and a publish number.
		b := binary.AppendUvarint(q.recordHead(record.TypeTransientAppend), e.Seq)
		b = binary.AppendUvarint(b, e.Ref)
		_, err = q.put(binary.AppendUvarint(b, e.Number), nil, false)
	default:
		err = q.countUnloggedChange()
	}
	if err != nil {
		return err
	}
	q.hold(e, s, true) // the entry also stays in memory
	return nil
}

// Remove implements backingqueue.Queue.
func (h *handle) Remove(rs []backingqueue.Range) (backingqueue.LSN, error) { return h.remove(rs, nil) }

// remove drops the messages in the ranges. Unless notes is nil, it first records where the messages lie.
func (h *handle) remove(rs []backingqueue.Range, notes *removed.Recorder) (backingqueue.LSN, error) {
	return h.do("remove from", func(q *queue) error {
		if err := q.st.j.Err(); err != nil {
			return err
		}
		if notes != nil && q.durable {
			q.noteRemoved(rs, notes)
		}
		first, last := q.idx.bounds()
		how := removalKind(rs, first, last)
		onDisk := false
		for _, r := range rs {
			onDisk = q.releaseAs(how, r.First, r.Last) || onDisk
			// Removing a lost position takes it off the list of losses, which has to be logged too.
			onDisk = q.found(r.First, r.Last) || onDisk
		}
		if !onDisk {
			return q.countUnloggedChange()
		}
		_, err := q.put(record.AppendRanges(q.recordHead(record.TypeRemove), valid(rs)), nil, false)
		return err
	})
}

// valid leaves out ranges that end before they begin.
func valid(rs []backingqueue.Range) []backingqueue.Range {
	if !slices.ContainsFunc(rs, func(r backingqueue.Range) bool { return r.Last < r.First }) {
		return rs
	}
	return slices.DeleteFunc(slices.Clone(rs), func(r backingqueue.Range) bool { return r.Last < r.First })
}

// Truncate implements backingqueue.Queue.
func (h *handle) Truncate(seq uint64) (backingqueue.LSN, error) {
	return h.do("truncate", func(q *queue) error {
		if _, err := q.put(binary.AppendUvarint(q.recordHead(record.TypeTruncate), seq), nil, false); err != nil {
			return err
		}
		q.release(seq, ^uint64(0))
		q.found(seq, ^uint64(0))
		q.nextSeq = seq
		return nil
	})
}

// SkipTo implements backingqueue.Queue.
func (h *handle) SkipTo(seq uint64) (backingqueue.LSN, error) {
	return h.do("skip in", func(q *queue) error {
		if seq <= q.nextSeq {
			return q.countUnloggedChange()
		}
		if _, err := q.put(binary.AppendUvarint(q.recordHead(record.TypeSkip), seq), nil, false); err != nil {
			return err
		}
		q.nextSeq = seq
		return nil
	})
}

// SetDelivered implements backingqueue.Queue.
func (h *handle) SetDelivered(rs []backingqueue.Range) (backingqueue.LSN, error) {
	return h.do("mark delivered in", func(q *queue) error {
		onDisk := false
		for _, r := range rs {
			q.idx.markDelivered(r.First, r.Last, func(it item) { onDisk = onDisk || it.persistent })
		}
		if !onDisk {
			return q.countUnloggedChange()
		}
		_, err := q.put(record.AppendRanges(q.recordHead(record.TypeDelivered), valid(rs)), nil, false)
		return err
	})
}

// SetOrigin implements backingqueue.Queue.
func (h *handle) SetOrigin(o backingqueue.Origin) (backingqueue.LSN, error) {
	return h.do("set origin of", func(q *queue) error {
		if _, err := q.put(record.AppendOrigin(q.recordHead(record.TypeOrigin), o), nil, false); err != nil {
			return err
		}
		q.origins[o.Ref] = o
		return nil
	})
}

// CloseOrigin implements backingqueue.Queue.
func (h *handle) CloseOrigin(ref uint64) (backingqueue.LSN, error) {
	return h.do("close origin of", func(q *queue) error {
		if _, ok := q.origins[ref]; !ok {
			return q.countUnloggedChange()
		}
		if _, err := q.put(binary.AppendUvarint(q.recordHead(record.TypeCloseOrigin), ref), nil, false); err != nil {
			return err
		}
		delete(q.origins, ref)
		return nil
	})
}

// MakeDurable implements backingqueue.Queue.
func (h *handle) MakeDurable() (backingqueue.LSN, error) {
	h.q.st.mu.Lock() // the store reads the flag durable under its own lock
	defer h.q.st.mu.Unlock()
	return h.do("write the first state of", func(q *queue) error {
		if q.durable {
			return backingqueue.ErrExists
		}
		// The present messages have no records, so a recovery must not look for them.
		q.idx.clearPersistent()
		q.persistent, q.persistBytes = 0, 0
		q.durable, q.firstPack = true, q.st.packs.Next()
		if err := q.putState(); err != nil {
			return err
		}
		return q.countUnloggedChange()
	})
}

// SetMeta implements backingqueue.Queue.
func (h *handle) SetMeta(meta []byte) (backingqueue.LSN, error) {
	return h.do("set meta of", func(q *queue) error {
		if len(meta) > backingqueue.MaxMeta {
			return fmt.Errorf("%d bytes: %w", len(meta), backingqueue.ErrTooLarge)
		}
		b := binary.AppendUvarint(q.recordHead(record.TypeMeta), uint64(len(meta)))
		if _, err := q.put(append(b, meta...), nil, false); err != nil {
			return err
		}
		// The owner was told of any damage when it opened the queue, so its new state counts as its acknowledgement of the report.
		q.meta, q.damaged, q.more = slices.Clone(meta), "", false
		return nil
	})
}

// Sync implements backingqueue.Queue.
func (h *handle) Sync() { h.q.st.j.Sync() }

// SyncSoon implements backingqueue.Queue.
func (h *handle) SyncSoon() { h.q.st.j.SyncSoon() }

// Durable implements backingqueue.Queue.
func (h *handle) Durable() backingqueue.LSN { return backingqueue.LSN(h.stream.Durable()) }

// Last implements backingqueue.Queue.
func (h *handle) Last() backingqueue.LSN {
	h.q.mu.Lock()
	defer h.q.mu.Unlock()
	return backingqueue.LSN(h.q.lsn)
}

// Close implements backingqueue.Queue. It waits for the final sync.
func (h *handle) Close() error {
	q, s := h.q, h.q.st
	q.mu.Lock()
	closed := h.closed
	h.closed = true
	q.mu.Unlock()
	if closed {
		return nil
	}
	h.read.reset(&s.ahead)
	err := s.j.Flush()
	s.mu.Lock()
	defer s.mu.Unlock()
	q.closeHandle()
	q.mu.Lock()
	defer q.mu.Unlock()
	// A kept queue stays closed for a day. Its old stream's callback would keep the former owner, and all that it refers to, in memory.
	q.stream = s.j.ReopenStream(q.stream, nil)
	if q.durable {
		q.dropTransient()
	} else {
		q.reset()
	}
	if err != nil {
		return fmt.Errorf("close queue %d: %w", q.id, err)
	}
	return nil
}

// Delete implements backingqueue.Queue. It does not wait: the store's janitor frees the memory and the disk space later.
func (h *handle) Delete() error {
	s := h.q.st
	h.q.mu.Lock()
	err := h.check("delete")
	h.closed = true
	h.q.mu.Unlock()
	if err != nil {
		return err
	}
	h.read.reset(&s.ahead)
	s.mu.Lock()
	defer s.mu.Unlock()
	h.q.closeHandle()
	return s.forget(h.q)
}
