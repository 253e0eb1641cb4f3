package journal

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"time"

	"warren/dataplane/base/files/vfs"
	"warren/dataplane/storage/backingqueue"
	"warren/dataplane/storage/pack"
	"warren/dataplane/storage/record"
)

// This file manages the journal's list of files for the store's compaction. It counts the live messages of each file, reads messages back,
// and takes the oldest file out of the journal, either to delete the file (Drop) or to keep it as a pack (HandOver).

const suffix = ".journal"

func (j *Journal) path(id uint32) string { return fmt.Sprintf("%s/%010d%s", j.o.Dir, id, suffix) }

// Path returns the path of the journal file with the given ID.
func (j *Journal) Path(id uint32) string { return j.path(id) }

// Start starts the committer; Put may be called from now on.
func (j *Journal) Start() { go j.commitLoop() }

func (j *Journal) file(id uint32) *File {
	j.files.RLock()
	defer j.files.RUnlock()
	return j.files.m[id]
}

// KeyOf returns the key of a file, or the zero key if the journal has no such file.
func (j *Journal) KeyOf(id uint32) record.Key {
	if f := j.file(id); f != nil {
		return f.frames.Key()
	}
	return record.Key{}
}

// FileInfo describes a journal file.
type FileInfo struct {
	ID        uint32
	Size      int64
	Live      int64 // how many of its entries (records with a message) have not been freed
	LiveBytes int64 // bytes of those entries

	unfinished bool // The file is the empty stand-in for a lane (lane.go) that is still being written.
}

// minBytesWorthDropping is the size, in bytes, from which it is worth dropping files early.
const minBytesWorthDropping = 1 << 20

// WorthCompacting reports whether dropping some of the oldest files would free enough space to be worth the work. Files leave oldest first, so
// every prefix of the files is considered. A prefix qualifies if half of it is dead, or if its dead bytes reach the parameter enough. A
// byte is dead unless it belongs to a live entry. The dead bytes must also be at least twice the parameter again, which is the size of the
// records that the caller would have to log once more: the descriptions of its queues, and its list of packs.
func (j *Journal) WorthCompacting(again, enough int64) bool {
	var size, wanted int64
	for _, f := range j.Files() {
		size += f.Size
		wanted += f.LiveBytes
		halfDead := size >= minBytesWorthDropping && wanted <= size/2
		worthIt := halfDead || size-wanted >= enough
		if worthIt && size-wanted >= 2*again {
			return true
		}
	}
	return false
}

// Files returns the journal's files, oldest first. The newest may not be on disk yet.
func (j *Journal) Files() []FileInfo {
	j.files.RLock()
	defer j.files.RUnlock()
	is := make([]FileInfo, len(j.files.order))
	for i, f := range j.files.order {
		is[i] = FileInfo{ID: f.ID, unfinished: f.unfinished.Load(), Size: f.size.Load(), Live: f.live.Load(), LiveBytes: f.wanted.Load()}
	}
	return is
}

// AddLive adds n live entries, with the given total size, to the counts of a file. An unknown file is ignored.
func (j *Journal) AddLive(id uint32, n int, bytes int64) {
	if f := j.file(id); f != nil {
		f.live.Add(int64(n))
		f.wanted.Add(bytes)
	}
}

// RemoveLive is the opposite of AddLive.
func (j *Journal) RemoveLive(id uint32, n int, bytes int64) { j.AddLive(id, -n, -bytes) }

// HasFileOnDisk says whether the journal has a file on disk. committed is the durable position as File<<32|Off, so 1<<32 is the beginning of file
// 1.
func (j *Journal) HasFileOnDisk() bool { return j.committed.Load() > 1<<32 }

// IsDurable reports whether the record at the offset off of the file id is durable.
func (j *Journal) IsDurable(id, off uint32) bool {
	return uint64(id)<<32|uint64(off) < j.committed.Load() && !j.unfinished(id)
}

// unfinished reports whether a file is the empty stand-in for a lane that is still being written.
func (j *Journal) unfinished(id uint32) bool {
	f := j.file(id)
	return f != nil && f.unfinished.Load()
}

// ReadAt fills b from a file, and returns the framing that checks the file's records. The error is fs.ErrNotExist or fs.ErrClosed if the
// file was dropped meanwhile. The caller should then look up the entry's place again.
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

