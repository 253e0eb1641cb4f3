package store

import (
	"container/list"
	"sync"
	"sync/atomic"

	"warren/dataplane/base/memory"
)

// readAhead keeps the read-ahead buffers of all queues' readers within one memory pool. When the pool is full, the oldest buffer is
// dropped, and its reader reads from disk again. So a reader that has stopped cannot keep memory from the other readers.
type readAhead struct {
	pool *memory.Pool

	mu      sync.Mutex
	buffers list.List // of *buffer, the oldest first
}

// buffer holds the bytes that one reader has read ahead. Only a ReusingCursor overwrites them.
type buffer struct {
	bytes atomic.Pointer[[]byte] // nil once it was dropped
	place *list.Element          // its element in readAhead.buffers; guarded by readAhead.mu
}

// get returns the buffer's bytes, or nil if k is nil or was dropped.
func (k *buffer) get() []byte {
	if k != nil {
		if b := k.bytes.Load(); b != nil {
			return *b
		}
	}
	return nil
}

// replace drops the buffer old, which may be nil, and returns a new buffer that holds b. While the pool is full, it drops the oldest
// buffers of other readers first.
func (r *readAhead) replace(old *buffer, b []byte) *buffer {
	k := &buffer{}
	k.bytes.Store(&b)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.remove(old)
	for r.pool.Full() && r.buffers.Len() > 0 {
		r.remove(r.buffers.Front().Value.(*buffer))
	}
	r.pool.Add(int64(cap(b)))
	k.place = r.buffers.PushBack(k)
	return k
}

func (r *readAhead) drop(k *buffer) {
	if k.get() != nil {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.remove(k)
	}
}

func (r *readAhead) dropAll() {
	r.mu.Lock()
	defer r.mu.Unlock()
	for r.buffers.Len() > 0 {
		r.remove(r.buffers.Front().Value.(*buffer))
	}
}

// remove drops a buffer and returns its bytes to the pool, unless k is nil or already dropped. The caller holds r.mu.
func (r *readAhead) remove(k *buffer) {
	if b := k.get(); b != nil {
		r.buffers.Remove(k.place)
		k.bytes.Store(nil)
		r.pool.Release(int64(cap(b)))
	}
}
