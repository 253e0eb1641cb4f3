// Package deque is a growing ring buffer, used where messages, acknowledgements and consumers wait in line.
package deque

// Deque is a double-ended queue, used mostly as a FIFO. The zero value is empty and ready for use.
type Deque[T any] struct {
	buf  []T // its length is a power of two
	head int
	n    int
}

// keptCapacity is how many elements an empty Deque may hold memory for.
const keptCapacity = 1024

// Len returns the number of elements.
func (d *Deque[T]) Len() int { return d.n }

// At returns a pointer to the i-th element from the front. It stays valid until the next change.
func (d *Deque[T]) At(i int) *T { return &d.buf[(d.head+i)&(len(d.buf)-1)] }

// Push adds v at the end.
func (d *Deque[T]) Push(v T) {
	if d.n == len(d.buf) {
		d.grow()
	}
	d.n++
	*d.At(d.n - 1) = v
}

// PushFront adds v at the front.
func (d *Deque[T]) PushFront(v T) {
	if d.n == len(d.buf) {
		d.grow()
	}
	d.head = (d.head + len(d.buf) - 1) & (len(d.buf) - 1)
	d.n++
	*d.At(0) = v
}

// Pop removes and returns the front element, which must exist.
func (d *Deque[T]) Pop() T {
	var zero T
	v := *d.At(0)
	*d.At(0) = zero
	d.head = (d.head + 1) & (len(d.buf) - 1)
	d.n--
	if d.n == 0 && len(d.buf) > keptCapacity {
		d.buf, d.head = nil, 0
	}
	return v
}

// PopBack removes the last element, which must exist.
func (d *Deque[T]) PopBack() {
	var zero T
	*d.At(d.n - 1) = zero
	d.n--
}

// grow doubles the buffer of a full Deque, and moves the front to its start. It is not inlined, since every package
// that can reach a Deque compiles its methods again.
//
//go:noinline
func (d *Deque[T]) grow() {
	grown := make([]T, max(8, 2*len(d.buf)))
	n := copy(grown, d.buf[d.head:])
	copy(grown[n:], d.buf[:d.head])
	d.buf, d.head = grown, 0
}
