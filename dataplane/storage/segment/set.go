package segment

import (
	"errors"
	"fmt"
	"io/fs"

	"warren/dataplane/base/files/vfs"
	"warren/dataplane/storage/backingqueue"
	"warren/dataplane/storage/record"
	"warren/metadata/base/rwlock"
)

// IDBit is set in the ID of a segment file, and VolatileBit in that of a volatile one. They distinguish these files from each other and from
// journal files.
const (
	IDBit       uint32 = 1 << 31
	VolatileBit uint32 = 1 << 30
)

const (
	suffix         = ".segment"
	volatileSuffix = ".transient"
	// writeBufferSize is how many bytes are gathered before they are written.
	writeBufferSize = 1 << 20
)

// Options configures a Set.
type Options struct {
	FS      vfs.FS
	Queue   backingqueue.ID
	Dir     string     // the queue's directory; created with the first file
	MaxSize int64      // limit on a file's size in bytes, which only a single larger record exceeds
	Version func() int // format version of new files (package record); nil means the newest
	// Volatile says that the files hold transient messages. They are never synced, and do not survive a restart.
	Volatile bool
}

// Info describes a file of a Set.
type Info struct {
	ID      uint32
	Size    int64 // bytes written
	Entries int   // how many messages were ever written to it
	Live    int   // how many of those the queue still needs
	Active  bool  // the next record goes here
}

// file is one file of a Set; guarded by Set.mu.
type file struct {
	Info
	f        vfs.File
	frames   record.Frames
	min, max uint64 // lowest and highest position of its entries, live or not
}

// noteEntry counts an entry that was written to the file, and widens the file's range of positions.
func (f *file) noteEntry(seq uint64) {
	if f.Entries == 0 || seq < f.min {
		f.min = seq
	}
	f.max = max(f.max, seq)
	f.Entries++
}

// Set is one queue's segments, a sequence of append-only files with its messages. Only one goroutine at a time may call Append, AppendControl and
// Commit. The other methods may be called from any goroutine.
type Set struct {
	o Options

	mu     rwlock.Mutex
	files  []*file // ascending ID
	next   uint32  // number of the next file, without IDBit
	closed bool

	// The following fields belong to the writing goroutine.
	buf          []byte
	bufOff       int64 // the offset in the active file at which buf belongs
	synced       bool  // Nothing was written since the last sync, so the next record is preceded by a mark (record.Frames.AppendMark).
	nameUnsynced bool  // the active file's name has not been synced yet
	before       *file // The active file as it was at the last Commit, for Undo. It is nil if the file was begun since then, or nothing was added.
}

// New returns an empty Set. Nothing is created on disk before the first record.
func New(o Options) *Set { return &Set{o: o, next: 1, synced: true} }

// NewAfter is like New, but continues the files of another Set, whose last file had the given number.
func NewAfter(o Options, number uint32) *Set { return &Set{o: o, next: number + 1, synced: true} }

// idBit returns the bit that is set in the IDs of this Set's files.
func (s *Set) idBit() uint32 {
	if s.o.Volatile {
		return VolatileBit
	}
	return IDBit
}

func (s *Set) path(id uint32) string {
	sfx := suffix
	if s.o.Volatile {
		sfx = volatileSuffix
	}
	return fmt.Sprintf("%s/%010d%s", s.o.Dir, id&^(IDBit|VolatileBit), sfx)
}

// Path returns the path of a file.
func (s *Set) Path(id uint32) string { return s.path(id) }

// Append adds a record, made of head and body, with the message at position seq, and returns the record's place. It can be read after
// Commit.
func (s *Set) Append(head, body []byte, seq uint64) (id, off, size uint32, err error) {
	f, at, err := s.put(head, body)
	if err != nil {
		return 0, 0, 0, err
	}
	s.mu.Lock()
	f.noteEntry(seq)
	s.mu.Unlock()
	return f.ID, uint32(at), uint32(f.frames.FrameSize() + len(head) + len(body)), nil
}

// AppendControl adds a record without a message, such as a removal, given as its payload.
func (s *Set) AppendControl(payload []byte) error {
	_, _, err := s.put(payload, nil)
	return err
}

// put adds a record to the buffer, and returns its file and offset. A large record is written out in pieces, so that the buffer stays
// small.
func (s *Set) put(head, body []byte) (f *file, off int64, err error) {
	if f, err = s.fileForRecord(len(head) + len(body) + record.MaxOverhead); err != nil {
		return nil, 0, err
	}
	off = s.bufOff + int64(len(s.buf))
	s.buf = f.frames.AppendFrame(s.buf, off, len(head)+len(body), record.Checksum(head, body))
	for _, p := range [][]byte{head, body} {
		for ; len(p) > 2*writeBufferSize; p = p[writeBufferSize:] {
			s.buf = append(s.buf, p[:writeBufferSize]...)
			if err := s.writeAndSync(f); err != nil {
				return nil, 0, err
			}
		}
		s.buf = append(s.buf, p...)
	}
	return f, off, nil
}

