package vfs

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"slices"
	"strings"
	"sync"
	"syscall"
)

// Marker is an FS that can tell a file or directory from another one that has taken its name.
type Marker interface {
	// Mark remembers what the name leads to now. It is root or lies below it.
	Mark(root, name string) (Mark, error)
}

// Mark is a remembered file or directory.
type Mark interface {
	// Same says whether the name still leads to it. The error matches fs.ErrNotExist if the name leads nowhere.
	Same() (bool, error)
	io.Closer
}

// DisplacedError says that a part of the data directory is not the one that was opened. It does not match fs.ErrNotExist,
// which callers take for a file that they may create or do without.
type DisplacedError struct {
	Path    string
	Missing bool // otherwise something else has its name
}

// DisplacedCure ends the text of every DisplacedError.
const DisplacedCure = "mount or move the original back, or stop the node if that is lost for good"

// Error implements error.
func (e *DisplacedError) Error() string {
	what := "is not the one that the node opened"
	if e.Missing {
		what = "has vanished under the running node"
	}
	return fmt.Sprintf("%s %s; %s", e.Path, what, DisplacedCure)
}

// Anchored is a file system that refuses to work in a directory that has vanished or was replaced, as happens when a volume is
// unmounted. Make one with Anchor. On an FS that is no Marker it refuses nothing.
type Anchored struct {
	FS
	root  string
	mu    sync.Mutex
	marks []namedMark // parents come first
}

type namedMark struct {
	name string
	Mark
}

// Anchor makes an Anchored for the tree at root. It holds nothing until Hold is called.
func Anchor(fsys FS, root string) *Anchored { return &Anchored{FS: fsys, root: path.Clean(root)} }

// Hold remembers those of the entries that exist. They are relative to the root, and parents come first.
func (a *Anchored) Hold(entries ...string) error {
	marker, ok := a.FS.(Marker)
	if !ok {
		return nil
	}
	for _, entry := range entries {
		name := path.Join(a.root, entry)
		mark, err := marker.Mark(a.root, name)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		} else if err != nil {
			return fmt.Errorf("remember the identity of %s: %w", name, err)
		}
		a.mu.Lock()
		a.marks = append(a.marks, namedMark{name, mark})
		a.mu.Unlock()
	}
	return nil
}

func (a *Anchored) held() []namedMark {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.marks
}

// Release forgets all that is held.
func (a *Anchored) Release() {
	a.mu.Lock()
	marks := a.marks
	a.marks = nil
	a.mu.Unlock()
	for _, m := range marks {
		_ = m.Close() // nothing was written through it
	}
}

// Check is nil if all that is held is in its place. Errors: a *DisplacedError, or the disk's own.
func (a *Anchored) Check() error {
	for _, m := range a.held() {
		if err := m.check(); err != nil {
			return err
		}
	}
	return nil
}

func (m namedMark) check() error {
	same, err := m.Same()
	switch {
	case errors.Is(err, fs.ErrNotExist), errors.Is(err, syscall.ENOTDIR):
		return &DisplacedError{Path: m.name, Missing: true}
	case err == nil && !same:
		return &DisplacedError{Path: m.name}
	}
	return err
}

// checkAbove checks the innermost held entry that contains the name.
func (a *Anchored) checkAbove(name string) error {
	name = path.Clean(name)
	for _, m := range slices.Backward(a.held()) {
		if rest, ok := strings.CutPrefix(name, m.name); ok && (rest == "" || rest[0] == '/') {
			return m.check()
		}
	}
	return nil
}

func anchored[T any](a *Anchored, name string, do func(string) (T, error)) (result T, err error) {
	if err := a.checkAbove(name); err != nil {
		return result, err
	}
	return do(name)
}

func (a *Anchored) change(name string, do func(string) error) error {
	if err := a.checkAbove(name); err != nil {
		return err
	}
	return do(name)
}

// Boot implements Booted.
func (a *Anchored) Boot() string { return BootOf(a.FS) }

// Create implements FS.
func (a *Anchored) Create(name string) (File, error) { return anchored(a, name, a.FS.Create) }

// Open implements FS.
func (a *Anchored) Open(name string) (File, error) { return anchored(a, name, a.FS.Open) }

// ReadDir implements FS.
func (a *Anchored) ReadDir(name string) ([]string, error) { return anchored(a, name, a.FS.ReadDir) }

// Lock implements FS.
func (a *Anchored) Lock(name string) (io.Closer, error) { return anchored(a, name, a.FS.Lock) }

// Remove implements FS.
func (a *Anchored) Remove(name string) error { return a.change(name, a.FS.Remove) }

// RemoveAll implements FS.
func (a *Anchored) RemoveAll(name string) error { return a.change(name, a.FS.RemoveAll) }

// MkdirAll implements FS.
func (a *Anchored) MkdirAll(name string) error { return a.change(name, a.FS.MkdirAll) }

// SyncDir implements FS.
func (a *Anchored) SyncDir(name string) error { return a.change(name, a.FS.SyncDir) }

// Rename implements FS.
func (a *Anchored) Rename(from, to string) error {
	if err := a.checkAbove(from); err != nil {
		return err
	}
	return a.change(to, func(to string) error { return a.FS.Rename(from, to) })
}

// Mark implements Marker. The entry stays open, so that no other can get its inode number. One on another volume than root does
// not: it must be possible to unmount and repair that volume while the node waits for it.
func (OS) Mark(root, name string) (Mark, error) {
	top, err := os.Stat(root)
	if err != nil {
		return nil, err
	}
	info, err := os.Stat(name)
	if err != nil {
		return nil, err
	}
	m := &osMark{name: name, info: info}
	if info.IsDir() && info.Sys().(*syscall.Stat_t).Dev == top.Sys().(*syscall.Stat_t).Dev {
		m.open, err = os.Open(name)
	}
	return m, err
}

type osMark struct {
	name string
	info fs.FileInfo
	open *os.File // nil for a file, which its user keeps open, and on another volume
}

func (m *osMark) Same() (bool, error) {
	now, err := os.Stat(m.name)
	if err != nil {
		return false, err
	}
	if same := os.SameFile(m.info, now); same || m.open == nil {
		return same, nil
	}
	held, err := m.open.Stat() // an overlay may renumber a directory when it is first written to
	return err == nil && os.SameFile(held, now), err
}

func (m *osMark) Close() error {
	if m.open == nil {
		return nil
	}
	return m.open.Close()
}
