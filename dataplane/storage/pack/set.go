package pack

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"path"
	"slices"
	"sync/atomic"
	"time"

	"warren/dataplane/base/files/vfs"
	"warren/dataplane/base/memory"
	"warren/dataplane/storage/record"
	"warren/metadata/base/rwlock"
)

// IDBits are set in the ID of every pack, which distinguishes it from the IDs of journal files and segments.
const IDBits uint32 = 3 << 30

const suffix = ".pack"

// indexSuffixes are the file name suffixes of the two copies of an index. There are two because a pack may be lost together with one of
// them. Without an index, a start would not know which positions the pack held, and could take an older pack's outdated message at such a
// position for the present one.
var indexSuffixes = [...]string{".index", ".index2"}

// IsPackFile says whether a file's name is that of a pack or an index.
func IsPackFile(name string) bool {
	return path.Ext(name) == suffix || slices.Contains(indexSuffixes[:], path.Ext(name))
}

// IsPackID says whether a file's ID is that of a pack.
func IsPackID(id uint32) bool { return id&IDBits == IDBits }

// Options configures a Set.
type Options struct {
	FS *vfs.DescriptorLimitedFS
	// Dir is the journal's directory. Packs are kept there because a journal file becomes a pack by a rename, and only a rename within one
	// directory is atomic on every file system.
	Dir     string
	Indexes string // directory of the indexes
	Owner   record.Owner
	Log     *slog.Logger
	Pool    *memory.Pool // counts and bounds the memory for checking and copying messages
}

// Info describes a pack.
type Info struct {
	record.Pack
	Live      int64 // bytes of the messages that a queue still needs
	IndexSize int64 // bytes of both copies of the index
	Scattered bool  // reading one queue's messages takes many seeks
	Damaged   bool

	Removed    int64     // bytes of the messages that have been removed since the pack was made
	Consumed   int64     // the part of Removed that Gradual (many small) removals have freed since the store was opened
	ConsumedAt time.Time // the time of the last Gradual removal
}

// file is a pack of the Set, with a handle that opens the pack's file on demand.
type file struct {
	Info
	content vfs.File
}

// Set is the packs of a store. Only one goroutine at a time may add, check or drop packs. All other methods may be called from any
// goroutine.
type Set struct {
	o                 Options
	indexesPriorities atomic.Bool // see IndexPriorities

	mu    rwlock.Mutex
	files map[uint32]*file
	next  uint32
}

// New returns an empty Set.
func New(o Options) *Set { return &Set{o: o, files: map[uint32]*file{}, next: IDBits + 1} }

// Path returns the path of a pack's file.
func (s *Set) Path(id uint32) string { return fmt.Sprintf("%s/%010d%s", s.o.Dir, id&^IDBits, suffix) }

func (s *Set) indexPath(id uint32, suffix string) string {
	return fmt.Sprintf("%s/%010d%s", s.o.Indexes, id&^IDBits, suffix)
}

// Next is the ID of the next pack.
func (s *Set) Next() uint32 {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.next
}

// SkipTo raises the ID of the next pack.
func (s *Set) SkipTo(id uint32) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.next = max(s.next, id)
}

func (s *Set) add(p Info) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.files[p.ID] = &file{p, s.o.FS.Lazy(s.Path(p.ID))}
	s.next = max(s.next, p.ID+1)
}

func (s *Set) file(id uint32) *file {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.files[id]
}

// Info describes a pack; ok is false if it is not in the Set.
func (s *Set) Info(id uint32) (p Info, ok bool) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if f := s.files[id]; f != nil {
		return f.Info, true
	}
	return Info{}, false
}

// WithKey returns the ID of the pack with a key.
func (s *Set) WithKey(key record.Key) (id uint32, ok bool) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	for id, f := range s.files {
		if f.Key == key {
			return id, true
		}
	}
	return 0, false
}

// Has says whether a pack is in the Set.
func (s *Set) Has(id uint32) bool { return s.file(id) != nil }

// update applies a change to a pack's Info under the lock. An unknown pack is ignored.
func (s *Set) update(id uint32, change func(*Info)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if f := s.files[id]; f != nil {
		change(&f.Info)
	}
}

// Files returns the packs, oldest first.
func (s *Set) Files() []Info {
	s.mu.RLock()
	all := make([]Info, 0, len(s.files))
	for _, f := range s.files {
		all = append(all, f.Info)
	}
	s.mu.RUnlock()
	slices.SortFunc(all, func(a, b Info) int { return cmp.Compare(a.ID, b.ID) })
	return all
}

// AddLive adds bytes to the size of a pack's live messages.
func (s *Set) AddLive(id uint32, bytes int64) { s.update(id, func(p *Info) { p.Live += bytes }) }

// RemoveLive is the opposite of AddLive. It reports whether it is worth calling Plan again, because the pack has no live message left or
// its live bytes have fallen below another multiple of an eighth of its size.
func (s *Set) RemoveLive(id uint32, bytes int64, how Removal) (replan bool) {
	s.update(id, func(p *Info) {
		before := p.Live
		p.Live -= bytes
		p.Removed += bytes
		if how == Gradual {
			p.Consumed += bytes
			p.ConsumedAt = time.Now()
		}
		replan = p.Live == 0 || 8*before/p.Size != 8*p.Live/p.Size
	})
	return replan
}

// CountGarbageAsRemoved treats all dead bytes of a pack as messages that were removed at once, so that they justify a copy.
func (s *Set) CountGarbageAsRemoved(id uint32) {
	s.update(id, func(p *Info) { p.Removed = max(p.Removed, p.Garbage()) })
}

// MarkDamaged makes Plan choose the pack for copying, so that its damage is not met again.
func (s *Set) MarkDamaged(id uint32) { s.update(id, func(p *Info) { p.Damaged = true }) }

// Manifest lists the packs, except for those in without, which are about to be dropped.
func (s *Set) Manifest(without []Info) record.Manifest {
	dropped := map[uint32]bool{}
	for _, p := range without {
		dropped[p.ID] = true
	}
	m := record.Manifest{Next: s.Next()}
	for _, p := range s.Files() {
		if !dropped[p.ID] {
			m.Packs = append(m.Packs, p.Pack)
		}
	}
	return m
}

// Drop takes a pack out of the Set, and deletes its index. The caller deletes the pack's file. If that fails, the next Load deletes it.
func (s *Set) Drop(id uint32) error {
	s.mu.Lock()
	f := s.files[id]
	delete(s.files, id)
	s.mu.Unlock()
	err := f.content.Close()
	for _, suffix := range indexSuffixes {
		err = errors.Join(err, vfs.RemoveIfExists(s.o.FS, s.indexPath(id, suffix)))
	}
	return err
}

// ReadAt fills b from a pack, and returns the framing that checks its records. After fs.ErrNotExist or fs.ErrClosed the message may have
// been copied to another pack.
func (s *Set) ReadAt(id uint32, b []byte, off int64) (int, record.Frames, error) {
	f := s.file(id)
	if f == nil {
		return 0, record.Frames{}, fmt.Errorf("read %s: %w", s.Path(id), fs.ErrNotExist)
	}
	n, err := f.content.ReadAt(b, off)
	return n, f.Frames(), err
}

// Close closes the files.
func (s *Set) Close() (err error) {
	for _, p := range s.Files() {
		err = errors.Join(err, s.file(p.ID).content.Close())
	}
	return err
}
