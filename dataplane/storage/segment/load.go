package segment

import (
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strconv"
	"strings"

	"warren/dataplane/base/files/vfs"
	"warren/dataplane/storage/record"
)

// This file reads a queue's segments at a start. The queue's [record.State] lists each segment with its durable size and its key. Comparing
// the files with that list reveals a segment that is missing, cut short or replaced.

func parent(dir string) string { return path.Dir(dir) }

// Loader receives the records and the damage that Load finds in a queue's segment files, file after file. A payload is valid only during
// the call.
type Loader interface {
	Record(id uint32, off int64, size int, payload []byte) error
	// Damaged is called for a file that has lost data which had been durable. The parameter what completes a sentence for the log, such as
	// "is missing".
	Damaged(id uint32, what string)
	// Foreign is called for a file that has a segment's name but is not that segment. It must move the file away.
	Foreign(path string) error
}

// Load opens a queue's segment files in a new Set. state is the queue's newest State record in the journal, which lists the files. stated
// is false if the journal has no State, and all files are then accepted as they are. Older files that state no longer lists are deleted,
// and writes that a crash has torn are truncated.
func (s *Set) Load(state record.State, stated bool, to Loader) error {
	names, err := s.o.FS.ReadDir(s.o.Dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("list segments: %w", err)
	}
	s.next = max(1, state.NextSegment)
	known := map[uint32]record.Segment{}
	for _, g := range state.Segments {
		known[g.File] = g
	}
	var ids []uint32
	for _, name := range names {
		number, isSegment := strings.CutSuffix(name, suffix)
		n, err := strconv.ParseUint(number, 10, 30)
		isVolatile := strings.HasSuffix(name, volatileSuffix) // transient messages do not survive a restart
		if !isVolatile && (err != nil || !isSegment) {        // another program's file or directory
			continue
		}
		id := uint32(n) | IDBit
		_, isKnown := known[id]
		dropped := !isKnown && stated && uint32(n) < state.NextSegment // the journal no longer lists the segment
		if isVolatile || dropped {
			if err := s.o.FS.Remove(s.o.Dir + "/" + name); err != nil {
				return fmt.Errorf("remove a left-over segment: %w", err)
			}
			continue
		}
		if !isKnown {
			known[id] = record.Segment{File: id}
		}
		ids = append(ids, id)
		s.next = max(s.next, id&^IDBit+1) // a segment's ID is the number in its file name, with IDBit set
	}
	// Listed files that are absent are loaded too, so that they are reported as missing.
	for _, g := range state.Segments {
		if !slices.Contains(ids, g.File) {
			ids = append(ids, g.File)
		}
	}
	slices.Sort(ids)
	l := loadState{s: s, to: to}
	for i, id := range ids {
		if err := l.file(known[id], i+1 == len(ids)); err != nil {
			return errors.Join(err, s.Close())
		}
	}
	return nil
}

// loadState is the state of one call of Load.
type loadState struct {
	s   *Set
	to  Loader
	buf []byte
}

// file opens one segment, checks its header against the journal's key, and reads it. known is what the journal says of the file, with the
// size 0 if the journal says nothing. last says that it is the queue's newest segment.
func (l *loadState) file(known record.Segment, last bool) error {
	s, path := l.s, l.s.path(known.File)
	h, err := s.o.FS.Open(path)
	if errors.Is(err, fs.ErrNotExist) {
		l.to.Damaged(known.File, "is missing")
		return nil
	} else if err != nil {
		return fmt.Errorf("open segment: %w", err)
	}
	f := &file{Info: Info{ID: known.File}, f: h}
	s.files = append(s.files, f)
	if l.buf, err = vfs.ReadSkippingBadSectors(s.o.FS, path, l.buf); err != nil {
		return fmt.Errorf("read segment: %w", err)
	}
	f.frames, err = record.ReadHeader(l.buf, uint64(f.ID))
	keyed := known.Key != (record.Key{})
	switch {
	case errors.Is(err, record.ErrFormat):
		return fmt.Errorf("%s: %w", path, err)
	case err != nil && keyed:
		f.frames = record.KeyedFrames(uint64(f.ID), known.Key) // only the header may be damaged
	case err != nil, keyed && known.Key != f.frames.Key():
		return l.rejectFile(f, known)
	}
	return l.read(f, known, err != nil, last)
}

// rejectFile removes a file from the Set because its header is unreadable or has the wrong key. A file that a crash left just after its
// creation is deleted. Any other is reported as damaged and moved away.
func (l *loadState) rejectFile(f *file, known record.Segment) error {
	s, path := l.s, l.s.path(f.ID)
	s.files = s.files[:len(s.files)-1]
	if err := f.f.Close(); err != nil {
		return fmt.Errorf("close segment: %w", err)
	}
	if known.Size == 0 && !record.HasVersion1Mark(l.buf, uint64(f.ID)) { // a crash interrupted its creation
		if err := s.o.FS.Remove(path); err != nil {
			return fmt.Errorf("remove a segment without a header: %w", err)
		}
		return nil
	}
	l.to.Damaged(known.File, "was replaced by a different file")
	return l.to.Foreign(path)
}

// read passes the records of a file to the Loader, truncates a torn end, and reports damage. headless says that the file's header is
// damaged. If the file is the last one and intact, it becomes the active file, which takes the next record.
func (l *loadState) read(f *file, known record.Segment, headless, last bool) error {
	s, size, hasForeignRecords := l.s, int64(len(l.buf)), false
	// Only the newest file can end in a torn write, and only beyond the size that the journal has recorded. An unreadable record below
	// synced is damage.
	synced := size
	if last {
		synced = known.Size
	}
	holes, end, err := f.frames.Scan(l.buf, synced, func(off int64, size int, p []byte) error {
		rec, err := record.DecodeForIndex(p)
		if err != nil {
			return fmt.Errorf("%s at %d: %w", s.path(f.ID), off, err)
		}
		hasForeignRecords = hasForeignRecords || rec.Queue != s.o.Queue
		if rec.Queue != s.o.Queue {
			return nil // A file of version 1 has no key, so only its records show that it belongs to another queue.
		}
		if rec.Type == record.TypeAppend || rec.Type == record.TypeInsert {
			f.noteEntry(rec.Entry.Seq)
		}
		return l.to.Record(f.ID, off, size, p)
	})
	if err != nil {
		return err
	}
	f.Size = end
	if end < size {
		if err := errors.Join(f.f.Truncate(end), f.f.Sync()); err != nil {
			return fmt.Errorf("truncate segment %s: %w", s.path(f.ID), err)
		}
	}
	if end < known.Size {
		holes = append(holes, record.Hole{From: end, To: known.Size})
	}
	if headless {
		holes = append([]record.Hole{{To: f.frames.HeaderSize()}}, holes...)
	}
	switch n := len(holes); {
	case hasForeignRecords:
		l.to.Damaged(f.ID, "holds records of another queue")
	case n > 0:
		l.to.Damaged(f.ID, fmt.Sprintf("is damaged from %d to %d", holes[0].From, holes[n-1].To))
	case last:
		f.Active = true
		s.bufOff, s.synced = end, true
	}
	return nil
}
