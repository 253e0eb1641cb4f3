package journal

import (
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"time"

	"warren/dataplane/backingqueue"
	"warren/dataplane/backingqueue/pack"
	"warren/dataplane/backingqueue/record"
	"warren/dataplane/vfs"
)

const suffix = ".journal"

func (j *Journal) path(id uint32) string { return fmt.Sprintf("%s/%010d%s", j.o.Dir, id, suffix) }

// Path of a file, for a log line.
func (j *Journal) Path(id uint32) string { return j.path(id) }

// Start starts the committer; Put may be called from now on.
func (j *Journal) Start() { go j.commits() }

func (j *Journal) file(id uint32) *File {
	j.files.RLock()
	defer j.files.RUnlock()
	return j.files.m[id]
}

// FileInfo describes a file.
type FileInfo struct {
	ID     uint32
	Size   int64
	Live   int64 // entries in it that were not freed
	Wanted int64 // bytes of those entries

	unfinished bool
}

// worthwhile is the size from which on a file is worth giving back early, in bytes.
const worthwhile = 1 << 20

// Wasteful says whether nobody wants half of the oldest file, or of some oldest files together. They go in order, so one that has nothing
// to give back may stand in front of a lane that has much. again is how many bytes besides entries may have to be put again
// when files go: twice as much must come back. If enough bytes come back, their share does not matter.
func (j *Journal) Wasteful(again, enough int64) bool {
	var size, wanted int64
	for _, f := range j.Files() {
		size += f.Size
		wanted += f.Wanted
		halfDead := size >= worthwhile && wanted <= size/2
		worthIt := halfDead || size-wanted >= enough
		if worthIt && size-wanted >= 2*again {
			return true
		}
	}
	return false
}

// Files are the files there are, oldest first. The newest may not be on disk yet.
func (j *Journal) Files() []FileInfo {
	j.files.RLock()
	defer j.files.RUnlock()
	is := make([]FileInfo, len(j.files.order))
	for i, f := range j.files.order {
		is[i] = FileInfo{ID: f.ID, unfinished: f.unfinished.Load(), Size: f.size.Load(), Live: f.live.Load(), Wanted: f.wanted.Load()}
	}
	return is
}

// Hold says that n more entries, of so many bytes, were found in the file that are wanted. An unknown file is ignored.
func (j *Journal) Hold(id uint32, n int, bytes int64) {
	if f := j.file(id); f != nil {
		f.live.Add(int64(n))
		f.wanted.Add(bytes)
	}
}

// Free is the opposite of Hold.
func (j *Journal) Free(id uint32, n int, bytes int64) { j.Hold(id, -n, -bytes) }

// Started says whether the journal has a file on disk.
func (j *Journal) Started() bool { return j.committed.Load() > 1<<32 }

// Written says whether the record at the place is on disk.
func (j *Journal) Written(id, off uint32) bool {
	return uint64(id)<<32|uint64(off) < j.committed.Load() && !j.unfinished(id)
}

func (j *Journal) unfinished(id uint32) bool {
	f := j.file(id)
	return f != nil && f.unfinished.Load()
}

// ReadAt fills b from a file, and gives what tells its records. fs.ErrNotExist or fs.ErrClosed if it was dropped meanwhile: look the
// entry up again.
func (j *Journal) ReadAt(id uint32, b []byte, off int64) (int, record.Frames, error) {
	j.files.RLock()
	file := j.files.m[id]
	var f vfs.File
	if file != nil {
		f = file.f
	}
	j.files.RUnlock()
	if f == nil {
		return 0, record.Frames{}, fmt.Errorf("read journal file %d: %w", id, fs.ErrNotExist)
	}
	n, err := f.ReadAt(b, off)
	return n, file.frames, err
}

// Complete are the files that nothing more is written to, oldest first: those before the one that was written last, and before all lanes.
func (j *Journal) Complete() []FileInfo {
	current := uint32(j.committed.Load() >> 32)
	files := j.Files()
	for i, f := range files {
		if f.ID >= current || f.unfinished {
			return files[:i]
		}
	}
	return files
}

