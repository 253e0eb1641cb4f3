package vfs

import (
	"fmt"
	"sync"
	"unsafe"

	"golang.org/x/sys/unix"
)

const (
	// BufferSize is the capacity in bytes of each buffer that Buffers lends.
	BufferSize = 1 << 20
	// mappedBuffers is the number of buffers that the pool keeps. Further ones come from the heap, and are reused until a garbage collection.
	mappedBuffers = 16
	hugePage      = 2 << 20
)

// Buffers is a pool of buffers for WriteSync. The first 16 lie in huge pages, if the system has them, because a disk transfers a few large
// pieces of memory faster than many small ones. The pool uses memory only for as many buffers as were ever lent at once.
//
// The zero value is ready. It is not safe for concurrent use.
type Buffers struct {
	mapped []byte
	all    [][]byte
	lent   [mappedBuffers]bool
	spare  sync.Pool // returned buffers from the heap, as *[]byte
}

// Take returns an empty buffer with the capacity BufferSize.
func (b *Buffers) Take() []byte {
	if b.mapped == nil {
		b.allocate()
	}
	for i, buf := range b.all {
		if !b.lent[i] {
			b.lent[i] = true
			return buf
		}
	}
	if buf, ok := b.spare.Get().(*[]byte); ok {
		return *buf
	}
	return Buffer(BufferSize)
}

// allocate maps the memory of the reused buffers, aligned to a huge page.
func (b *Buffers) allocate() {
	m, err := unix.Mmap(-1, 0, mappedBuffers*BufferSize+hugePage, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_PRIVATE|unix.MAP_ANON)
	if err != nil {
		return // Take falls back to the heap
	}
	adviseHugePages(m)
	// The slice expression skips the bytes up to the next address that is a multiple of hugePage.
	b.mapped, m = m, m[-uintptr(unsafe.Pointer(&m[0]))%hugePage:]
	for range mappedBuffers {
		b.all, m = append(b.all, m[:0:BufferSize]), m[BufferSize:]
	}
}

// Return takes a buffer back.
func (b *Buffers) Return(buf []byte) {
	for i := range b.all {
		if unsafe.SliceData(b.all[i]) == unsafe.SliceData(buf) {
			b.lent[i] = false
			return
		}
	}
	b.spare.Put(new(buf[:0]))
}

// Close unmaps the pool's memory, including buffers that are still lent. Accessing such a buffer afterwards crashes the process.
func (b *Buffers) Close() error {
	m := b.mapped
	*b = (Buffers{})
	if m == nil {
		return nil
	}
	if err := unix.Munmap(m); err != nil {
		return fmt.Errorf("free the write buffers: %w", err)
	}
	return nil
}
