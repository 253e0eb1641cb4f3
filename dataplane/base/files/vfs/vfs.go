package vfs

import (
	"errors"
	"io"
	"io/fs"
	"path"

	"golang.org/x/sys/unix"
)

// File is an open file. ReadAt and WriteAt may be called from several goroutines at once.
type File interface {
	io.ReaderAt
	io.WriterAt
	// Sync makes the file's content and size durable (fdatasync), not its name: see FS.SyncDir. After an error nothing is
	// known about what is durable, and another Sync proves nothing.
	Sync() error
	// Allocate extends the file to at least end bytes, and reserves disk space for all of it. The new part reads as zeroes. Syncing later
	// writes to that part need not update the file's metadata. The error is errors.ErrUnsupported if the file system cannot reserve space,
	// or only pretends to. After any error the size is unknown.
	Allocate(end int64) error
	// Truncate sets the size in bytes.
	Truncate(size int64) error
	// Uncache drops synced data from the page cache, as far as the system allows, so that the next read comes from the device.
	Uncache() error
	// Size in bytes.
	Size() (int64, error)
	Close() error
}

// Space is what a file system has, in bytes. Free is what an unprivileged process may still use.
type Space struct{ Free, Total uint64 }

// ErrLocked reports that another process, or another caller in this one, holds the lock.
var ErrLocked = errors.New("locked by another process")

// FS is a file system. Paths are slash-separated. Errors match fs.ErrNotExist and fs.ErrExist where they apply. Changes of
// names (Create, Rename, Remove, MkdirAll) are durable after SyncDir of the directory that holds the name.
type FS interface {
	// Create makes a new file for reading and writing; fs.ErrExist if the name is taken.
	Create(path string) (File, error)
	// Open opens a file for reading and writing.
	Open(path string) (File, error)
	Remove(path string) error
	// RemoveAll removes a directory tree. A missing path is not an error.
	RemoveAll(path string) error
	Rename(from, to string) error
	MkdirAll(path string) error
	// ReadDir returns the names in a directory, in ascending order.
	ReadDir(path string) ([]string, error)
	SyncDir(path string) error
	// Lock takes an exclusive lock on the file at path, which it creates if necessary. The lock lasts until the Closer is closed or the
	// process ends. If the lock is taken, Lock returns ErrLocked at once.
	Lock(path string) (io.Closer, error)
	// Space returns the free and total space of the file system that contains path.
	Space(path string) (Space, error)
}

// BootIdentifier is an FS that can identify the current boot of its machine. If the ID has changed, the machine has restarted, and unsynced writes
// may be lost.
type BootIdentifier interface {
	// BootID returns the ID of the current boot, or "" if it is unknown.
	BootID() string
}

// BootIDOf returns the boot ID of a file system, or "" if it does not implement BootIdentifier. A wrapper of an FS has to forward BootID.
func BootIDOf(fsys FS) string {
	if booted, ok := fsys.(BootIdentifier); ok {
		return booted.BootID()
	}
	return ""
}

// ReadFile reads a whole file.
func ReadFile(fsys FS, path string) ([]byte, error) { return ReadFileInto(fsys, path, nil) }

// ReadFileInto reads a whole file into b if it is large enough, else into a new buffer.
func ReadFileInto(fsys FS, path string, b []byte) ([]byte, error) {
	f, err := fsys.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	n, err := f.Size()
	if err != nil {
		return nil, err
	}
	if int64(cap(b)) < n {
		b = make([]byte, n)
	}
	b = b[:n]
	if n == 0 {
		return b, nil
	}
	if _, err := f.ReadAt(b, 0); err != nil && !errors.Is(err, io.EOF) {
		return nil, err
	}
	return b, nil
}

// A sector is the unit in which a disk fails to read. ReadSkippingBadSectors gives up on a file after maxUnreadable unreadable bytes.
const (
	sector        = 4 << 10
	maxUnreadable = 1 << 20
)

// ReadSkippingBadSectors is like ReadFileInto, but returns zeroes for sectors that the disk cannot read. It is meant for files that have their own
// checksums.
func ReadSkippingBadSectors(fsys FS, path string, b []byte) ([]byte, error) {
	whole, err := ReadFileInto(fsys, path, b)
	if !errors.Is(err, unix.EIO) {
		return whole, err
	}
	f, err := fsys.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	n, err := f.Size()
	if err != nil {
		return nil, err
	}
	b, left := make([]byte, n), maxUnreadable
	return b, readAround(f, b, 0, &left)
}

// ReaderSkippingBadSectors returns a function that reads parts of a file as ReadSkippingBadSectors does. Bytes of b beyond the end of the file stay unchanged.
func ReaderSkippingBadSectors(f File) func(b []byte, off int64) error {
	left := maxUnreadable
	return func(b []byte, off int64) error { return readAround(f, b, off, &left) }
}

// readAround reads b at off. After an I/O error it tries each half, down to single sectors, which it fills with zeroes. left is how many
// more bytes may be unreadable.
func readAround(f File, b []byte, off int64, left *int) error {
	_, err := f.ReadAt(b, off)
	switch {
	case err == nil || errors.Is(err, io.EOF):
		return nil
	// ErrReopen is no sign of damage: a cached file could not be opened again.
	case !errors.Is(err, unix.EIO) || errors.Is(err, ErrReopen) || *left <= 0:
		return err
	case len(b) <= sector:
		clear(b)
		*left -= len(b)
		return nil
	}
	half := (len(b)/2 + sector - 1) / sector * sector
	if err := readAround(f, b[:half], off, left); err != nil {
		return err
	}
	return readAround(f, b[half:], off+int64(half), left)
}

// WriteFile creates a file with the content b and syncs it. The name is durable only after SyncDir.
func WriteFile(fsys FS, path string, b []byte) error {
	f, err := fsys.Create(path)
	if err != nil {
		return err
	}
	if _, err := f.WriteAt(b, 0); err != nil {
		return errors.Join(err, f.Close())
	}
	if err := f.Sync(); err != nil {
		return errors.Join(err, f.Close())
	}
	return f.Close()
}

// NextSuffix is the suffix of the temporary file that ReplaceFile writes. A failure may leave that file behind.
const NextSuffix = ".new"

// ReplaceFile replaces a file's content, or makes the file, durably: after a crash it holds the old or the new content. One caller
// per path at a time.
func ReplaceFile(fsys FS, name string, b []byte) error {
	next := name + NextSuffix
	if err := fsys.Remove(next); err != nil && !errors.Is(err, fs.ErrNotExist) { // left over from an earlier attempt
		return err
	}
	if err := WriteFile(fsys, next, b); err != nil {
		return err
	}
	if err := fsys.Rename(next, name); err != nil {
		return err
	}
	return fsys.SyncDir(path.Dir(name))
}

// RemoveIfExists is Remove for a file that may be gone already.
func RemoveIfExists(fsys FS, path string) error {
	if err := fsys.Remove(path); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}
