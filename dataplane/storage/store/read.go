package store

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"weak"

	"warren/dataplane/base/files/vfs"
	"warren/dataplane/storage/backingqueue"
	"warren/dataplane/storage/pack"
	"warren/dataplane/storage/record"
	"warren/dataplane/storage/segment"
)

const (
	// windowMin and windowMax bound how many bytes are read ahead while a backlog is read in order.
	windowMin = 16 << 10
	windowMax = 256 << 10
)

// window is a piece of a file that one reader has read ahead. The messages returned from it alias its bytes.
type window struct {
	file, off uint32
	frames    record.Frames
	buffer    *buffer
	ahead     int    // how many bytes the next read takes; grows while the reader goes on in order
	end       uint32 // where the last record read ended
	// large replaces buffer if the window is a single record larger than windowMax. It is a weak reference, so the garbage collector may
	// free it. It is kept at all because the head of a queue may well be read again soon, to check its expiry.
	large weak.Pointer[[]byte]
}

// bytes returns the window's content, or nil if the pool or the garbage collector has taken it.
func (w *window) bytes() []byte {
	if w.buffer != nil {
		return w.buffer.get()
	}
	if b := w.large.Value(); b != nil {
		return *b
	}
	return nil
}

// keep makes b the window's content. Up to windowMax bytes count against the pool for reading ahead, and a larger record is only referenced
// weakly.
func (w *window) keep(in *readAhead, b []byte) {
	if len(b) <= windowMax {
		w.buffer = in.replace(w.buffer, b)
		return
	}
	in.drop(w.buffer)
	w.buffer, w.large = nil, weak.Make(new(b))
}

// reset empties the window, and returns its buffer to the pool.
func (w *window) reset(in *readAhead) {
	in.drop(w.buffer)
	*w = window{}
}

// readerState is the state of one reader of a queue: its read-ahead window, and a cache of decoded names.
type readerState struct {
	read  window
	names record.NameCache
	// reuses says that the reader keeps no entry beyond its next read, so that a refill may overwrite the window.
	reuses bool
}

// cursor is a reader with a read-ahead window of its own. It implements backingqueue.Cursor.
type cursor struct {
	h *handle
	readerState
}

// Cursor implements backingqueue.Queue.
func (h *handle) Cursor() backingqueue.Cursor { return &cursor{h: h} }

// ReusingCursor implements backingqueue.Queue.
func (h *handle) ReusingCursor() backingqueue.Cursor {
	return &cursor{h: h, readerState: readerState{reuses: true}}
}

func (c *cursor) Next(from uint64) (uint64, bool) { return c.h.Next(from) }
func (c *cursor) Release()                        { c.read.reset(&c.h.q.st.ahead) }

func (c *cursor) Get(seq uint64) (e backingqueue.Entry, ok bool, err error) {
	e, _, ok, err = c.h.get(&c.readerState, seq, math.MaxInt64)
	return e, ok, err
}

func (c *cursor) GetWithin(seq uint64, most int64) (backingqueue.Entry, int64, bool, error) {
	return c.h.get(&c.readerState, seq, most)
}

// Get implements backingqueue.Queue.
func (h *handle) Get(seq uint64) (e backingqueue.Entry, ok bool, err error) {
	h.q.noteRead()
	e, _, ok, err = h.get(&h.readerState, seq, math.MaxInt64)
	return e, ok, err
}

// get is fetch for ordinary readers: a message that cannot be read is dropped as lost.
func (h *handle) get(by *readerState, seq uint64, most int64) (_ backingqueue.Entry, beyond int64, ok bool, _ error) {
	return h.fetch(by, seq, most, h.onUnreadable)
}

// fetch returns the entry at seq from memory, or reads it from disk through the reader's window. A body of more than most bytes is not
// read, and its length is returned as beyond. A failed read is repeated, since the janitor may have moved the record. If the same place
// fails twice, onUnreadable decides: its error is returned, and nil means another attempt.
func (h *handle) fetch(
	by *readerState, seq uint64, most int64, onUnreadable func(uint64, slot, error) error,
) (e backingqueue.Entry, beyond int64, ok bool, _ error) {
	var before slot
	for {
		h.q.mu.Lock()
		if err := h.check("get from"); err != nil {
			h.q.mu.Unlock()
			return backingqueue.Entry{}, 0, false, err
		}
		it, ok := h.q.idx.get(seq)
		queueBytes := h.q.bytes
		h.q.mu.Unlock()
		if !ok {
			return backingqueue.Entry{}, 0, false, nil
		}
		if int64(it.body) > most {
			return backingqueue.Entry{}, int64(it.body), true, nil
		}
		if it.ram != nil {
			e = *it.ram
			e.Delivered = it.delivered
			by.read.reset(&h.q.st.ahead)
			return e, 0, true, nil
		}
		err := h.load(by, seq, it.slot, &e)
		if err == nil {
			if by == &h.readerState && it.file&segmentBits == 0 { // other readers, such as a backup, read a message only once
				h.q.st.noteCacheMiss(int64(it.size), queueBytes)
			}
			if _, known := it.priority.Get(); !known {
				h.q.learnPriority(seq, it.slot, e.Message.Priority)
			}
			e.Delivered = it.delivered
			return e, 0, true, nil
		}
		if it.slot == before && errors.Is(err, vfs.ErrReopen) { // The disk has failed, and the message itself may well be intact.
			h.q.st.j.Fail(err)
			return backingqueue.Entry{}, 0, false, h.q.st.j.Err()
		}
		// The record may have been moved between the look-up and the read: only the same place twice is a failure.
		if it.slot == before {
			if err := onUnreadable(seq, it.slot, err); err != nil {
				return backingqueue.Entry{}, 0, false, err
			}
		}
		before = it.slot
		by.read.reset(&h.q.st.ahead)
	}
}

