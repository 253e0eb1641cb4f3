package store

import (
	"fmt"

	"warren/dataplane/storage/backingqueue"
	"warren/dataplane/storage/record"
)

// This file writes messages to the journal that a queue already holds as transient ones, after the queue has been altered to keep them.

// NextTransient implements backingqueue.Queue.
func (h *handle) NextTransient(from uint64) (uint64, bool) {
	q := h.q
	q.mu.Lock()
	defer q.mu.Unlock()
	if h.closed || q.persistent == q.idx.count {
		return 0, false
	}
	return q.idx.nextTransient(from)
}

// nextTransient returns the lowest position at or above from whose message is not persistent.
func (x *index) nextTransient(from uint64) (uint64, bool) {
	for _, r := range x.dir[x.locate(from):] {
		transient := r.c.present
		for w := range transient {
			transient[w] &^= r.c.persistent[w]
		}
		if bit := transient.next(int(max(from, r.base) - r.base)); bit < chunkSpan {
			return r.base + uint64(bit), true
		}
	}
	return 0, false
}

// Persist implements backingqueue.Queue.
func (h *handle) Persist(e backingqueue.Entry) (backingqueue.LSN, error) {
	e.Message.Persistent = true
	if err := h.prepare(&e, 0); err != nil {
		return 0, fmt.Errorf("persist in queue %d at %d: %w", h.q.id, e.Seq, err)
	}
	return h.do("persist in", func(q *queue) error {
		it, held := q.idx.get(e.Seq)
		if !held || it.persistent || !q.durable {
			return nil
		}
		e.Delivered = it.delivered
		// The record is logged first, so that a full disk leaves the message as it is.
		s, err := q.put(record.AppendEntry(q.recordHead(record.TypeInsert), &e), e.Message.Body, true)
		if err != nil {
			return err
		}
		h.admitted -= cost(&e)
		h.unclaimCover()
		q.release(e.Seq, e.Seq)
		q.hold(&e, s, true)
		return nil
	})
}
