package vfs

import "fmt"

// Block is what the arguments of WriteSync are multiples of, in bytes.
const Block = 4 << 10

// Buffer returns an empty buffer for WriteSync, for size bytes at least; it may be filled up to its capacity.
func Buffer(size int) []byte {
	const page = 64 << 10 // Go aligns what is larger than 32 KiB to whole pages
	return make([]byte, 0, (max(size, page)+Block-1)&^(Block-1))
}

// WriteSync makes parts durable, one after the other from off on: WriteAt and Sync in one, with less work for the system where the file
// can do that. off, and the address and length of each part, are multiples of Block (see Buffer). keep: the parts will soon be read again,
// so the system should keep them in memory. One call at a time for each file.
func WriteSync(f File, off int64, keep bool, parts ...[]byte) error {
	if w, ok := f.(syncWriter); ok {
		return w.writeSync(off, keep, parts...)
	}
	return writeThenSync(f, off, parts...)
}

// syncWriter is a File with a way of its own to do WriteSync.
type syncWriter interface {
	writeSync(off int64, keep bool, parts ...[]byte) error
}

// writeThenSync is WriteSync for files that can do no better: WriteAt for each part, then Sync.
func writeThenSync(f File, off int64, parts ...[]byte) error {
	for _, p := range parts {
		if _, err := f.WriteAt(p, off); err != nil {
			return fmt.Errorf("write at %d: %w", off, err)
		}
		off += int64(len(p))
	}
	return f.Sync()
}
