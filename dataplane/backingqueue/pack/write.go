package pack

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"warren/dataplane/backingqueue/record"
	"warren/dataplane/vfs"
)

const (
	// unfinishedSuffix ends the name of a pack that is being written. The journal removes such files at its start.
	unfinishedSuffix = ".dropped"
	// writeStep is how much is written for each sync. More would hold up the journal's syncs.
	writeStep = 1 << 20
)

// Message is a whole record of a file, on its way into a pack.
type Message struct {
	record.Location
	File    uint32
	Payload []byte
}

func byPosition(a, b record.Location) int {
	return cmp.Or(cmp.Compare(a.Queue, b.Queue), cmp.Compare(a.Seq, b.Seq))
}

// Adopt makes a pack of a complete, synced file in the Set's directory. Each queue's locations stand together, in order. It returns
// fs.ErrNotExist if the file is gone. After that error, and after a lack of room, the file is where it was.
func (s *Set) Adopt(path string, frames record.Frames, size int64, locations []record.Location) (id uint32, err error) {
	p := Info{Pack: record.Pack{ID: s.Next(), Header: frames.File(), Size: size, Key: frames.Key()}, Scattered: scattered(locations, size)}
	index := record.AppendIndex(nil, p.Pack, locations)
	p.IndexSize = indexSize(index)
	s.writeIndex(p.Pack, index, indexSuffixes[:]...)
	if err := s.o.FS.Rename(path, s.Path(p.ID)); err != nil {
		return 0, fmt.Errorf("make a pack of %s: %w", path, err)
	}
	if err := s.o.FS.SyncDir(s.o.Dir); err != nil {
		// Nobody knows which name the file has on disk. The cause is not wrapped, so that no caller tries again.
		return 0, fmt.Errorf("sync the name of %s: %v", s.Path(p.ID), err)
	}
	s.add(p)
	return p.ID, nil
}

// Write sorts messages by queue and position, writes them to a new pack, and returns where each is now. wrote is told of each step's
// bytes.
func (s *Set) Write(messages []Message, wrote func(bytes int64)) (id uint32, locations []record.Location, err error) {
	slices.SortFunc(messages, func(a, b Message) int { return byPosition(a.Location, b.Location) })
	path := s.Path(s.Next()) + unfinishedSuffix
	frames := record.NewFrames(record.Version2, uint64(s.Next())).Owned(s.o.Owner)
	f, err := s.o.FS.Create(path)
	if err != nil {
		return 0, nil, fmt.Errorf("create a pack: %w", err)
	}
	w := writer{file: f, wrote: wrote, buf: frames.AppendHeader(nil)}
	locations = make([]record.Location, len(messages))
	for i, m := range messages {
		off := w.off + int64(len(w.buf))
		w.buf = frames.AppendFrame(w.buf, off, len(m.Payload), record.Checksum(m.Payload, nil))
		w.add(m.Payload)
		m.Off, m.Size = uint32(off), uint32(frames.FrameSize()+len(m.Payload))
		locations[i] = m.Location
	}
	w.flush()
	if err = errors.Join(w.err, f.Close()); err == nil {
		id, err = s.Adopt(path, frames, w.off, locations)
	}
	if err != nil {
		_ = s.o.FS.Remove(path) // or the next start does
		return 0, nil, fmt.Errorf("write a pack: %w", err)
	}
	return id, locations, nil
}

// writer writes and syncs a file in steps. Its first error sticks.
type writer struct {
	file  vfs.File
	wrote func(int64)
	buf   []byte
	off   int64 // of buf
	err   error
}

func (w *writer) add(p []byte) {
	for len(p) > 0 {
		if len(w.buf) >= writeStep {
			w.flush()
		}
		n := min(len(p), writeStep-len(w.buf))
		w.buf = append(w.buf, p[:n]...)
		p = p[n:]
	}
}

func (w *writer) flush() {
	if w.err == nil {
		_, w.err = w.file.WriteAt(w.buf, w.off)
	}
	if w.err == nil {
		w.err = w.file.Sync()
	}
	w.wrote(int64(len(w.buf)))
	w.off += int64(len(w.buf))
	w.buf = w.buf[:0]
}
