package outgoing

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
	// fileSize is from which size on a file of the spool takes nothing more. It goes when all that it has was sent.
	fileSize = 64 << 20
	// pieceSize is how much is read back at a time. Each piece has a checksum.
	pieceSize = 16 << 10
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

// Spool keeps bytes on disk that clients have yet to read. All connections share its files, so that a crowd needs few
// descriptors. Nothing in it has to outlast the process.
type Spool struct {
	disk  Disk
	bytes atomic.Int64

	mu      sync.Mutex // never held while the disk is used
	current *spoolFile
}

type spoolFile struct {
	File
	end     int64
	extents int
}

// extent is a run of bytes in a spool.
type extent struct {
	file     *spoolFile
	at, size int64
	sums     []uint32
}

// put writes b. The caller frees the extent.
func (s *Spool) put(b []byte) (extent, error) {
	if !s.disk.HasRoom(int64(len(b))) {
		return extent{}, errNoRoom
	}
	e, ok := s.reserve(int64(len(b)), nil)
	if !ok {
		f, err := s.disk.Create()
		if err != nil {
			return extent{}, err
		}
		if e, _ = s.reserve(int64(len(b)), f); e.file.File != f {
			_ = f.Close() // another one was quicker, and this one is empty
		}
	}
	if _, err := e.file.WriteAt(b, e.at); err != nil {
		s.free(e)
		return extent{}, fmt.Errorf("write to the spool: %w", err)
	}
	for piece := range slices.Chunk(b, pieceSize) {
		e.sums = append(e.sums, crc32.ChecksumIEEE(piece))
	}
	return e, nil
}

// reserve finds a place in the current file, or else in next, which may be nil.
func (s *Spool) reserve(size int64, next File) (e extent, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.current == nil || s.current.end >= fileSize {
		if next == nil {
			return e, false
		}
		s.current = &spoolFile{File: next}
	}
	f := s.current
	e = extent{file: f, at: f.end, size: size}
	f.end += size
	f.extents++
	s.bytes.Add(size)
	return e, true
}

func (s *Spool) free(e extent) {
	s.bytes.Add(-e.size)
	s.mu.Lock()
	e.file.extents--
	unused := e.file.extents == 0
	if unused && s.current == e.file {
		s.current = nil
	}
	s.mu.Unlock()
	if unused {
		_ = e.file.Close() // nothing in it is needed
	}
}

// read fills b, which has room for whole pieces or for all the rest, from the piece with a number on.
func (e *extent) read(first int, b []byte) ([]byte, error) {
	from := int64(first) * pieceSize
	b = b[:min(int64(len(b)), e.size-from)]
	if n, err := e.file.ReadAt(b, e.at+from); n < len(b) {
		return nil, fmt.Errorf("read from the spool: %w", err)
	}
	for piece := range slices.Chunk(b, pieceSize) {
		if crc32.ChecksumIEEE(piece) != e.sums[first] {
			return nil, errors.New("read from the spool: the disk has altered the data")
		}
		first++
	}
	return b, nil
}
