package memstore

import (
	"fmt"
	"slices"

	"warren/dataplane/storage/backingqueue"
)

// This file implements backingqueue.Queue in memory, for tests. A change applies at once to the current state, cur, and waits in pending
// until a flush applies it to dur, the state that survives a simulated crash.

// change checks, applies and logs one change of an open queue.
func (h *memHandle) change(what string, c change) (backingqueue.LSN, error) {
	h.q.store.mu.Lock()
	defer h.q.store.mu.Unlock()
	if h.closed {
		return 0, fmt.Errorf("%s queue %d: %w", what, h.q.id, backingqueue.ErrClosed)
	}
	err := h.q.cur.check(c)
	if err == nil && h.q.store.full && c.entry.Message.Persistent {
		err = backingqueue.ErrFull
	}
	if err != nil {
		return 0, fmt.Errorf("%s queue %d seq %d: %w", what, h.q.id, c.seq(), err)
	}
	h.q.cur.apply(c)
	h.q.pending = append(h.q.pending, c)
	return h.q.last(), nil
}

// Admit implements backingqueue.Queue. It succeeds unless the test has called Store.SetFull(true).
func (h *memHandle) Admit(backingqueue.Entry) error {
	h.q.store.mu.Lock()
	defer h.q.store.mu.Unlock()
	if h.q.store.full {
		return backingqueue.ErrFull
	}
	return nil
}

func (h *memHandle) Append(e backingqueue.Entry) (backingqueue.LSN, error) {
	return h.change("append to", change{kind: changeAppend, entry: e})
}

func (h *memHandle) Insert(e backingqueue.Entry) (backingqueue.LSN, error) {
	return h.change("insert into", change{kind: changeInsert, entry: e})
}

func (h *memHandle) Remove(rs []backingqueue.Range) (backingqueue.LSN, error) {
	return h.change("remove from", change{kind: changeRemove, ranges: append([]backingqueue.Range(nil), rs...)})
}

// RemoveAndKeep implements backingqueue.Queue. The model keeps no removed messages.
func (h *memHandle) RemoveAndKeep(rs []backingqueue.Range, _ backingqueue.Removal) (backingqueue.LSN, error) {
	return h.Remove(rs)
}

// NoteKeeping implements backingqueue.Queue.
func (h *memHandle) NoteKeeping(backingqueue.Keeping) {}

func (h *memHandle) Truncate(seq uint64) (backingqueue.LSN, error) {
	return h.change("truncate", change{kind: changeTruncate, at: seq})
}

func (h *memHandle) SkipTo(seq uint64) (backingqueue.LSN, error) {
	return h.change("skip in", change{kind: changeSkip, at: seq})
}

func (h *memHandle) SetDelivered(rs []backingqueue.Range) (backingqueue.LSN, error) {
	return h.change("mark delivered in", change{kind: changeDelivered, ranges: append([]backingqueue.Range(nil), rs...)})
}

func (h *memHandle) SetOrigin(o backingqueue.Origin) (backingqueue.LSN, error) {
	return h.change("set origin of", change{kind: changeOrigin, origin: o})
}

func (h *memHandle) CloseOrigin(ref uint64) (backingqueue.LSN, error) {
	return h.change("close origin of", change{kind: changeCloseOrigin, at: ref})
}

// MakeDurable implements backingqueue.Queue. A crash before the change is flushed leaves nothing of the queue.
func (h *memHandle) MakeDurable() (backingqueue.LSN, error) {
	return h.change("write the first state of", change{kind: changeDurable})
}

// Persist implements backingqueue.Queue.
func (h *memHandle) Persist(e backingqueue.Entry) (backingqueue.LSN, error) {
	e.Message.Persistent = true
	return h.change("persist in", change{kind: changePersist, entry: e})
}

// NextTransient implements backingqueue.Queue.
func (h *memHandle) NextTransient(from uint64) (uint64, bool) {
	h.q.store.mu.Lock()
	defer h.q.store.mu.Unlock()
	s := h.q.cur
	i, _ := slices.BinarySearch(s.seqs, from)
	for _, seq := range s.seqs[i:] {
		if !s.survives(s.entries[seq]) {
			return seq, true
		}
	}
	return 0, false
}

func (h *memHandle) SetMeta(meta []byte) (backingqueue.LSN, error) {
	return h.change("set meta of", change{kind: changeMeta, meta: append([]byte(nil), meta...)})
}

func (h *memHandle) Get(seq uint64) (backingqueue.Entry, bool, error) {
	h.q.store.mu.Lock()
	defer h.q.store.mu.Unlock()
	if h.closed {
		return backingqueue.Entry{}, false, fmt.Errorf("get from queue %d: %w", h.q.id, backingqueue.ErrClosed)
	}
	// rotten has the positions that a test has damaged. The read discovers the damage, and the message is lost in both states.
	if h.q.rotten[seq] {
		delete(h.q.rotten, seq)
		for _, s := range []*memState{h.q.cur, h.q.dur} {
			s.lose(backingqueue.Range{First: seq, Last: seq})
		}
		if tell := h.q.opts.OnDamage; tell != nil {
			tell()
		}
		return backingqueue.Entry{}, false, fmt.Errorf("get %d from queue %d: %w", seq, h.q.id, backingqueue.ErrDamaged)
	}
	e, ok := h.q.cur.entries[seq]
	return e, ok, nil
}