// fileForRecord returns the file for the next record of the given size. It commits and seals the active file if the record does not fit, begins a
// file if none is active, and puts a mark before the first record after a sync.
func (s *Set) fileForRecord(size int) (*file, error) {
	s.mu.RLock()
	var f *file
	if n := len(s.files); n > 0 && s.files[n-1].Active {
		f = s.files[n-1]
	}
	closed := s.closed
	s.mu.RUnlock()
	if closed {
		return nil, fmt.Errorf("write segment: %w", backingqueue.ErrClosed)
	}
	// A file that has no record yet takes one of any size.
	if f != nil && s.bufOff+int64(len(s.buf)+size) > s.o.MaxSize && s.bufOff+int64(len(s.buf)) > f.frames.HeaderSize()+record.MaxOverhead {
		if err := s.Commit(); err != nil {
			return nil, err
		}
		s.Seal()
		f = nil
	}
	if len(s.buf) >= writeBufferSize {
		if err := s.writeAndSync(f); err != nil {
			return nil, err
		}
	}
	if f == nil {
		return s.beginFile()
	}
	if s.synced {
		s.mu.RLock()
		before := *f
		s.mu.RUnlock()
		s.before = &before
		s.buf = f.frames.AppendMark(s.buf, s.bufOff+int64(len(s.buf)))
		s.synced = false
	}
	return f, nil
}

// Undo rolls back everything that was added since the last Commit, after Append, AppendControl or Commit has failed. None of it was durable, and
// its disk space is freed.
func (s *Set) Undo() error {
	f, whole := s.forgetUncommitted()
	if f == nil {
		return nil
	}
	if whole {
		if err := errors.Join(f.f.Close(), s.o.FS.Remove(s.path(f.ID)), s.o.FS.SyncDir(s.o.Dir)); err != nil {
			return fmt.Errorf("roll back %s: %w", s.path(f.ID), err)
		}
		return nil
	}
	// The truncation is synced, because only the newest file may end in half a record, and the next record may begin another file.
	if err := errors.Join(f.f.Truncate(s.bufOff), f.f.Sync()); err != nil {
		return fmt.Errorf("roll back the end of %s: %w", s.path(f.ID), err)
	}
	return nil
}

// forgetUncommitted is the part of Undo that needs the lock. It is separate so that readers do not wait for the disk. It returns the file
// that was written to, or nil. whole says that the entire file must be removed.
func (s *Set) forgetUncommitted() (f *file, whole bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	n := len(s.files)
	s.buf, s.nameUnsynced = nil, false
	if s.synced || n == 0 || !s.files[n-1].Active {
		return nil, false
	}
	f = s.files[n-1]
	s.synced = true
	if s.before == nil {
		s.files = s.files[:n-1]
		s.bufOff = 0
		return f, true
	}
	// Live is not rolled back, because AddLive and RemoveLive change it independently of the writes.
	live := f.Live
	*f, s.before = *s.before, nil
	f.Live, s.bufOff = live, f.Size
	return f, false
}

// beginFile starts the next file.
func (s *Set) beginFile() (*file, error) {
	if err := s.o.FS.MkdirAll(s.o.Dir); err != nil {
		return nil, fmt.Errorf("make the queue's directory: %w", err)
	}
	id := s.next | s.idBit()
	h, err := s.o.FS.Create(s.path(id))
	if err != nil {
		return nil, fmt.Errorf("create segment: %w", err)
	}
	version := record.Version2
	if s.o.Version != nil {
		version = s.o.Version()
	}
	f := &file{Info: Info{ID: id, Active: true}, f: h, frames: record.NewFrames(version, uint64(id))}
	s.mu.Lock()
	s.files = append(s.files, f)
	s.next++
	s.mu.Unlock()
	s.buf, s.bufOff = f.frames.AppendHeader(s.buf[:0]), 0
	s.buf = f.frames.AppendMark(s.buf, int64(len(s.buf)))
	s.synced, s.nameUnsynced = false, true
	return f, nil
}

// write writes the buffer to the file without a sync, and empties the buffer.
func (s *Set) write(f *file) error {
	if _, err := f.f.WriteAt(s.buf, s.bufOff); err != nil {
		return fmt.Errorf("write %s: %w", s.path(f.ID), err)
	}
	s.bufOff += int64(len(s.buf))
	s.buf = s.buf[:0]
	return nil
}

// writeAndSync writes a full buffer before the Commit and, unless the Set is volatile, syncs it. One large sync at the Commit would delay the
// journal's syncs.
func (s *Set) writeAndSync(f *file) error {
	if err := s.write(f); err != nil || s.o.Volatile {
		return err
	}
	if err := f.f.Sync(); err != nil {
		return fmt.Errorf("sync %s: %w", s.path(f.ID), err)
	}
	return nil
}

