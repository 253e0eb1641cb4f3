package removed

import (
	"bufio"
	"cmp"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"

	"warren/dataplane/base/files/vfs"
	"warren/dataplane/storage/record"
)

const (
	gatheringHeader = record.MaxHeader
	// syncStep is how many bytes a sieve writes between two syncs, so that it does not delay the journal's syncs for long.
	syncStep = 1 << 20
)

// sieve copies the wanted messages of a shelved file to the gathering file, and deletes the file. If that fails, the file is given up. room
// is the free disk space. The caller holds s.work.
func (s *Shelf) sieve(f *file, room int64, hurry bool) error {
	if err := s.writeAllNotes(); err != nil { // the store has left the file, so these are its last notes
		return err
	}
	s.mu.Lock()
	if g := s.gathering; g == nil || g == f || g.lost || g.erase || g.size >= s.o.FileSize {
		s.gathering = s.fileOf(record.NewFrames(record.Version2, 0).Key())
		s.gathering.suffix = gatheredSuffix
	}
	to, from, fits := s.gathering, s.gathering.size, f.wanted.bytes <= room
	shares := slices.SortedFunc(maps.Values(f.shares), func(a, b *share) int {
		return cmp.Or(cmp.Compare(a.queue.ID, b.queue.ID), cmp.Compare(a.byOperator, b.byOperator))
	})
	s.mu.Unlock()
	var notes []*note
	size, err := from, errors.New("the disk has no room for a copy")
	if fits {
		notes, size, err = s.gather(f, shares, to.key, from)
	}
	s.mu.Lock()
	if !to.lost {
		s.resize(to, size)
	}
	for _, n := range notes {
		to.count(n)
	}
	s.mu.Unlock()
	if err == nil {
		err = s.appendNotes(to, notes)
		defer s.giveUpUnless(err == nil, to) // its shares count notes that it lacks
	}
	if err != nil {
		s.giveUpUnless(false, f)
		return fmt.Errorf("sieve %s: %w", s.pathOf(f.key, f.suffix), err)
	}
	s.mu.Lock()
	s.unlist(f)
	s.mu.Unlock()
	return s.deleteFile(f, hurry)
}

func (s *Shelf) giveUpUnless(sound bool, f *file) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f.lost = f.lost || !sound
}

// gather copies the messages of some shares to the gathering file with the given key, from an offset on. It returns their new notes, and
// the size of the gathering file, which a failure may also have raised.
func (s *Shelf) gather(f *file, shares []*share, key record.Key, off int64) (gathered []*note, size int64, _ error) {
	content, created, err := openOrCreate(s.o.FS, s.pathOf(key, gatheredSuffix))
	if err != nil {
		return nil, off, err
	}
	defer content.Close()
	out := &gatherer{frames: record.KeyedFrames(0, key), off: off}
	out.Writer = bufio.NewWriterSize(syncingWriter{io.NewOffsetWriter(content, off), content}, syncStep)
	if off == 0 {
		out.write(out.frames.AppendHeader(nil))
	}
	in := reader{shelf: s}
	defer in.close()
	for _, sh := range shares {
		notes, err := s.readNotes(f, sh)
		for i := 0; i < len(notes) && err == nil; i++ {
			err = out.copyNote(&in, f, notes[i])
		}
		if err != nil {
			return nil, out.off, err
		}
		gathered = append(gathered, notes...)
	}
	if err = out.Flush(); err == nil && created {
		err = s.o.FS.SyncDir(s.o.Dir)
	}
	if err != nil {
		return nil, out.off, err
	}
	return gathered, out.off, nil
}

// gatherer appends records to a gathering file. Its Writer keeps the first error for Flush.
type gatherer struct {
	*bufio.Writer
	frames record.Frames
	off    int64
}

func (g *gatherer) write(b []byte) {
	_, _ = g.Write(b)
	g.off += int64(len(b))
}

// copyNote copies the messages of a note, and makes the note point to the copies. A payload keeps its checksum, so damage stays visible to a
// search, and a large message need not fit into memory.
func (g *gatherer) copyNote(in *reader, f *file, n *note) error {
	from, frame := record.KeyedFrames(0, f.key), g.frames.FrameSize()
	messages := n.messages(f, nil)
	n.Where, n.Bytes = record.Locations{}, 0
	for i, m := range messages {
		b, err := in.read(messages[i:], min(m.at.Size, readWindow))
		if err != nil {
			return err
		}
		sum, _ := from.PayloadSum(b, m.at.Off, m.at.Size) // a damaged frame gives a sum that the payload does not have
		n.add(record.Location{Seq: m.Seq, Off: uint32(g.off), Size: uint32(m.at.Size), Body: m.BodySize})
		g.write(g.frames.AppendFrame(g.AvailableBuffer(), g.off, int(m.at.Size)-frame, sum))
		g.write(b[frame:])
		if rest := m.at.Size - int64(len(b)); rest > 0 {
			if _, err := io.CopyN(g, io.NewSectionReader(in.content, m.at.end()-rest, rest), rest); err != nil {
				return err
			}
			g.off += rest
		}
	}
	return nil
}

// syncingWriter syncs a file after each write.
type syncingWriter struct {
	io.Writer
	file vfs.File
}

func (w syncingWriter) Write(b []byte) (int, error) {
	n, err := w.Writer.Write(b)
	if err != nil {
		return n, err
	}
	return n, w.file.Sync()
}