// onUnreadable drops a message whose record in the slot at cannot be read, records it as lost, and returns ErrDamaged. It returns nil if the
// message was moved or removed meanwhile, so that the caller looks again.
func (h *handle) onUnreadable(seq uint64, at slot, why error) error {
	q := h.q
	q.mu.Lock()
	defer q.mu.Unlock()
	if it, ok := q.idx.get(seq); !ok || it.slot != at || h.closed {
		return nil
	}
	err := fmt.Errorf("get %d from queue %d: %w: %w", seq, q.id, backingqueue.ErrDamaged, why)
	q.st.log.Error("message has become unreadable", "queue", uint64(q.id), "position", seq, "error", why)
	return errors.Join(err, q.dropAsLost([]uint64{seq}))
}

// load reads the entry seq in the slot s into e, and checks it. It uses the reader's window if that has the record, and refills the window
// otherwise. The amount that is read ahead doubles while records follow each other closely.
func (h *handle) load(by *readerState, seq uint64, s slot, e *backingqueue.Entry) error {
	w := &by.read
	b := w.bytes()
	if w.file != s.file || s.off < w.off || int(s.off-w.off)+int(s.size) > len(b) {
		switch {
		case w.file != s.file || s.off < w.end || s.off-w.end > pack.MaxSequentialGap:
			w.ahead = 0
		case b == nil: // The buffer was evicted, because too many readers are reading ahead.
			w.ahead /= 4
		default:
			w.ahead = min(max(2*w.ahead, windowMin), windowMax)
		}
		var spare []byte
		if by.reuses {
			spare = w.buffer.get()
		}
		read, frames, err := h.q.readWindow(s, max(int(s.size), w.ahead), spare)
		b = read
		if len(b) < int(s.size) {
			return errors.Join(io.ErrUnexpectedEOF, err)
		}
		w.file, w.off, w.frames = s.file, s.off, frames
		w.keep(&h.q.st.ahead, b)
	}
	i := s.off - w.off
	w.end = s.off + s.size
	p, err := w.frames.Payload(b[i:i+s.size:i+s.size], int64(s.off))
	if err != nil {
		return fmt.Errorf("%s at %d: %w", h.q.path(s.file), s.off, err)
	}
	queue, err := record.DecodeEntry(p, &by.names, e)
	if err != nil {
		return fmt.Errorf("%s at %d: %w", h.q.path(s.file), s.off, err)
	}
	if queue != h.q.id || e.Seq != seq {
		return fmt.Errorf("%s at %d holds message %d of queue %d: %w",
			h.q.path(s.file), s.off, e.Seq, queue, backingqueue.ErrDamaged)
	}
	return nil
}

// readWindow reads up to n bytes, beginning at a slot, into spare if they fit there. Large reads first wait for their memory in a shared
// pool, because after a failover every queue reads its head at the same moment.
func (q *queue) readWindow(s slot, n int, spare []byte) ([]byte, record.Frames, error) {
	if n > windowMax {
		pool := q.st.o.Pools.DiskReads
		_ = pool.Take(context.Background(), int64(n), "queues") // it fails only when its context ends
		defer pool.Release(int64(n))
	}
	if cap(spare) < n {
		spare = make([]byte, n)
	}
	got, frames, err := q.readAt(s.file, spare[:n], int64(s.off))
	return spare[:got], frames, err
}

// readAt reads from the pack, segment, spill file or journal file that the ID names.
func (q *queue) readAt(file uint32, b []byte, off int64) (int, record.Frames, error) {
	switch {
	case pack.IsPackID(file):
		return q.st.packs.ReadAt(file, b, off)
	case file&segment.IDBit != 0:
		return q.segs.ReadAt(file, b, off)
	case file&segment.VolatileBit != 0:
		return q.spill.ReadAt(file, b, off)
	}
	return q.st.j.ReadAt(file, b, off)
}

// path returns the path of the pack, segment, spill file or journal file that the ID names.
func (q *queue) path(file uint32) string {
	switch {
	case pack.IsPackID(file):
		return q.st.packs.Path(file)
	case file&segment.IDBit != 0:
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

// BodySize implements backingqueue.Queue.
func (h *handle) BodySize(seq uint64) int64 {
	h.q.mu.Lock()
	defer h.q.mu.Unlock()
	it, _ := h.q.idx.get(seq)
	return int64(it.body)
}

// Files implements backingqueue.Queue.
func (h *handle) Files() int {
	h.q.mu.Lock()
	defer h.q.mu.Unlock()
	packs := map[uint32]bool{}
	var last uint32
	for _, r := range h.q.idx.dir {
		for bit := r.c.present.next(0); bit < chunkSpan; bit = r.c.present.next(bit + 1) {
			if file := r.c.item(bit).file; file != last && pack.IsPackID(file) {
				packs[file], last = true, file
			}
			if r.c.packed != nil && r.c.packed.columns[fileColumn].width == 0 { // all messages of the chunk are in one file
				break
			}
		}
	}
	return len(packs) + len(h.q.segs.Files())
}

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