func (h *memHandle) Has(seq uint64) bool {
	h.q.store.mu.Lock()
	defer h.q.store.mu.Unlock()
	_, ok := h.q.cur.entries[seq]
	return ok && !h.closed
}

func (h *memHandle) Delivered(seq uint64) bool {
	h.q.store.mu.Lock()
	defer h.q.store.mu.Unlock()
	return h.q.cur.entries[seq].Delivered && !h.closed
}

func (h *memHandle) Next(from uint64) (uint64, bool) {
	h.q.store.mu.Lock()
	defer h.q.store.mu.Unlock()
	if h.closed {
		return 0, false
	}
	return h.q.cur.next(from)
}

// BodySize implements backingqueue.Queue.
func (h *memHandle) BodySize(seq uint64) int64 {
	h.q.store.mu.Lock()
	defer h.q.store.mu.Unlock()
	return int64(len(h.q.cur.entries[seq].Message.Body))
}

// Priority implements backingqueue.Queue.
func (h *memHandle) Priority(seq uint64) (priority uint8, known bool) {
	h.q.store.mu.Lock()
	defer h.q.store.mu.Unlock()
	e, held := h.q.cur.entries[seq]
	return e.Message.Priority, held
}

// Files implements backingqueue.Queue.
func (h *memHandle) Files() int { return 0 }

// Cursor implements backingqueue.Queue.
func (h *memHandle) Cursor() backingqueue.Cursor { return h }

// ReusingCursor implements backingqueue.Queue.
func (h *memHandle) ReusingCursor() backingqueue.Cursor { return h }

// GetWithin implements backingqueue.Cursor.
func (h *memHandle) GetWithin(seq uint64, most int64) (e backingqueue.Entry, beyond int64, ok bool, err error) {
	e, ok, err = h.Get(seq)
	if int64(len(e.Message.Body)) > most {
		return backingqueue.Entry{}, int64(len(e.Message.Body)), ok, err
	}
	return e, 0, ok, err
}

// Release implements backingqueue.Cursor.
func (h *memHandle) Release() {}

// Find implements backingqueue.Queue.
func (h *memHandle) Find(from, ref, number uint64) (uint64, bool) {
	h.q.store.mu.Lock()
	defer h.q.store.mu.Unlock()
	for seq, ok := h.q.cur.next(from); ok && !h.closed; seq, ok = h.q.cur.next(seq + 1) {
		if e := h.q.cur.entries[seq]; e.Ref == ref && e.Number == number {
			return seq, true
		}
	}
	return 0, false
}

// Lost implements backingqueue.Queue.
func (h *memHandle) Lost() []backingqueue.Range {
	h.q.store.mu.Lock()
	defer h.q.store.mu.Unlock()
	return h.q.cur.lostRanges()
}

func (h *memHandle) Origins() []backingqueue.Origin {
	h.q.store.mu.Lock()
	defer h.q.store.mu.Unlock()
	return h.q.cur.originList()
}

func (h *memHandle) Meta() []byte {
	h.q.store.mu.Lock()
	defer h.q.store.mu.Unlock()
	return append([]byte(nil), h.q.cur.meta...)
}

func (h *memHandle) Stats() backingqueue.Stats {
	h.q.store.mu.Lock()
	defer h.q.store.mu.Unlock()
	return h.q.cur.stats()
}

// SyncSoon implements backingqueue.Queue. It is the same as Sync, because the model has no syncs worth sharing.
func (h *memHandle) SyncSoon() { h.Sync() }

func (h *memHandle) Sync() {
	h.q.store.mu.Lock()
	defer h.q.store.mu.Unlock()
	if h.closed {
		return
	}
	h.q.synced = h.q.last()
	// auto wakes the goroutine that flushes. Without one, the test flushes.
	if h.q.store.auto != nil {
		select {
		case h.q.store.auto <- struct{}{}:
		default:
		}
	}
}

func (h *memHandle) Durable() backingqueue.LSN {
	h.q.store.mu.Lock()
	defer h.q.store.mu.Unlock()
	return h.q.durable
}

func (h *memHandle) Last() backingqueue.LSN {
	h.q.store.mu.Lock()
	defer h.q.store.mu.Unlock()
	return h.q.last()
}

func (h *memHandle) Close() error {
	h.q.store.mu.Lock()
	defer h.q.store.mu.Unlock()
	if !h.closed {
		h.q.close()
	}
	return nil
}

func (h *memHandle) Delete() error {
	h.q.store.mu.Lock()
	defer h.q.store.mu.Unlock()
	if h.closed {
		return fmt.Errorf("delete queue %d: %w", h.q.id, backingqueue.ErrClosed)
	}
	h.closed = true
	delete(h.q.store.queues, h.q.id)
	return nil
}
