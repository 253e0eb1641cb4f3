package store

import (
	"errors"
	"io/fs"

	"warren/dataplane/base/files/vfs"
)

// The janitor frees nothing before it has copied what is alive in a file, and the reserve is smaller than a large disk's
// files. So a file holds the space for the largest of them, which only the janitor gets.
const workspaceFile = "journal/workspace.dropped" // every version removes a file of that name at its start

// workspaceNeeded is rounded up, so that the file seldom changes.
func (s *Store) workspaceNeeded() (size int64) {
	if s.j == nil || s.space.unreserved {
		return 0
	}
	for _, f := range s.j.Files() {
		size = max(size, f.Size)
	}
	for _, p := range s.packs.Files() {
		size = max(size, min(p.Size, s.o.JournalFileSize))
	}
	if floor := s.space.floor; floor == reserveMost && size > floor {
		return (size + floor - 1) / floor * floor
	}
	return 0
}

// keepWorkspace gives the file the size that it needs, and takes at most spare bytes for that. It returns how many
// it has taken; space.mu is held.
func (s *Store) keepWorkspace(spare int64) (taken int64) {
	d := &s.space
	size := min(s.workspaceNeeded(), d.workspace+max(0, spare)/d.floor*d.floor)
	if size == d.workspace {
		return 0
	}
	f, err := s.fs.Open(s.dir(workspaceFile))
	if errors.Is(err, fs.ErrNotExist) {
		f, err = s.fs.Create(s.dir(workspaceFile))
	}
	if err != nil {
		return 0
	}
	defer f.Close()
	for size > d.workspace && f.Allocate(size) != nil { // a quota may leave room for a part
		size -= d.floor
	}
	if f.Truncate(size) == nil {
		taken, d.workspace = size-d.workspace, size
	}
	return taken
}

// releaseWorkspace returns how many bytes it has freed; space.mu is held.
func (s *Store) releaseWorkspace() (freed int64) {
	if s.space.workspace == 0 {
		return 0
	}
	empty(s.fs, s.dir(workspaceFile))
	if vfs.Forget(s.fs, s.dir(workspaceFile)) == nil {
		freed, s.space.workspace = s.space.workspace, 0
	}
	return freed
}
