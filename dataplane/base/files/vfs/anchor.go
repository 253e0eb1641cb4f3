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

// Marker is an FS that can detect that a file or directory was replaced by another one with the same name.
type Marker interface {
	// Mark records the identity of the file or directory at name, which must be root or lie below it.
	Mark(root, name string) (Mark, error)
}

// Mark is the recorded identity of a file or directory.
type Mark interface {
	// Same reports whether the name still refers to the marked entry. The error matches fs.ErrNotExist if the name does not exist.
	Same() (bool, error)
	io.Closer
}

// DisplacedError reports that an entry of the data directory has vanished or was replaced since the node opened it. It does not match
// fs.ErrNotExist, because callers react to that error by creating the file or doing without it.
type DisplacedError struct {
	Path    string
	Missing bool // false if another entry has taken the name
}

// DisplacedRemedy is the advice to the operator that ends the text of every DisplacedError.
const DisplacedRemedy = "mount or move the original back, or stop the node if that is lost for good"

// Error implements error.
func (e *DisplacedError) Error() string {
	what := "is not the one that the node opened"
	if e.Missing {
		what = "has vanished under the running node"
	}
	return fmt.Sprintf("%s %s; %s", e.Path, what, DisplacedRemedy)
}

// AnchoredFS is a file system that refuses to work in a directory that has vanished or was replaced, as happens when a volume is unmounted.
// The node would otherwise write new files into the empty mount point, apart from the rest of its data. Create one with Anchor. If the
// wrapped FS is not a Marker, nothing is checked.
type AnchoredFS struct {
	FS
	root  string
	mu    sync.Mutex
	marks []namedMark // parents come first
}

type namedMark struct {
	name string
	Mark
}

// Anchor returns an AnchoredFS for the tree at root. It checks nothing until Pin is called.
func Anchor(fsys FS, root string) *AnchoredFS { return &AnchoredFS{FS: fsys, root: path.Clean(root)} }

// Pin records the identities of the entries, so that later calls can check them. Missing entries are skipped. The paths are relative to
// the root, and parents must come first.
func (a *AnchoredFS) Pin(entries ...string) error {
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

func (a *AnchoredFS) held() []namedMark {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.marks
}

// Unpin forgets the identities that Pin has recorded.
func (a *AnchoredFS) Unpin() {
	a.mu.Lock()
	marks := a.marks
	a.marks = nil
	a.mu.Unlock()
	for _, m := range marks {
		_ = m.Close() // nothing was written through it
	}
}

// Check verifies that all entries recorded by Pin are still in place. It returns a *DisplacedError, or an error of the disk.
func (a *AnchoredFS) Check() error {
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

// checkEnclosing checks the innermost recorded entry that is the name or one of its parent directories.
func (a *AnchoredFS) checkEnclosing(name string) error {
	name = path.Clean(name)
	for _, m := range slices.Backward(a.held()) {
		if rest, ok := strings.CutPrefix(name, m.name); ok && (rest == "" || rest[0] == '/') {
			return m.check()
		}
	}
	return nil
}

func checkThenGet[T any](a *AnchoredFS, name string, do func(string) (T, error)) (result T, err error) {
	if err := a.checkEnclosing(name); err != nil {
		return result, err
	}
	return do(name)
}

func (a *AnchoredFS) checkThenDo(name string, do func(string) error) error {
	if err := a.checkEnclosing(name); err != nil {
		return err
	}
	return do(name)
}

// BootID implements BootIdentifier.
func (a *AnchoredFS) BootID() string { return BootIDOf(a.FS) }

// Create implements FS.
func (a *AnchoredFS) Create(name string) (File, error) { return checkThenGet(a, name, a.FS.Create) }

// Open implements FS.
func (a *AnchoredFS) Open(name string) (File, error) { return checkThenGet(a, name, a.FS.Open) }

// ReadDir implements FS.
func (a *AnchoredFS) ReadDir(name string) ([]string, error) {
	return checkThenGet(a, name, a.FS.ReadDir)
}

// Lock implements FS.
func (a *AnchoredFS) Lock(name string) (io.Closer, error) { return checkThenGet(a, name, a.FS.Lock) }

// Remove implements FS.
func (a *AnchoredFS) Remove(name string) error { return a.checkThenDo(name, a.FS.Remove) }

// RemoveAll implements FS.
func (a *AnchoredFS) RemoveAll(name string) error { return a.checkThenDo(name, a.FS.RemoveAll) }

// MkdirAll implements FS.
func (a *AnchoredFS) MkdirAll(name string) error { return a.checkThenDo(name, a.FS.MkdirAll) }

// SyncDir implements FS.
func (a *AnchoredFS) SyncDir(name string) error { return a.checkThenDo(name, a.FS.SyncDir) }

// Rename implements FS.
func (a *AnchoredFS) Rename(from, to string) error {
	if err := a.checkEnclosing(from); err != nil {
		return err
	}
	return a.checkThenDo(to, func(to string) error { return a.FS.Rename(from, to) })
}

// Mark implements Marker. It keeps a directory open, so that no other entry can get its inode number. A directory on another volume than
// root is not kept open, because it must be possible to unmount and repair that volume while the node waits for it.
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
	open *os.File // nil for a regular file, which its user keeps open, and for a directory on another volume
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