// ClosedFiles returns the files that take no more records, oldest first. The list ends before the file that was written last, and before the
// first unfinished lane.
func (j *Journal) ClosedFiles() []FileInfo {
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

// IsFileMissing reports whether a file is absent from the directory, for example because another program has removed it.
func (j *Journal) IsFileMissing(id uint32) bool {
	f, err := j.o.FS.Open(j.path(id))
	if err == nil {
		_ = f.Close() // nothing was written
	}
	return errors.Is(err, fs.ErrNotExist)
}

// NextFileID returns the ID of the first file after the given one. If there is none yet, it returns the ID of the file that will be created
// next.
func (j *Journal) NextFileID(id uint32) uint32 {
	j.mu.Lock()
	defer j.mu.Unlock()
	for _, f := range j.Files() {
		if f.ID > id {
			return f.ID
		}
	}
	return j.nextFile
}

// prepareToRemoveOldest prepares the removal of the file id and returns the file, or ErrOrder if it is not the oldest. The digests of older files that
// were lost are removed first. Suppose that file 1 is lost, and that file 2 has added messages, which are now in a pack. If the digest of
// file 1 outlasted file 2, a start would replay its old list of a queue's messages (record.State) without file 2, and would remove those
// messages.
func (j *Journal) prepareToRemoveOldest(id uint32) (*File, error) {
	file := j.file(id)
	if file == nil || j.NextFileID(0) != id {
		return nil, fmt.Errorf("drop journal file %d: %w", id, backingqueue.ErrOrder)
	}
	for len(j.lost) > 0 && j.lost[0] < id {
		if err := j.RemoveDigest(j.lost[0]); err != nil {
			return nil, err
		}
		j.lost = j.lost[1:]
	}
	return file, nil
}

// Drop deletes the oldest file, which must have this ID and be one of ClosedFiles. With hurry, the space is freed at once instead of in steps.
func (j *Journal) Drop(id uint32, hurry bool) error {
	file, err := j.prepareToRemoveOldest(id)
	if err != nil {
		return err
	}
	// The digest is removed first, because a digest without its file means that the file was lost.
	if err := errors.Join(j.detachAndClose(file), j.removeDigest(id), j.Discard(j.path(id), file.size.Load(), hurry)); err != nil {
		// The cause is not wrapped, so that no caller goes on to the next file while this one may be on disk.
		return fmt.Errorf("drop journal file %d: %v", id, err)
	}
	return nil
}

// HandOver takes the oldest file out of the journal without deleting it, so that it can become a pack. The caller has called Flush, and
// take must rename the file durably. The file can be read through the journal until take returns, and stays in the journal if take fails.
func (j *Journal) HandOver(id uint32, take func(path string, frames record.Frames, damaged bool) error) error {
	file, err := j.prepareToRemoveOldest(id)
	if err != nil {
		return err
	}
	if err := j.RemoveDigest(id); err != nil { // removes the digest, so that Load does not miss the file
		return err
	}
	if err := take(j.path(id), file.frames, file.damaged); err != nil {
		return err
	}
	return j.detachAndClose(file)
}

// ShelvedSuffix ends the name of a file that has left the journal, and stays in its directory for the sake of removed messages.
const ShelvedSuffix = ".messages"

// listOwnFiles lists a directory without the packs, indexes and shelved files that share it.
func listOwnFiles(fsys vfs.FS, dir string) ([]string, error) {
	names, err := fsys.ReadDir(dir)
	return slices.DeleteFunc(names, func(name string) bool { return pack.IsPackFile(name) || filepath.Ext(name) == ShelvedSuffix }), err
}

// A file system that frees 64 MiB at once delays every sync meanwhile, by up to a tenth of a second on ext4 with discard. So a file is
// truncated in steps. It is first renamed with droppedSuffix, by which Load knows that it is obsolete.
const (
	droppedSuffix = ".dropped"
	shrinkStep    = 4 << 20
	shrinkPause   = 10 * time.Millisecond
)

// Discard deletes a file of the given size. A large file is first renamed durably and then truncated in steps, unless hurry is set.
func (j *Journal) Discard(path string, size int64, hurry bool) error {
	dir := filepath.Dir(path)
	// The rename fails if the file is gone, or the disk is too full for a new name.
	if size <= shrinkStep || hurry || j.o.FS.Rename(path, path+droppedSuffix) != nil {
		return errors.Join(vfs.RemoveIfExists(j.o.FS, path), j.o.FS.SyncDir(dir))
	}
	if err := j.o.FS.SyncDir(dir); err != nil {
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
