package store

import (
	"errors"
	"fmt"
	"io/fs"
	"math"
	"path"

	"warren/dataplane/base/files/vfs"
)

// The reserve is a preallocated file whose space the store releases when another program has filled the disk, so that messages can still be
// removed. A second such file serves a start on a full disk. The other program may take whatever becomes free. So a failed write gets only
// the bytes that it lacks, or a small step, and is repeated at once.

const (
	// The reserve is 1/reserveShare of the disk, but between reserveLeast and reserveMost bytes.
	reserveShare = 64
	reserveLeast = 2 << 20
	reserveMost  = 16 << 20
	// The reserve is released in steps of 1/reserveSteps of its size.
	reserveSteps = 128
	reserveFile  = "RESERVED"
	startFile    = "RESERVED.start"
)

// reserveOf returns the size of the reserve for a disk of total bytes. The same size is the floor.
func reserveOf(total uint64) int64 {
	return min(max(int64(total/reserveShare), reserveLeast), reserveMost)
}

// ReleaseReserve frees half of the space that the store in dir has reserved, if the disk is full. It serves those writes of a start that cannot
// ask for space themselves. The store reserves the space again once there is room. It is not an error if there is no store.
func ReleaseReserve(files vfs.FS, dir string) error {
	// The cover (cover.go) and the workspace (workspace.go) are further preallocated files. The files are halved in turn, until enough is
	// free.
	for _, name := range []string{coverFile, workspaceFile, reserveFile, startFile} {
		sp, err := files.Space(path.Dir(dir))
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		} else if err != nil {
			return fmt.Errorf("measure free disk space: %w", err)
		}
		if int64(sp.Free) >= reserveOf(sp.Total)/4 {
			return nil
		}
		file := path.Join(dir, name)
		shrink(files, file, sizeOf(files, file)/2)
	}
	return nil
}

// UsingReserve returns a file system for the small files without which a node cannot start. On a full disk, its writes get space that the
// store in dir has reserved, whether the store is open or not.
func UsingReserve(files vfs.FS, dir string) vfs.FS {
	const step = reserveLeast / reserveSteps
	return vfs.RetryingWhenFull(files, func() bool {
		return shrink(files, path.Join(dir, startFile), step) || shrink(files, path.Join(dir, reserveFile), step)
	})
}

// sizeOf returns the size of a file, or 0 if the file cannot be opened.
func sizeOf(files vfs.FS, name string) int64 {
	f, err := files.Open(name)
	if err != nil {
		return 0
	}
	defer f.Close()
	size, _ := f.Size()
	return size
}

// empty truncates a file that is about to be removed, and ignores errors. XFS frees the blocks of a removed file in the background, but
// those of a truncated one at once, so that the next measurement finds them.
func empty(files vfs.FS, name string) {
	if f, err := files.Open(name); err == nil {
		_ = errors.Join(f.Truncate(0), f.Close()) // the removal frees the space in any case
	}
}

// shrink truncates a file by the given number of bytes, and reports whether it could free any space. A copy-on-write file system may be too
// full to truncate a file, in which case the whole file is removed.
func shrink(files vfs.FS, name string, bytes int64) bool {
	f, err := files.Open(name)
	if err != nil {
		return false
	}
	size, err := f.Size()
	truncated := err == nil && size > bytes && f.Truncate(size-bytes) == nil
	_ = f.Close() // the file has no content to lose
	return truncated || files.Remove(name) == nil
}

// reserve grows a file of reserved space to size, and returns how many bytes that took. If the file system cannot allocate, the file stays
// empty, and that counts as done. The caller holds space.mu.
func (s *Store) reserve(name string, size int64) (taken int64, done bool) {
	f, err := s.fs.Create(s.dir(name))
	if errors.Is(err, fs.ErrExist) {
		f, err = s.fs.Open(s.dir(name))
	}
	if err != nil {
		return 0, false
	}
	defer f.Close()
	before, err := f.Size()
	if err != nil {
		return 0, false
	}
	err = f.Allocate(size) // Allocate even if the file has its size, because an older release did not check that it occupies blocks.
	if vfs.IsDiskFull(err) {
		err = writeFiller(f, before, size) // only a write proves that the disk has no room
	}
	switch {
	case err == nil:
		return max(0, size-before), true
	case errors.Is(err, errors.ErrUnsupported):
		s.noteUnreserved(errors.Join(err, f.Truncate(0)))
		return 0, true
	}
	s.log.Debug("could not reserve disk space", "error", errors.Join(err, f.Truncate(before)))
	if vfs.IsDiskFull(err) {
		s.NoteNoRoom(size - before) // Otherwise new messages would take the space that is meant for removing them.
	}
	return 0, false
}

// noteUnreserved records that the file system cannot allocate space ahead, and warns once.
func (s *Store) noteUnreserved(why error) {
	if !s.space.cannotReserve {
		s.space.cannotReserve = true
		s.log.Warn("the file system cannot reserve disk space, so messages cannot be removed if another program fills the disk; "+
			"give the data directory a volume of its own, or on ZFS a dataset with a reservation", "dir", s.o.Dir, "error", why)
	}
}

// keepReserves refills the reserve and the reserve for a start, as far as the free bytes allow, and returns how many bytes that took. The
// caller holds space.mu.
func (s *Store) keepReserves(free int64) int64 {
	d := &s.space
	if free < d.floor { // UsingReserve may have shrunk both files.
		d.reserved, d.startReserveFull = false, false
	}
	var first, second int64
	// lent is the space that the janitor has borrowed for a copy, and reserved says that the reserve file has its full size.
	if d.lent == 0 && !d.reserved && free >= 2*d.floor {
		// A disk alarm does not end below twice the floor, so a used reserve is refilled before messages can take its space.
		first, d.reserved = s.reserve(reserveFile, d.floor)
		d.releasing = false
	}
	if !d.startReserveFull && free-first > 4*d.floor {
		second, d.startReserveFull = s.reserve(startFile, d.floor/2)
		d.startedFull = false
	}
	return first + second
}

// releaseReserve frees one step of the reserved space. It returns false if none is left.
func (s *Store) releaseReserve() bool { return s.releaseReserveFor(0) }

// releaseReserveFor frees lacking bytes of the reserved space, and at least one step. It returns false if none is left.
func (s *Store) releaseReserveFor(lacking int64) bool {
	d := &s.space
	d.mu.Lock()
	defer d.mu.Unlock()
	d.reserved = false
	step := max(lacking, d.floor/reserveSteps)
	// The reserve for a start may be used only if the disk has had no room since the start (startedFull).
	released := shrink(s.fs, s.dir(reserveFile), step) || (d.startedFull && shrink(s.fs, s.dir(startFile), step))
	if released && !d.releasing {
		d.releasing = true
		s.log.Warn("disk full: releasing the reserved space, so that messages can still be removed", "bytes", d.floor)
	}
	return released
}

// MakeRoom frees reserved space because a write has failed on the full disk. It returns false if none is left. The caller repeats the write
// at once, and calls again if need be.
func (s *Store) MakeRoom() bool { return s.makeRoomFor(0) }

// makeRoomFor is MakeRoom for a write that is known to lack that many bytes.
func (s *Store) makeRoomFor(lacking int64) bool {
	if s.shelf.GiveUp(math.MaxInt64) > 0 {
		return true
	}
	s.NoteNoRoom(0)
	s.signal(s.wakeJanitor)
	return s.releaseCover() || s.releaseReserveFor(lacking)
}
