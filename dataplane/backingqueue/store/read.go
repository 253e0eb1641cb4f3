package store

import (
	"context"
	"errors"
	"fmt"
	"io"
	"weak"

	"warren/dataplane/backingqueue"
	"warren/dataplane/backingqueue/record"
	"warren/dataplane/backingqueue/segment"
)

const (
	// windowMin and windowMax bound what is read ahead while a backlog is read in order, in bytes.
	windowMin = 16 << 10
	windowMax = 256 << 10
	// mostRead bounds the records above windowMax that all queues together are reading, in bytes. A larger one is read alone.
	mostRead = 32 << 20
)

// window is a piece of a file read ahead. Messages alias its buffer, which is never written again.
type window struct {
	file, off uint32
	frames    record.Frames
	b         []byte
	ahead     int
	end       uint32 // where the last record read ended
	// large stands in for b between reads, if b is one record above windowMax. Nothing counts a window's memory, and a
	// queue that is read no further would keep it for ever. Its head may well be read again soon, for its expiry.
	large weak.Pointer[[]byte]
}

// recall takes a large record back, unless the garbage collector has taken it.
func (w *window) recall() {
	if b := w.large.Value(); b != nil && w.b == nil {
		w.b = *b
	}
}

// release leaves a large record to the garbage collector.
func (w *window) release() {
	if len(w.b) <= windowMax {
		return
	}
	b := w.b
	w.large = weak.Make(&b)
	w.b = nil
}

// reading is what one reader of a queue remembers.
type reading struct {
	read  window
	names record.Names
}

type cursor struct {
	h *handle
	reading
}

// Cursor implements backingqueue.Queue.
func (h *handle) Cursor() backingqueue.Cursor { return &cursor{h: h} }

func (c *cursor) Get(seq uint64) (backingqueue.Entry, bool, error) { return c.h.get(&c.reading, seq) }
func (c *cursor) Next(from uint64) (uint64, bool)                  { return c.h.Next(from) }

// Get implements backingqueue.Queue.
func (h *handle) Get(seq uint64) (backingqueue.Entry, bool, error) { return h.get(&h.reading, seq) }

func (h *handle) get(by *reading, seq uint64) (backingqueue.Entry, bool, error) {
	var before slot
	for {
		h.q.mu.Lock()
		if err := h.check("get from"); err != nil {
			h.q.mu.Unlock()
			return backingqueue.Entry{}, false, err
		}
		it, ok := h.q.idx.get(seq)
		h.q.mu.Unlock()
		if !ok {
			return backingqueue.Entry{}, false, nil
		}
		if it.ram != nil {
			e := *it.ram
			e.Delivered = it.delivered
			by.read = window{}
			return e, true, nil
		}
		e, err := h.load(by, seq, it.slot)
		if err == nil {
			e.Delivered = it.delivered
			return e, true, nil
		}
		// The record may have been moved between the look-up and the read: only the same place twice is a failure.
		if it.slot == before {
			if err := h.unreadable(seq, it.slot, err); err != nil {
				return backingqueue.Entry{}, false, err
			}
		}
		before = it.slot
		by.read = window{}
	}
}

// unreadable drops a message that the disk has lost, and says so. nil: the janitor has moved or dropped it meanwhile; look again.
func (h *handle) unreadable(seq uint64, at slot, why error) error {
	q := h.q
	q.mu.Lock()
	defer q.mu.Unlock()
	if it, ok := q.idx.get(seq); !ok || it.slot != at || h.closed {
		return nil
	}
	err := fmt.Errorf("get %d from queue %d: %w: %w", seq, q.id, backingqueue.ErrDamaged, why)
	q.st.log.Error("message has become unreadable", "queue", uint64(q.id), "position", seq, "error", why)
	return errors.Join(err, q.condemn([]uint64{seq}))
}

