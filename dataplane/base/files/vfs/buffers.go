package vfs

import (
	"fmt"
	"unsafe"

	"golang.org/x/sys/unix"
)

const (
	// BufferSize is the capacity of each of Buffers, in bytes.
	BufferSize = 1 << 20
	// mappedBuffers is how many of them are kept for further use.
	mappedBuffers = 16
	hugePage      = 2 << 20
)

// Buffers lends buffers for WriteSync. The first 16 lie in huge pages, if the system has them: a disk takes few large pieces of memory
// faster than many small ones. Memory is used only for as many as were ever lent at once.
//
// The zero value is ready. One call at a time.
type Buffers struct {
	mapped []byte
	all    [][]byte
	lent   [mappedBuffers]bool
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
	return Buffer(BufferSize)
}

func (b *Buffers) allocate() {
	m, err := unix.Mmap(-1, 0, mappedBuffers*BufferSize+hugePage, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_PRIVATE|unix.MAP_ANON)
	if err != nil {
		return // the heap serves as well
	}
	adviseHugePages(m)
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
}

// Close frees the memory, also that of buffers that are still lent: to touch one afterwards ends the process.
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
