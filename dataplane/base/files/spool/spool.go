package spool

import (
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"slices"
	"sync"
	"sync/atomic"
)

const (
	// fileSize is the size from which a file takes no further extent. The file is deleted when all its extents are freed.
	fileSize = 64 << 20
	// PieceSize is how much is read back at a time. Each piece has a checksum.
	PieceSize = 16 << 10
)

var errNoRoom = errors.New("the disk has too little free space")

// Disk is space for temporary files.
type Disk interface {
	// HasRoom reports whether so many more bytes may be written.
	HasRoom(bytes int64) bool
	// Create makes a file that is gone when it is closed, or when the process ends.
	Create() (File, error)
}

// File is a file of a Disk.
type File interface {
	io.ReaderAt
	io.WriterAt
	io.Closer
}

// Spool keeps bytes in temporary files. All connections share these files, so that many connections need few descriptors. The data need not
// outlast the process.
type Spool struct {
	disk  Disk
	bytes atomic.Int64

	mu      sync.Mutex // never held while the disk is used
	current *spoolFile
}

// New returns an empty spool. If disk is nil, Put always fails.
func New(disk Disk) *Spool { return &Spool{disk: disk} }

// Bytes returns the total size of the extents that are not yet freed.
func (s *Spool) Bytes() int64 { return s.bytes.Load() }

// spoolFile is one file of a spool. The spool's lock guards its counters.
type spoolFile struct {
	File
	end     int64    // where the next extent begins
	extents int      // how many are not freed yet
	users   []uint16 // how many extents reach into each piece of the file
}

// Discarder is a File that can give the disk space of a range back. In any other File, a single extent keeps the space of the
// whole file.
type Discarder interface {
	Discard(at, size int64) error
}

// use counts a new extent at the end of the file, in each piece that it touches.
func (f *spoolFile) use(e Extent) {
	f.end += e.size
	f.extents++
	first, end := e.span()
	f.users = append(f.users, make([]uint16, max(0, end-int64(len(f.users))))...)
	for i := first; i < end; i++ {
		f.users[i]++
	}
}

// release stops counting an extent, and returns the range of pieces [first, end) whose disk space can be given back. A piece that
// another extent touches, or that later extents may still fill, is not in the range.
func (f *spoolFile) release(e Extent) (first, end int64) {
	f.extents--
	first, end = e.span()
	for i := first; i < end; i++ {
		f.users[i]--
	}
	if first < end && f.users[first] > 0 {
		first++
	}
	if first < end && (f.users[end-1] > 0 || end*PieceSize > f.end) {
		end--
	}
	return first, end
}

// Extent is a run of bytes in a spool.
type Extent struct {
	file     *spoolFile
	at, size int64
	sums     []uint32
}

// Size is the extent's length in bytes.
func (e Extent) Size() int64 { return e.size }

// Pieces returns the number of the extent's pieces. The last one may be short.
func (e Extent) Pieces() int { return len(e.sums) }

// span returns the range [first, end) of the file's pieces that the extent touches.
func (e Extent) span() (first, end int64) {
	if e.size == 0 {
		return 0, 0
	}
	return e.at / PieceSize, (e.at+e.size-1)/PieceSize + 1
}

// HasRoom reports whether so many more bytes may be written.
func (s *Spool) HasRoom(bytes int64) bool { return s.disk != nil && s.disk.HasRoom(bytes) }

// Put writes b to disk, and returns its extent, which the caller has to free. It fails if the disk has no room.
func (s *Spool) Put(b []byte) (Extent, error) {
	if !s.HasRoom(int64(len(b))) {
		return Extent{}, errNoRoom
	}
	e, ok := s.reserve(int64(len(b)), nil)
	if !ok {
		f, err := s.disk.Create()
		if err != nil {
			return Extent{}, err
		}
		e, _ = s.reserve(int64(len(b)), f)
		if e.file.File != f {
			_ = f.Close() // another goroutine created a file first, and this one is empty
		}
	}
	if _, err := e.file.WriteAt(b, e.at); err != nil {
		s.Free(e)
		return Extent{}, fmt.Errorf("write to the spool: %w", err)
	}
	for piece := range slices.Chunk(b, PieceSize) {
		e.sums = append(e.sums, crc32.ChecksumIEEE(piece))
	}
	return e, nil
}

// reserve allots size bytes at the end of the current file. If that file is missing or full, next becomes the current file; if
// next is nil, ok is false.
func (s *Spool) reserve(size int64, next File) (e Extent, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.current == nil || s.current.end >= fileSize {
		if next == nil {
			return e, false
		}
		s.current = &spoolFile{File: next}
	}
	f := s.current
	e = Extent{file: f, at: f.end, size: size}
	f.use(e)
	s.bytes.Add(size)
	return e, true
}

// Free gives back the space of an extent.
func (s *Spool) Free(e Extent) {
	s.bytes.Add(-e.size)
	s.mu.Lock()
	first, end := e.file.release(e)
	unused := e.file.extents == 0
	if unused && s.current == e.file {
		s.current = nil
	}
	s.mu.Unlock()
	if unused {
		_ = e.file.Close() // nothing in it is needed
	} else if d, can := e.file.File.(Discarder); can && first < end {
		_ = d.Discard(first*PieceSize, (end-first)*PieceSize) // if this fails, closing the file frees the space
	}
}

// Read reads the extent into b, starting at the piece with the number first, and verifies the checksums. b must have room for
// whole pieces, or for all the rest. The result is the part of b that was filled.
func (e Extent) Read(first int, b []byte) ([]byte, error) {
	from := int64(first) * PieceSize
	b = b[:min(int64(len(b)), e.size-from)]
	if n, err := e.file.ReadAt(b, e.at+from); n < len(b) {
		return nil, fmt.Errorf("read from the spool: %w", err)
	}
	for piece := range slices.Chunk(b, PieceSize) {
		if crc32.ChecksumIEEE(piece) != e.sums[first] {
			return nil, errors.New("read from the spool: the disk has altered the data")
		}
		first++
	}
	return b, nil
}
