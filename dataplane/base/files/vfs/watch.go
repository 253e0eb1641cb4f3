package vfs

import (
	"sync"
	"sync/atomic"
	"time"
)

// minThroughput is the lowest speed, in bytes per second, that is expected of a disk. A call gets time in proportion to its size before it
// counts as stalled.
const minThroughput = 10 << 20

// WatchedFS is a file system that measures how long its calls are overdue, so that a hanging disk is noticed. Create one with Watch.
type WatchedFS struct {
	FS
	mu         sync.Mutex
	lastCallID uint64
	calls      map[uint64]time.Time // the expected end of each call in progress
}

// Watch watches every call to fsys that may wait for its disk.
func Watch(fsys FS) *WatchedFS { return &WatchedFS{FS: fsys, calls: map[uint64]time.Time{}} }

// BootID implements BootIdentifier.
func (w *WatchedFS) BootID() string { return BootIDOf(w.FS) }

// Stalled returns by how much the most overdue call has exceeded the time allowed for its bytes. It returns 0 if no call is overdue.
func (w *WatchedFS) Stalled() (d time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, due := range w.calls {
		d = max(d, time.Since(due))
	}
	return d
}

// begin registers a call that transfers the given number of bytes. The caller invokes end when the call has returned.
func (w *WatchedFS) begin(bytes int64) (end func()) {
	due := time.Now().Add(time.Duration(float64(bytes) / minThroughput * float64(time.Second)))
	w.mu.Lock()
	defer w.mu.Unlock()
	w.lastCallID++
	call := w.lastCallID
	w.calls[call] = due
	return func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		delete(w.calls, call)
	}
}

func (w *WatchedFS) file(f File, err error) (File, error) {
	if err != nil {
		return nil, err
	}
	return &watchedFile{File: f, w: w}, nil
}

// Create implements FS.
func (w *WatchedFS) Create(path string) (File, error) {
	defer w.begin(0)()
	return w.file(w.FS.Create(path))
}

// Open implements FS.
func (w *WatchedFS) Open(path string) (File, error) {
	defer w.begin(0)()
	return w.file(w.FS.Open(path))
}

// Remove implements FS.
func (w *WatchedFS) Remove(path string) error {
	defer w.begin(0)()
	return w.FS.Remove(path)
}

// Rename implements FS.
func (w *WatchedFS) Rename(from, to string) error {
	defer w.begin(0)()
	return w.FS.Rename(from, to)
}

// MkdirAll implements FS.
func (w *WatchedFS) MkdirAll(path string) error {
	defer w.begin(0)()
	return w.FS.MkdirAll(path)
}

// SyncDir implements FS.
func (w *WatchedFS) SyncDir(path string) error {
	defer w.begin(0)()
	return w.FS.SyncDir(path)
}

type watchedFile struct {
	File
	w     *WatchedFS
	dirty atomic.Int64 // bytes that were written and not synced
}

// ReadAt implements File.
func (f *watchedFile) ReadAt(b []byte, off int64) (int, error) {
	defer f.w.begin(int64(len(b)))()
	return f.File.ReadAt(b, off)
}

// WriteAt implements File.
func (f *watchedFile) WriteAt(b []byte, off int64) (int, error) {
	defer f.w.begin(int64(len(b)))()
	f.dirty.Add(int64(len(b)))
	return f.File.WriteAt(b, off)
}

// Sync implements File.
func (f *watchedFile) Sync() error {
	defer f.w.begin(f.dirty.Swap(0))()
	return f.File.Sync()
}

func (f *watchedFile) writeSync(off int64, keep bool, parts ...[]byte) error {
	bytes := f.dirty.Swap(0)
	for _, p := range parts {
		bytes += int64(len(p))
	}
	defer f.w.begin(bytes)()
	return WriteSync(f.File, off, keep, parts...)
}

// Truncate implements File.
func (f *watchedFile) Truncate(size int64) error {
	defer f.w.begin(0)()
	return f.File.Truncate(size)
}

// Allocate implements File.
func (f *watchedFile) Allocate(end int64) error {
	defer f.w.begin(0)()
	return f.File.Allocate(end)
}
