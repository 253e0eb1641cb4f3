package link

import "sync"

// A large message travels from a master to its mirrors in frames of a little more than 128 KiB, which their receiver copies and drops.
// Allocating each frame would double the memory that the message takes, so bodies from leastRecycled to mostRecycled bytes are read into
// recycled buffers.
const (
	leastRecycled = 120 << 10
	mostRecycled  = 136 << 10
)

// bodyPool is a pool of buffers (*[]byte) for the bodies of such frames.
type bodyPool struct{ pool sync.Pool }

// take returns a buffer of that length, whose content is to be overwritten. r may be nil.
func (r *bodyPool) take(size int) []byte {
	if r == nil || size < leastRecycled || size > mostRecycled {
		return make([]byte, size)
	}
	if b, ok := r.pool.Get().(*[]byte); ok && cap(*b) >= size {
		return (*b)[:size]
	}
	return make([]byte, size, mostRecycled)
}

// Recycle returns the body of a frame, or a suffix of it, for reuse. Nobody may use any part of that body afterwards.
func (t *Transport) Recycle(body []byte) {
	if leastRecycled <= cap(body) && cap(body) <= mostRecycled {
		t.bodies.pool.Put(&body)
	}
}
