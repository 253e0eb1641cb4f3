package memfs

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"slices"

	"golang.org/x/sys/unix"

	"warren/dataplane/base/files/vfs"
)

// This file implements the operations on names and on open files. A node, which is a file or a directory, has a visible state (dir, data)
// and a state that survives a crash (durable, synced). SyncDir and Sync bring the second up to date.

// Remove implements vfs.FS.
func (m *FS) Remove(p string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.remove(p, false)
}

// RemoveAll implements vfs.FS.
func (m *FS) RemoveAll(p string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if err := m.remove(p, true); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

func (m *FS) remove(p string, all bool) error {
	if err := m.countAndInjectFault(OpRemove, p, 0, 0); err != nil {
		return err
	}
	d, name, err := m.parent(p)
	if err != nil {
		return err
	}
	n := d.dir[name]
	switch {
	case n == nil:
		return &fs.PathError{Op: "remove", Path: p, Err: fs.ErrNotExist}
	case len(n.dir) > 0 && !all:
		return &fs.PathError{Op: "remove", Path: p, Err: unix.ENOTEMPTY}
	}
	m.used -= n.size()
	delete(d.dir, name)
	return nil
}

func (n *node) size() int64 {
	total := n.data.size
	for _, c := range n.dir {
		total += c.size()
	}
	return total
}

// Rename implements vfs.FS.
func (m *FS) Rename(from, to string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if err := m.countAndInjectFault(OpRename, from, 0, 0); err != nil {
		return err
	}
	d, name, err := m.parent(from)
	if err != nil {
		return err
	}
	n := d.dir[name]
	if n == nil {
		return &fs.PathError{Op: "rename", Path: from, Err: fs.ErrNotExist}
	}
	d2, name2, err := m.parent(to)
	if err != nil {
		return err
	}
	if old := d2.dir[name2]; old != nil && old != n {
		m.used -= old.size()
	}
	delete(d.dir, name)
	d2.dir[name2] = n
	return nil
}

// MkdirAll implements vfs.FS.
func (m *FS) MkdirAll(p string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	n := m.root
	for _, name := range split(p) {
		next := n.dir[name]
		if next == nil {
			next = newDir()
			n.dir[name] = next
		}
		if next.dir == nil {
			return &fs.PathError{Op: "mkdir", Path: p, Err: unix.ENOTDIR}
		}
		n = next
	}
	return nil
}

// ReadDir implements vfs.FS.
func (m *FS) ReadDir(p string) ([]string, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	n, err := m.find(p)
	if err != nil {
		return nil, err
	}
	return slices.Sorted(maps.Keys(n.dir)), nil
}

// SyncDir implements vfs.FS.
func (m *FS) SyncDir(p string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if err := m.countAndInjectFault(OpSyncDir, p, 0, 0); err != nil {
		return err
	}
	n, err := m.find(p)
	if err != nil {
		return err
	}
	n.durable = maps.Clone(n.dir)
	return nil
}

// memFile is an open file, or the holder of a file's lock. A crash invalidates it.
type memFile struct {
	m          *FS
	n          *node
	path       string
	generation int // FS.generation at the opening; a crash changes that
	lock       bool
	closed     bool
}

func (f *memFile) checkOpen() error {
	if f.closed || f.generation != f.m.generation {
		return &fs.PathError{Op: "use", Path: f.path, Err: fs.ErrClosed}
	}
	return nil
}

func (f *memFile) ReadAt(b []byte, off int64) (int, error) {
	f.m.mu.Lock()
	defer f.m.mu.Unlock()
	if err := errors.Join(f.checkOpen(), f.m.countAndInjectFault(OpRead, f.path, off, len(b))); err != nil {
		return 0, err
	}
	if off >= f.n.data.size {
		return 0, io.EOF
	}
	n := f.n.data.readAt(b, off)
	if n < len(b) {
		return n, io.EOF
	}
	return n, nil
}

// WriteAt may write only a part of b: half after an injected fault, and as much as fits on a full disk.
func (f *memFile) WriteAt(b []byte, off int64) (int, error) {
	f.m.mu.Lock()
	defer f.m.mu.Unlock()
	if err := f.checkOpen(); err != nil {
		return 0, err
	}
	err := f.m.countAndInjectFault(OpWrite, f.path, off, len(b))
	n := len(b)
	if err != nil {
		n /= 2
	}
	if grow := off + int64(n) - f.n.data.size; grow > 0 {
		if f.m.limit > 0 && f.m.used+grow > f.m.limit {
			n = int(max(0, int64(n)-(f.m.used+grow-f.m.limit)))
			grow = max(0, off+int64(n)-f.n.data.size)
			err = fmt.Errorf("write %s: %w", f.path, unix.ENOSPC)
		}
		f.m.used += grow
	}
	if n > 0 {
		w := memWrite{off: off, data: contents{slices.Clone(b[:n]), int64(n)}}
		f.n.writes = append(f.n.writes, w)
		w.apply(&f.n.data)
	}
	return n, err
}

// Sync makes the pending writes durable. After an injected fault they stay readable, but no later Sync makes them durable.
func (f *memFile) Sync() error {
	f.m.mu.Lock()
	defer f.m.mu.Unlock()
	if err := f.checkOpen(); err != nil {
		return err
	}
	if err := f.m.countAndInjectFault(OpSync, f.path, 0, 0); err != nil {
		f.n.writes = nil
		return err
	}
	for _, w := range f.n.writes {
		w.apply(&f.n.synced)
	}
	f.n.writes = nil
	return nil
}

// Uncache makes reads return the durable content, which differs after a failed sync. It does nothing while writes await a sync.
func (f *memFile) Uncache() error {
	f.m.mu.Lock()
	defer f.m.mu.Unlock()
	if err := f.checkOpen(); err != nil || len(f.n.writes) > 0 {
		return err
	}
	f.m.used += f.n.synced.size - f.n.data.size
	f.n.data = f.n.synced.clone()
	return nil
}

func (f *memFile) Allocate(end int64) error {
	f.m.mu.Lock()
	defer f.m.mu.Unlock()
	if err := errors.Join(f.checkOpen(), f.m.countAndInjectFault(OpAllocate, f.path, end, 0)); err != nil {
		return err
	}
	old := f.n.data.size
	grow := end - old
	switch {
	case grow <= 0:
		return nil
	case f.m.limit > 0 && f.m.used+grow > f.m.limit:
		return fmt.Errorf("allocate for %s: %w", f.path, unix.ENOSPC)
	}
	f.m.used += grow
	w := memWrite{off: old, data: contents{size: grow}}
	f.n.writes = append(f.n.writes, w)
	w.apply(&f.n.data)
	return nil
}

func (f *memFile) Truncate(size int64) error {
	f.m.mu.Lock()
	defer f.m.mu.Unlock()
	if err := errors.Join(f.checkOpen(), f.m.countAndInjectFault(OpTruncate, f.path, size, 0)); err != nil {
		return err
	}
	w := memWrite{off: size, truncate: true}
	f.m.used += size - f.n.data.size
	f.n.writes = append(f.n.writes, w)
	w.apply(&f.n.data)
	return nil
}

func (f *memFile) Size() (int64, error) {
	f.m.mu.Lock()
	defer f.m.mu.Unlock()
	return f.n.data.size, f.checkOpen()
}

func (f *memFile) Close() error {
	f.m.mu.Lock()
	defer f.m.mu.Unlock()
	if err := f.checkOpen(); err != nil {
		return err
	}
	f.closed = true
	if f.lock {
		f.n.locked = false
	}
	return nil
}

// Mark implements vfs.Marker.
func (m *FS) Mark(_, name string) (vfs.Mark, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	n, err := m.find(name)
	return memMark{m, name, n}, err
}

// memMark remembers the node that a name led to, so that Same can tell whether the name still leads there.
type memMark struct {
	m    *FS
	name string
	n    *node
}

func (k memMark) Same() (bool, error) {
	k.m.mu.Lock()
	defer k.m.mu.Unlock()
	n, err := k.m.find(k.name)
	return n == k.n, err
}

func (memMark) Close() error { return nil }