// Commit writes what was added and, unless the Set is volatile, makes it durable.
func (s *Set) Commit() error {
	s.mu.RLock()
	var f *file
	if n := len(s.files); n > 0 && s.files[n-1].Active {
		f = s.files[n-1]
	}
	s.mu.RUnlock()
	if f == nil || s.synced {
		return nil
	}
	if err := s.write(f); err != nil {
		return err
	}
	s.buf = nil
	if !s.o.Volatile {
		if err := f.f.Sync(); err != nil {
			return fmt.Errorf("sync %s: %w", s.path(f.ID), err)
		}
		if s.nameUnsynced {
			if err := errors.Join(s.o.FS.SyncDir(s.o.Dir), s.o.FS.SyncDir(parent(s.o.Dir))); err != nil {
				return fmt.Errorf("sync the queue's directory: %w", err)
			}
		}
	}
	s.mu.Lock()
	f.Size = s.bufOff
	s.mu.Unlock()
	s.synced, s.nameUnsynced, s.before = true, false, nil
	return nil
}

// Seal ends the active file after a Commit, so that the next record begins a new one.
func (s *Set) Seal() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if n := len(s.files); n > 0 {
		s.files[n-1].Active = false
	}
	s.buf, s.bufOff = s.buf[:0], 0
}

// AddLive counts n more live entries in a file.
func (s *Set) AddLive(id uint32, n int) { s.RemoveLive(id, -n) }

// RemoveLive counts n fewer live entries in a file. It reports whether the file has just lost its last live entry.
func (s *Set) RemoveLive(id uint32, n int) (becameDead bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f := s.find(id)
	if f == nil {
		return false
	}
	before := f.Live
	f.Live -= n
	return before > 0 && f.Live <= 0
}

func (s *Set) find(id uint32) *file {
	for _, f := range s.files {
		if f.ID == id {
			return f
		}
	}
	return nil
}

// ReadAt fills b from a file, and returns the framing that checks the file's records. The error is fs.ErrNotExist if the file was dropped
// meanwhile. The caller should then look up the entry's place again.
func (s *Set) ReadAt(id uint32, b []byte, off int64) (int, record.Frames, error) {
	s.mu.RLock()
	f := s.find(id)
	s.mu.RUnlock()
	if f == nil {
		return 0, record.Frames{}, fmt.Errorf("read segment %d: %w", id, fs.ErrNotExist)
	}
	n, err := f.f.ReadAt(b, off)
	return n, f.frames, err
}

// Scan calls visit for every intact record of a file, and returns the damaged parts. The payloads stay valid.
func (s *Set) Scan(id uint32, visit func(off int64, size int, payload []byte) error) ([]record.Hole, error) {
	s.mu.RLock()
	f, size := s.find(id), int64(0)
	if f != nil {
		size = f.Size
	}
	s.mu.RUnlock()
	if f == nil {
		return nil, fmt.Errorf("read segment %d: %w", id, fs.ErrNotExist)
	}
	content, err := vfs.ReadSkippingBadSectors(s.o.FS, s.path(id), nil)
	if err != nil && !errors.Is(err, fs.ErrNotExist) { // A file that another program has removed counts as empty.
		return nil, fmt.Errorf("read segment: %w", err)
	}
	return f.frames.ScanAll(content, size, visit)
}

// Files returns the Set's files, oldest first.
func (s *Set) Files() []Info {
	s.mu.RLock()
	defer s.mu.RUnlock()
	is := make([]Info, len(s.files))
	for i, f := range s.files {
		is[i] = f.Info
	}
	return is
}

// State returns the number of the next file and the list of files, as a record.State stores them.
func (s *Set) State() (next uint32, segments []record.Segment) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	for _, f := range s.files {
		segments = append(segments, record.Segment{File: f.ID, Size: f.Size, Key: f.frames.Key()})
	}
	return s.next, segments
}

// Spans returns the lowest and highest position ever written to each file that has entries.
func (s *Set) Spans() []backingqueue.Range {
	s.mu.RLock()
	defer s.mu.RUnlock()
	var rs []backingqueue.Range
	for _, f := range s.files {
		if f.Entries > 0 {
			rs = append(rs, backingqueue.Range{First: f.min, Last: f.max})
		}
	}
	return rs
}

// Detach takes a file out of the Set. If it was the active one, the next record begins another. The caller must call release, which
// closes the file, and deletes it if unlink is true.
func (s *Set) Detach(id uint32) (release func(unlink bool) error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f := s.find(id)
	if f == nil {
		return func(bool) error { return nil }
	}
	files := make([]*file, 0, len(s.files)-1)
	for _, g := range s.files {
		if g != f {
			files = append(files, g)
		}
	}
	s.files = files
	if f.Active {
		s.buf, s.bufOff, s.synced = s.buf[:0], 0, true
	}
	return func(unlink bool) error {
		err := f.f.Close()
		if unlink {
			err = errors.Join(err, vfs.RemoveIfExists(s.o.FS, s.path(id)))
		}
		if err != nil {
			return fmt.Errorf("drop segment: %w", err)
		}
		return nil
	}
}

// Close closes the files; nothing can be added or read afterwards.
func (s *Set) Close() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return nil
	}
	s.closed = true
	var err error
	for _, f := range s.files {
		err = errors.Join(err, f.f.Close())
	}
	s.files = nil
	return err
}
