package cold

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"sync"

	"warren/dataplane/base/files/vfs"
)

// Opening a message store repairs it, which must not happen to the operator's only copy. So the store opens a tree of symbolic links to
// the real files. Renaming or removing a link leaves the file alone, and the first write replaces the link with a copy.

// linkTree makes the directories of from under to, with a link for each file. It is no error if from does not exist.
func linkTree(from, to string) error {
	from, err := filepath.Abs(from)
	if err == nil {
		from, err = filepath.EvalSymlinks(from)
	}
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	names, err := vfs.OS{}.ReadDir(from)
	if err == nil {
		err = os.MkdirAll(to, 0o700)
	}
	for _, name := range names {
		real, link := filepath.Join(from, name), filepath.Join(to, name)
		var info fs.FileInfo
		if err == nil {
			info, err = os.Stat(real)
		}
		switch {
		case err != nil:
			return err
		case info.IsDir():
			err = linkTree(real, link)
		default:
			err = os.Symlink(real, link)
		}
	}
	return err
}

// overlay is the file system of a tree made by linkTree. It does not implement vfs.BootIdentifier, so the store treats a torn end of its journal as
// a power failure. A snapshot of a running node looks like that.
type overlay struct{ vfs.FS }

// Lock implements vfs.FS. It locks nothing, because the tree is private.
func (overlay) Lock(string) (io.Closer, error) { return io.NopCloser(nil), nil }

// Open implements vfs.FS.
func (o overlay) Open(path string) (vfs.File, error) {
	if !isLink(path) {
		return o.FS.Open(path)
	}
	original, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	return &linkedFile{files: o.FS, path: path, original: original}, nil
}

func isLink(path string) bool {
	_, err := os.Readlink(path)
	return err == nil
}

// linkedFile reads the original until it is written to.
type linkedFile struct {
	files    vfs.FS
	path     string
	original *os.File

	mu   sync.Mutex
	copy vfs.File
}

// copied returns the copy; nil if there is none.
func (f *linkedFile) copied() vfs.File {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.copy
}

// change runs a change on the copy, which it makes if need be.
func (f *linkedFile) change(do func(vfs.File) error) (err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.copy == nil && isLink(f.path) {
		err = f.replaceLink()
	}
	if f.copy == nil && err == nil {
		f.copy, err = f.files.Open(f.path)
	}
	if err != nil {
		return err
	}
	return do(f.copy)
}

// replaceLink replaces the symbolic link with a private copy of the original file.
func (f *linkedFile) replaceLink() error {
	if err := os.Remove(f.path); err != nil {
		return err
	}
	out, err := os.OpenFile(f.path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	_, err = io.Copy(out, f.original)
	return errors.Join(err, out.Close())
}

// ReadAt implements vfs.File.
func (f *linkedFile) ReadAt(b []byte, off int64) (int, error) {
	if c := f.copied(); c != nil {
		return c.ReadAt(b, off)
	}
	return f.original.ReadAt(b, off)
}

// Size implements vfs.File.
func (f *linkedFile) Size() (int64, error) {
	if c := f.copied(); c != nil {
		return c.Size()
	}
	info, err := f.original.Stat()
	if err != nil {
		return 0, err
	}
	return info.Size(), nil
}

// WriteAt implements vfs.File.
func (f *linkedFile) WriteAt(b []byte, off int64) (n int, _ error) {
	err := f.change(func(c vfs.File) (err error) {
		n, err = c.WriteAt(b, off)
		return err
	})
	return n, err
}

// Truncate implements vfs.File.
func (f *linkedFile) Truncate(size int64) error {
	return f.change(func(c vfs.File) error { return c.Truncate(size) })
}

// Allocate implements vfs.File.
func (f *linkedFile) Allocate(end int64) error {
	return f.change(func(c vfs.File) error { return c.Allocate(end) })
}

// Sync implements vfs.File. It does nothing, because the copy is temporary.
func (f *linkedFile) Sync() error { return nil }

// Uncache implements vfs.File.
func (f *linkedFile) Uncache() error { return nil }

// Close implements vfs.File.
func (f *linkedFile) Close() error {
	err := f.original.Close()
	if c := f.copied(); c != nil {
		err = errors.Join(err, c.Close())
	}
	return err
}
