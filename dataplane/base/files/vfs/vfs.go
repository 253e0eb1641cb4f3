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
	// Allocate makes the file at least end bytes large, with room on the disk for all of it; what is new reads as zeroes. It saves
	// a Sync of what is then written there the file's metadata. errors.ErrUnsupported where the file system cannot, or only pretends to; after any
	// error the size is unknown.
	Allocate(end int64) error
	// Truncate sets the size in bytes.
	Truncate(size int64) error
	// Uncache has what was synced read from the device again, not from the system's memory, as far as the system can.
	Uncache() error
	// Size in bytes.
	Size() (int64, error)
	Close() error
}

// Space is what a file system has, in bytes. Free is what an unprivileged process may still use.
type Space struct{ Free, Total uint64 }

// ErrLocked: another process (or another user in this one) holds the lock.
var ErrLocked = errors.New("locked by another process")

// FS is a file system. Paths are slash-separated. Errors match fs.ErrNotExist and fs.ErrExist where they apply. Changes of
// names (Create, Rename, Remove, MkdirAll) are durable after SyncDir of the directory that holds the name.
type FS interface {
	// Create makes a new file for reading and writing; fs.ErrExist if the name is taken.
	Create(path string) (File, error)
	// Open opens a file for reading and writing.
	Open(path string) (File, error)
	Remove(path string) error
	// RemoveAll removes a tree; that there is none is no error.
	RemoveAll(path string) error
	Rename(from, to string) error
	MkdirAll(path string) error
	// ReadDir is the names in a directory, ascending.
	ReadDir(path string) ([]string, error)
	SyncDir(path string) error
	// Lock takes an exclusive lock on the file at path, made if need be, until the Closer is closed or the process ends.
	// ErrLocked at once if it is held.
	Lock(path string) (io.Closer, error)
	// Space of the file system that holds path.
	Space(path string) (Space, error)
}

// Booted is an FS that can tell whether its machine has failed meanwhile: then Boot is another, and writes that were not synced may be gone.
type Booted interface {
	// Boot is empty if nobody knows.
	Boot() string
}

// BootOf is the Boot of a file system, and empty if it is no Booted. A wrapper has to pass it on.
func BootOf(fsys FS) string {
	if booted, ok := fsys.(Booted); ok {
		return booted.Boot()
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

// Sectors are what a disk reads or fails to read; a file with more than mostUnreadable of those bytes gone is given up.
const (
	sector         = 4 << 10
	mostUnreadable = 1 << 20
)

// ReadAround is ReadFileInto for files with checksums of their own: sectors that the disk cannot read come as zeroes.
func ReadAround(fsys FS, path string, b []byte) ([]byte, error) {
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
	b, left := make([]byte, n), mostUnreadable
	return b, readAround(f, b, 0, &left)
}

// ReaderAround returns a function that reads parts of a file as ReadAround does. It leaves alone what lies beyond the file's end.
func ReaderAround(f File) func(b []byte, off int64) error {
	left := mostUnreadable
	return func(b []byte, off int64) error { return readAround(f, b, off, &left) }
}

func readAround(f File, b []byte, off int64, left *int) error {
	_, err := f.ReadAt(b, off)
	switch {
	case err == nil || errors.Is(err, io.EOF):
		return nil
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

// WriteFile makes a new file with the content, durable but for its name.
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

// NextSuffix ends the name under which ReplaceFile writes. If it fails, that file may stay.
const NextSuffix = ".new"

// ReplaceFile replaces a file's content, or makes the file, durably: after a crash it holds the old or the new content. One caller
// per path at a time.
func ReplaceFile(fsys FS, name string, b []byte) error {
	next := name + NextSuffix
	if err := fsys.Remove(next); err != nil && !errors.Is(err, fs.ErrNotExist) { // an earlier attempt has left it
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

// Forget is Remove for a file that may be gone already.
func Forget(fsys FS, path string) error {
	if err := fsys.Remove(path); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}
