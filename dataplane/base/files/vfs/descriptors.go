package vfs

import (
	"container/list"
	"errors"
	"fmt"
	"io/fs"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// descriptorPause is the delay before a call is retried that failed for lack of file descriptors.
const descriptorPause = 50 * time.Millisecond

// ErrReopen says that a cached file could not be opened again. That says nothing about its content.
var ErrReopen = errors.New("cannot open the file again")

// DescriptorLimitedFS is a file system whose calls wait, instead of failing, while the process is out of file descriptors. It also limits how many
// files are open: a cached file (see Cached) loses its descriptor when it is the least recently used, and is reopened on demand. Create one
// with NewDescriptorLimitedFS.
type DescriptorLimitedFS struct {
	FS
	limit  int
	onWait func(error)
	ended  chan struct{}

	mu      sync.Mutex
	changed sync.Cond
	open    int       // descriptors of cached files
	idle    list.List // of *cachedFile: those that may be closed, least recently used first
}

// NewDescriptorLimitedFS keeps at most limit cached files open. onWait is called when a call begins to wait.
func NewDescriptorLimitedFS(fsys FS, limit int, onWait func(error)) *DescriptorLimitedFS {
	d := &DescriptorLimitedFS{FS: fsys, limit: limit, onWait: onWait, ended: make(chan struct{})}
	d.changed.L = &d.mu
	return d
}

// StopWaiting makes current and future calls fail if no descriptor is available. Call it only once.
func (d *DescriptorLimitedFS) StopWaiting() { close(d.ended) }

// retry repeats a call while it fails for lack of file descriptors. It closes idle files first, and waits if there are none.
func (d *DescriptorLimitedFS) retry(call func() error) error {
	for waited := false; ; {
		err := call()
		if !errors.Is(err, unix.EMFILE) && !errors.Is(err, unix.ENFILE) {
			return err
		}
		if d.closeIdle() {
			continue
		}
		if !waited {
			waited = true
			d.onWait(err)
		}
		select {
		case <-time.After(descriptorPause):
		case <-d.ended:
			return err
		}
	}
}

// closeIdle closes the least recently used file, and reports whether there was one.
func (d *DescriptorLimitedFS) closeIdle() bool {
	d.mu.Lock()
	if d.idle.Len() == 0 {
		d.mu.Unlock()
		return false
	}
	file := d.idle.Front().Value.(*cachedFile).detach()
	d.mu.Unlock()
	_ = d.closeCached(file) // only files without unsynced durable data are idle
	return true
}

func (d *DescriptorLimitedFS) closeCached(file File) error {
	err := file.Close()
	d.mu.Lock()
	defer d.mu.Unlock()
	d.open--
	d.changed.Broadcast()
	return err
}

// BootID implements BootIdentifier.
func (d *DescriptorLimitedFS) BootID() string { return BootIDOf(d.FS) }

// Create implements FS.
func (d *DescriptorLimitedFS) Create(path string) (File, error) {
	return retryWithResult(d.retry, d.FS.Create, path)
}

// Open implements FS.
func (d *DescriptorLimitedFS) Open(path string) (File, error) {
	return retryWithResult(d.retry, d.FS.Open, path)
}

// ReadDir implements FS.
func (d *DescriptorLimitedFS) ReadDir(path string) ([]string, error) {
	return retryWithResult(d.retry, d.FS.ReadDir, path)
}

// SyncDir implements FS.
func (d *DescriptorLimitedFS) SyncDir(path string) error {
	return d.retry(func() error { return d.FS.SyncDir(path) })
}

// RemoveAll implements FS.
func (d *DescriptorLimitedFS) RemoveAll(path string) error {
	return d.retry(func() error { return d.FS.RemoveAll(path) })
}

func retryWithResult[T any](retry func(func() error) error, call func(string) (T, error), path string) (result T, err error) {
	err = retry(func() (err error) {
		result, err = call(path)
		return err
	})
	return result, err
}

// Cached returns a view of the file system whose files are all cached. They must not be renamed while in use. A file stays open from a
// write until its Sync, because a new descriptor might not report a failed write.
func (d *DescriptorLimitedFS) Cached() FS { return cachedFS{DescriptorLimitedFS: d} }

// Volatile is Cached for files that are never synced.
func (d *DescriptorLimitedFS) Volatile() FS { return cachedFS{DescriptorLimitedFS: d, volatile: true} }

// Lazy returns a cached file that is opened when it is first used.
func (d *DescriptorLimitedFS) Lazy(path string) File { return &cachedFile{cache: d, path: path} }

type cachedFS struct {
	*DescriptorLimitedFS
	volatile bool
}

func (c cachedFS) Create(path string) (File, error) {
	return c.first(path, c.DescriptorLimitedFS.Create)
}
func (c cachedFS) Open(path string) (File, error) { return c.first(path, c.DescriptorLimitedFS.Open) }

// first opens or creates a cached file at once, so that errors are reported now, and then leaves the file idle.
func (c cachedFS) first(path string, open func(string) (File, error)) (File, error) {
	f := &cachedFile{cache: c.DescriptorLimitedFS, path: path, volatile: c.volatile}
	if _, err := f.acquire(open); err != nil {
		return nil, err
	}
	f.release(accessRead)
	return f, nil
}

// cachedFile is a File whose descriptor the cache may close between calls. The next call reopens the file by its path.
type cachedFile struct {
	cache    *DescriptorLimitedFS
	path     string
	volatile bool

	// Guarded by cache.mu.
	file        File          // nil while the file has no descriptor
	idleElement *list.Element // in cache.idle, or nil
	users       int           // calls in progress
	opening     bool
	dirty       bool // written and not yet synced, so the descriptor must stay open
	closed      bool
}

func (f *cachedFile) leaveIdle() {
	if f.idleElement != nil {
		f.cache.idle.Remove(f.idleElement)
		f.idleElement = nil
	}
}

// detach takes the descriptor away from the file, for the caller to close. The caller holds cache.mu.
func (f *cachedFile) detach() File {
	f.leaveIdle()
	file := f.file
	f.file = nil
	return file
}

// acquire returns the open file, which stays open until release.
func (f *cachedFile) acquire(open func(string) (File, error)) (File, error) {
	d := f.cache
	d.mu.Lock()
	defer d.mu.Unlock()
	for {
		switch {
		case f.closed:
			return nil, &fs.PathError{Op: "use", Path: f.path, Err: fs.ErrClosed}
		case f.file != nil:
			f.leaveIdle()
			f.users++
			return f.file, nil
		case f.opening, d.open == d.limit && d.idle.Len() == 0:
			d.changed.Wait()
		case d.open == d.limit:
			d.mu.Unlock()
			d.closeIdle()
			d.mu.Lock()
		default:
			d.open++
			f.opening = true
			d.mu.Unlock()
			file, err := open(f.path)
			d.mu.Lock()
			f.opening = false
			d.changed.Broadcast()
			if err != nil {
				d.open--
				return nil, err
			}
			f.file = file
			f.users++
			return file, nil
		}
	}
}

// access is what a call has done to a cached file. A write makes the file dirty, and a sync makes it clean again.
type access uint8

const (
	accessRead access = iota
	accessWrite
	accessSync
)

// release ends a use that acquire has begun. A file without users and without unsynced writes becomes idle, so that the cache may close it.
func (f *cachedFile) release(after access) {
	d := f.cache
	d.mu.Lock()
	f.users--
	switch after {
	case accessWrite:
		f.dirty = !f.volatile
	case accessSync:
		f.dirty = false
	}
	closed := f.closed
	if f.users == 0 && !f.dirty && !closed {
		f.idleElement = d.idle.PushBack(f)
		d.changed.Broadcast()
	}
	d.mu.Unlock()
	if closed {
		_ = f.Close() // Close was called during this call, and left the descriptor open
	}
}

func (f *cachedFile) reopen(path string) (File, error) {
	file, err := f.cache.Open(path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("%w: %w", ErrReopen, err)
	}
	return file, err
}

func (f *cachedFile) use(kind access, call func(File) error) error {
	file, err := f.acquire(f.reopen)
	if err != nil {
		return err
	}
	defer f.release(kind)
	return call(file)
}

func (f *cachedFile) ReadAt(b []byte, off int64) (n int, err error) {
	err = f.use(accessRead, func(file File) (err error) {
		n, err = file.ReadAt(b, off)
		return err
	})
	return n, err
}

func (f *cachedFile) WriteAt(b []byte, off int64) (n int, err error) {
	err = f.use(accessWrite, func(file File) (err error) {
		n, err = file.WriteAt(b, off)
		return err
	})
	return n, err
}

func (f *cachedFile) Size() (size int64, err error) {
	err = f.use(accessRead, func(file File) (err error) {
		size, err = file.Size()
		return err
	})
	return size, err
}

func (f *cachedFile) Sync() error    { return f.use(accessSync, File.Sync) }
func (f *cachedFile) Uncache() error { return f.use(accessRead, File.Uncache) }

func (f *cachedFile) Allocate(end int64) error {
	return f.use(accessWrite, func(file File) error { return file.Allocate(end) })
}

func (f *cachedFile) Truncate(size int64) error {
	return f.use(accessWrite, func(file File) error { return file.Truncate(size) })
}

// Close does not wait for calls in progress. The last of them closes the descriptor.
func (f *cachedFile) Close() error {
	d := f.cache
	d.mu.Lock()
	f.closed = true
	if f.users > 0 || f.file == nil {
		d.mu.Unlock()
		return nil
	}
	file := f.detach()
	d.mu.Unlock()
	return d.closeCached(file)
}
