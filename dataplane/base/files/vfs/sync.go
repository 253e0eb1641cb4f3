package vfs

import "fmt"

// BlockSize is the alignment in bytes that WriteSync requires of its offset and buffers.
const BlockSize = 4 << 10

// Buffer returns an empty, aligned buffer for WriteSync with a capacity of at least size bytes.
func Buffer(size int) []byte {
	const page = 64 << 10 // Go aligns allocations above 32 KiB to whole pages
	return make([]byte, 0, (max(size, page)+BlockSize-1)&^(BlockSize-1))
}

// WriteSync writes the parts consecutively at off and makes them durable. It equals WriteAt followed by Sync, but is cheaper if the file
// supports direct I/O. off, and the address and length of each part, must be multiples of BlockSize (see Buffer). Set keep if the data will
// soon be read again and should stay in the page cache. Calls for one file must not overlap.
func WriteSync(f File, off int64, keep bool, parts ...[]byte) error {
	if w, ok := f.(syncWriter); ok {
		return w.writeSync(off, keep, parts...)
	}
	return writeThenSync(f, off, parts...)
}

// syncWriter is a File with its own implementation of WriteSync.
type syncWriter interface {
	writeSync(off int64, keep bool, parts ...[]byte) error
}

// writeThenSync is the fallback of WriteSync: WriteAt for each part, then Sync.
func writeThenSync(f File, off int64, parts ...[]byte) error {
	for _, p := range parts {
		if _, err := f.WriteAt(p, off); err != nil {
			return fmt.Errorf("write at %d: %w", off, err)
		}
		off += int64(len(p))
	}
	return f.Sync()
}
