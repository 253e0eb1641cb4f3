package store

import (
	"errors"
	"io/fs"

	"warren/dataplane/base/files/vfs"
)

// The workspace is a preallocated file that holds disk space for compaction. The janitor can delete a file only after it has copied the
// file's live messages, and on a large disk the files are larger than the reserve (reserve.go). So the workspace has the size of the
// largest file, and only the janitor may use its space.
const workspaceFile = "journal/workspace.dropped" // every version removes a file of that name at its start

// workspaceNeeded returns the size that the workspace should have, or 0 if none is needed. The size is rounded up, so that the file seldom
// changes.
func (s *Store) workspaceNeeded() (size int64) {
	if s.j == nil || s.space.cannotReserve {
		return 0
	}
	for _, f := range s.j.Files() {
		size = max(size, f.Size)
	}
	for _, p := range s.packs.Files() {
		size = max(size, min(p.Size, s.o.JournalFileSize))
	}
	// The floor is also the size of the reserve, and reserveMost is the reserve's upper limit, which large disks reach. Only there, and
	// only for a file that does not fit into the reserve, is a workspace needed.
	if floor := s.space.floor; floor == reserveMost && size > floor {
		return (size + floor - 1) / floor * floor
	}
	return 0
}

// keepWorkspace resizes the workspace to the size that is needed, growing it by at most spare bytes. It returns by how many bytes the file
// has grown. The caller holds space.mu.
func (s *Store) keepWorkspace(spare int64) (taken int64) {
	d := &s.space
	size := min(s.workspaceNeeded(), d.workspace+max(0, spare)/d.floor*d.floor) // it grows in whole multiples of the floor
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

// releaseWorkspace deletes the workspace, and returns how many bytes that has freed. The caller holds space.mu.
func (s *Store) releaseWorkspace() (freed int64) {
	if s.space.workspace == 0 {
		return 0
	}
	empty(s.fs, s.dir(workspaceFile)) // truncated first, so that the file system frees the blocks at once
	if vfs.RemoveIfExists(s.fs, s.dir(workspaceFile)) == nil {
		freed, s.space.workspace = s.space.workspace, 0
	}
	return freed
}
