package pack

import (
	"cmp"
	"errors"
	"fmt"

	"warren/dataplane/base/files/vfs"
	"warren/dataplane/storage/record"
)

const (
	// unfinishedSuffix ends the name of a pack that is being written. The journal removes such files at its start.
	unfinishedSuffix = ".dropped"
	// bytesPerSync is how many bytes are written for each sync. More would delay the journal's syncs.
	bytesPerSync = 1 << 20
)

func byPosition(a, b record.Location) int {
	return cmp.Or(cmp.Compare(a.Queue, b.Queue), cmp.Compare(a.Seq, b.Seq))
}

// Adopt makes a pack of a complete, synced file in the Set's directory. The locations must be grouped by queue, and in order within each
// queue. It returns fs.ErrNotExist if the file is gone. After that error, and after a lack of disk space, the file has not been renamed.
func (s *Set) Adopt(path string, frames record.Frames, size int64, locations *record.Locations) (id uint32, err error) {
	p := Info{Pack: record.Pack{ID: s.Next(), Header: frames.File(), Size: size, Key: frames.Key()}, Scattered: needsManySeeks(locations, size)}
	index := s.encodeIndex(p.Pack, locations)
	p.IndexSize = indexSize(index)
	defer s.count(locations.Memory() + 2*int64(len(index)))() // charges the memory pool until Adopt returns; the index is framed in a second buffer
	s.writeIndex(p.Pack, index, indexSuffixes[:]...)
	if err := s.o.FS.Rename(path, s.Path(p.ID)); err != nil {
		return 0, fmt.Errorf("make a pack of %s: %w", path, err)
	}
	if err := s.o.FS.SyncDir(s.o.Dir); err != nil {
		// It is now unknown which name the file has on disk. The cause is not wrapped, so that no caller tries again.
		return 0, fmt.Errorf("sync the name of %s: %v", s.Path(p.ID), err)
	}
	s.add(p)
	return p.ID, nil
}

// Writer writes a new pack, and syncs it in steps. After an error it writes nothing more, and Finish returns that error. Only one Writer
// may exist at a time, and it must end with Finish or Abandon.
type Writer struct {
	set       *Set
	path      string
	frames    record.Frames
	file      vfs.File // nil until the first step is written
	wrote     func(bytes int64)
	locations record.Locations
	buf       []byte
	off       int64 // offset of buf in the file
	err       error
}

// Create begins a new pack. wrote is called with the size of each step that has been written.
func (s *Set) Create(wrote func(bytes int64)) *Writer {
	frames := record.NewFrames(record.Version2, uint64(s.Next())).WithOwner(s.o.Owner)
	return &Writer{set: s, path: s.Path(s.Next()) + unfinishedSuffix, frames: frames, wrote: wrote, buf: frames.AppendHeader(nil)}
}

// Add appends a message. The messages of one queue should follow each other, in order.
func (w *Writer) Add(l record.Location, payload []byte) {
	w.begin(l, len(payload), record.Checksum(payload, nil))
	w.add(payload)
}

// begin appends the frame of a message, whose payload has to follow.
func (w *Writer) begin(l record.Location, length int, sum uint32) {
	off := w.off + int64(len(w.buf))
	w.buf = w.frames.AppendFrame(w.buf, off, length, sum)
	l.Off, l.Size = uint32(off), uint32(w.frames.FrameSize()+length)
	w.locations.Add(l)
}

// add appends bytes to the pack, and flushes the buffer whenever it holds bytesPerSync bytes.
func (w *Writer) add(p []byte) {
	for len(p) > 0 {
		if len(w.buf) >= bytesPerSync {
			w.flush()
		}
		n := min(len(p), bytesPerSync-len(w.buf))
		w.buf = append(w.buf, p[:n]...)
		p = p[n:]
	}
}

// flush writes and syncs the buffer, and creates the file at the first call. After an error it only discards the buffer.
func (w *Writer) flush() {
	if w.err == nil && w.file == nil {
		w.file, w.err = w.set.o.FS.Create(w.path)
	}
	if w.err == nil {
		_, w.err = w.file.WriteAt(w.buf, w.off)
	}
	if w.err == nil {
		w.err = w.file.Sync()
	}
	if w.err == nil {
		w.wrote(int64(len(w.buf)))
	}
	w.off += int64(len(w.buf))
	w.buf = w.buf[:0]
}

// Finish adds the pack to the Set, and returns where each message is now. A Writer without messages makes no pack.
func (w *Writer) Finish() (id uint32, locations *record.Locations, err error) {
	if w.locations.Len() == 0 {
		return 0, &w.locations, nil
	}
	w.flush()
	if err = errors.Join(w.err, w.close()); err == nil {
		id, err = w.set.Adopt(w.path, w.frames, w.off, &w.locations)
	}
	if err != nil {
		w.Abandon()
		return 0, nil, fmt.Errorf("write a pack: %w", err)
	}
	return id, &w.locations, nil
}

// Abandon removes what was written. If that fails, the next start does it.
func (w *Writer) Abandon() {
	_ = w.close()
	_ = w.set.o.FS.Remove(w.path)
}

func (w *Writer) close() error {
	file := w.file
	if file == nil {
		return nil
	}
	w.file = nil
	return file.Close()
}
