package memfs

import (
	"slices"
)

// contents are the bytes of a file in memory, or of a write. The zeros at the end are not stored, so that allocated space costs nothing.
type contents struct {
	head []byte // the stored beginning; zeros follow up to size
	size int64
}

func (c contents) clone() contents { return contents{slices.Clone(c.head), c.size} }

func (c *contents) truncate(size int64) {
	c.head, c.size = c.head[:min(int64(len(c.head)), size)], size
}

// stored is the part of head from off to end.
func (c contents) stored(off, end int64) []byte {
	n := int64(len(c.head))
	return c.head[min(off, n):min(end, n)]
}

// extend stores the zeros up to end, and leaves room for so many bytes after them.
func (c *contents) extend(end int64, room int) {
	if need := int(end) + room; need > cap(c.head) {
		c.head = slices.Grow(c.head, max(need, 2*cap(c.head))-len(c.head))
	}
	if grow := end - int64(len(c.head)); grow > 0 {
		c.head = append(c.head, make([]byte, grow)...)
	}
}

func (c contents) readAt(b []byte, off int64) int {
	b = b[:min(int64(len(b)), c.size-off)]
	clear(b[copy(b, c.stored(off, c.size)):])
	return len(b)
}

// writeAt writes w at off. The zeros at the end of w clear the stored bytes that they cover, and are not stored themselves.
func (c *contents) writeAt(w contents, off int64) {
	c.size = max(c.size, off+w.size)
	clear(c.stored(off+int64(len(w.head)), off+w.size))
	if len(w.head) > 0 {
		c.extend(off, len(w.head))
		c.head = append(c.head, w.head[copy(c.head[off:], w.head):]...)
	}
}

// flip changes a bit, if there is a byte at off.
func (c *contents) flip(off int64, bit uint) {
	if off >= 0 && off < c.size {
		c.extend(off+1, 0)
		c.head[off] ^= 1 << (bit & 7)
	}
}