// load reads an entry from its place on disk.
func (h *handle) load(by *reading, seq uint64, s slot) (backingqueue.Entry, error) {
	w := &by.read
	w.recall()
	defer w.release()
	if w.file != s.file || s.off < w.off || int(s.off-w.off)+int(s.size) > len(w.b) {
		n := int(s.size)
		if w.file == s.file && w.end == s.off {
			w.ahead = min(max(2*w.ahead, windowMin), windowMax)
			n = max(n, w.ahead)
		} else {
			w.ahead = 0
		}
		b, frames, err := h.q.readWindow(s, n)
		if len(b) < int(s.size) {
			return backingqueue.Entry{}, errors.Join(io.ErrUnexpectedEOF, err)
		}
		w.file, w.off, w.frames, w.b = s.file, s.off, frames, b
	}
	i := s.off - w.off
	w.end = s.off + s.size
	p, err := w.frames.Payload(w.b[i:i+s.size:i+s.size], int64(s.off))
	if err != nil {
		return backingqueue.Entry{}, fmt.Errorf("%s at %d: %w", h.q.path(s.file), s.off, err)
	}
	r, err := record.DecodeEntry(p, &by.names)
	if err != nil {
		return backingqueue.Entry{}, fmt.Errorf("%s at %d: %w", h.q.path(s.file), s.off, err)
	}
	if r.Queue != h.q.id || r.Entry.Seq != seq {
		return backingqueue.Entry{}, fmt.Errorf("%s at %d holds message %d of queue %d: %w",
			h.q.path(s.file), s.off, r.Entry.Seq, r.Queue, backingqueue.ErrDamaged)
	}
	return r.Entry, nil
}

// readWindow reads up to n bytes from a slot on. After a failover every queue reads its head at the same moment, so large
// records wait for each other before they take memory.
func (q *queue) readWindow(s slot, n int) ([]byte, record.Frames, error) {
	if n > windowMax {
		weight := min(int64(n), mostRead)
		_ = q.st.largeReads.Acquire(context.Background(), weight) // it fails only when its context ends
		defer q.st.largeReads.Release(weight)
	}
	b := make([]byte, n)
	got, frames, err := q.readAt(s.file, b, int64(s.off))
	return b[:got], frames, err
}

func (q *queue) readAt(file uint32, b []byte, off int64) (int, record.Frames, error) {
	switch {
	case file&segment.Bit != 0:
		return q.segs.ReadAt(file, b, off)
	case file&segment.VolatileBit != 0:
		return q.spill.ReadAt(file, b, off)
	}
	return q.st.j.ReadAt(file, b, off)
}

func (q *queue) path(file uint32) string {
	switch {
	case file&segment.Bit != 0:
		return q.segs.Path(file)
	case file&segment.VolatileBit != 0:
		return q.spill.Path(file)
	}
	return q.st.j.Path(file)
}

// Has implements backingqueue.Queue.
func (h *handle) Has(seq uint64) bool {
	h.q.mu.Lock()
	defer h.q.mu.Unlock()
	_, _, ok := h.q.idx.at(seq)
	return ok && !h.closed
}

// Delivered implements backingqueue.Queue.
func (h *handle) Delivered(seq uint64) bool {
	h.q.mu.Lock()
	defer h.q.mu.Unlock()
	it, ok := h.q.idx.get(seq)
	return ok && it.delivered && !h.closed
}

// Next implements backingqueue.Queue.
func (h *handle) Next(from uint64) (uint64, bool) {
	h.q.mu.Lock()
	defer h.q.mu.Unlock()
	if h.closed {
		return 0, false
	}
	return h.q.idx.next(from)
}

// FirstProperties implements backingqueue.Queue.
func (h *handle) FirstProperties() []byte {
	h.q.mu.Lock()
	defer h.q.mu.Unlock()
	seq, _ := h.q.idx.next(0)
	if it, ok := h.q.idx.get(seq); ok && it.ram != nil {
		return it.ram.Message.Properties
	}
	return nil
}

// BodySize implements backingqueue.Queue.
func (h *handle) BodySize(seq uint64) int64 {
	h.q.mu.Lock()
	defer h.q.mu.Unlock()
	it, _ := h.q.idx.get(seq)
	return int64(it.body)
}

// Files implements backingqueue.Queue.
func (h *handle) Files() int { return len(h.q.segs.Files()) }

// Find implements backingqueue.Queue.
func (h *handle) Find(from, ref, number uint64) (uint64, bool) {
	h.q.mu.Lock()
	defer h.q.mu.Unlock()
	if h.closed {
		return 0, false
	}
	return h.q.idx.find(from, ref, number)
}

// Origins implements backingqueue.Queue.
func (h *handle) Origins() []backingqueue.Origin {
	h.q.mu.Lock()
	defer h.q.mu.Unlock()
	return h.q.originList()
}

// Meta implements backingqueue.Queue.
func (h *handle) Meta() []byte {
	h.q.mu.Lock()
	defer h.q.mu.Unlock()
	return append([]byte(nil), h.q.meta...)
}

// Stats implements backingqueue.Queue.
func (h *handle) Stats() backingqueue.Stats {
	h.q.mu.Lock()
	defer h.q.mu.Unlock()
	return h.q.stats()
}