// Has says whether a file is in the journal.
func (j *Journal) Has(id uint32) bool { return j.file(id) != nil }

// Missing says whether somebody else has removed a file.
func (j *Journal) Missing(id uint32) bool {
	f, err := j.o.FS.Open(j.path(id))
	if err == nil {
		_ = f.Close() // nothing was written
	}
	return errors.Is(err, fs.ErrNotExist)
}

// After is the first file after the one with this id. If there is none yet, the next record begins it.
func (j *Journal) After(id uint32) uint32 {
	j.mu.Lock()
	defer j.mu.Unlock()
	for _, f := range j.Files() {
		if f.ID > id {
			return f.ID
		}
	}
	return j.nextFile
}

// oldest returns the oldest file, which is about to leave. Digests of lost files before it go first: replayed without the files
// between, their States would remove what those have added.
func (j *Journal) oldest(id uint32) (*File, error) {
	file := j.file(id)
	if file == nil || j.After(0) != id {
		return nil, fmt.Errorf("drop journal file %d: %w", id, backingqueue.ErrOrder)
	}
	for len(j.lost) > 0 && j.lost[0] < id {
		if err := j.Forget(j.lost[0]); err != nil {
			return nil, err
		}
		j.lost = j.lost[1:]
	}
	return file, nil
}

// Drop removes the oldest file, which must have this id and be one of Complete. hurry: its space is wanted at once.
func (j *Journal) Drop(id uint32, hurry bool) error {
	file, err := j.oldest(id)
	if err != nil {
		return err
	}
	// Its digest goes first: one that is left without its file means that the file was lost.
	if err := errors.Join(j.forget(file), j.removeDigest(id), j.Discard(j.path(id), file.size.Load(), hurry)); err != nil {
		// The cause is not wrapped, so that no caller goes on to the next file while this one may be on disk.
		return fmt.Errorf("drop journal file %d: %v", id, err)
	}
	return nil
}

// HandOver is Drop after a Flush, for a file that lives on: take gives it another name durably. It can be read here until take has
// returned, and stays in the journal if that fails.
func (j *Journal) HandOver(id uint32, take func(path string, frames record.Frames, damaged bool) error) error {
	file, err := j.oldest(id)
	if err != nil {
		return err
	}
	if err := j.Forget(id); err != nil {
		return err
	}
	if err := take(j.path(id), file.frames, file.damaged); err != nil {
		return err
	}
	return j.forget(file)
}

// ownNames lists a directory without the packs and indexes that share it.
func ownNames(fsys vfs.FS, dir string) ([]string, error) {
	names, err := fsys.ReadDir(dir)
	return slices.DeleteFunc(names, pack.Owns), err
}

// A file system that gives 64 MiB back at once holds up every sync meanwhile, up to a tenth of a second on ext4 that discards. So a
// file is given back in steps, under a name by which Load knows that it counts no more.
const (
	droppedSuffix = ".dropped"
	shrinkStep    = 4 << 20
	shrinkPause   = 10 * time.Millisecond
)

// Discard removes a file of that size from the journal's directory; its name is gone durably before anything of it is.
func (j *Journal) Discard(path string, size int64, hurry bool) error {
	if size <= shrinkStep || hurry || j.o.FS.Rename(path, path+droppedSuffix) != nil { // it may be gone, or the disk too full for a new name
		return errors.Join(vfs.Forget(j.o.FS, path), j.o.FS.SyncDir(j.o.Dir))
	}
	if err := j.o.FS.SyncDir(j.o.Dir); err != nil {
		return err
	}
	f, err := j.o.FS.Open(path + droppedSuffix)
	if err != nil {
		return err
	}
	for n := size - shrinkStep; n > 0 && f.Truncate(n) == nil; n -= shrinkStep {
		time.Sleep(shrinkPause)
	}
	return errors.Join(f.Close(), j.o.FS.Remove(path+droppedSuffix))
}
