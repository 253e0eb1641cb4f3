package memfs

import (
	"fmt"
	"io"
	"io/fs"
	"maps"
	"math/rand/v2"
	"path"
	"slices"
	"strings"
	"sync"

	"golang.org/x/sys/unix"

	"warren/dataplane/base/files/vfs"
)

// OpKind is the kind of operation that is passed to the function installed with FS.Fault.
type OpKind uint8

const (
	OpCreate OpKind = iota + 1
	OpOpen
	OpRead
	OpWrite
	OpSync
	OpTruncate
	OpRemove
	OpRename
	OpSyncDir
	OpAllocate
)

// Op is one operation about to happen in a FS.
type Op struct {
	Kind OpKind
	Path string
	Off  int64
	Size int
}

// FS is a file system in memory that distinguishes visible from durable data. Crash keeps the synced data and a random part of the rest,
// including torn writes.
type FS struct {
	mu         sync.Mutex
	root       *node
	generation int // counts crashes; handles from before the last one are invalid
	fault      func(Op) error
	limit      int64 // total size allowed for all files; 0 means no limit
	used       int64
	ops        map[OpKind]int
}

// node is a file or a directory. dir and data are what readers see now, and durable and synced are what the last sync has made durable.
type node struct {
	dir     map[string]*node // nil for a file
	durable map[string]*node // names that survive a crash
	data    contents
	synced  contents
	writes  []memWrite // since the last sync
	locked  bool
}

// memWrite is a change of a file that has not been synced yet.
type memWrite struct {
	off      int64
	data     contents
	truncate bool // truncate the file to off, instead of writing data
}

// New returns an empty file system without a size limit.
func New() *FS {
	return &FS{root: newDir(), ops: map[OpKind]int{}}
}

func newDir() *node { return &node{dir: map[string]*node{}, durable: map[string]*node{}} }

// Fault installs a function that is called before each operation; if it returns an error, the operation fails. A failed write has written
// its first half. After a failed sync, the pending writes never become durable. Passing nil removes the function. It runs under the file
// system's lock and must not call the file system.
func (m *FS) Fault(f func(Op) error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.fault = f
}

// Limit bounds the bytes of all files together: writes beyond it are cut short and fail with ENOSPC. 0: no bound.
func (m *FS) Limit(n int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.limit = n
}

// Count is how many operations of the kind were tried since New.
func (m *FS) Count(k OpKind) int {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.ops[k]
}

// FlipBit damages one bit of a file, visible and durable, as a failing disk does.
func (m *FS) FlipBit(p string, off int64, bit uint) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	n, err := m.file(p)
	if err != nil {
		return err
	}
	if off >= n.data.size {
		return fmt.Errorf("flip a bit of %s at %d: beyond its end", p, off)
	}
	n.data.flip(off, bit)
	n.synced.flip(off, bit)
	for i, w := range n.writes {
		n.writes[i].data.flip(off-w.off, bit)
	}
	return nil
}

// Crash simulates a power failure. Open files and locks become invalid, and r chooses which unsynced changes survive.
func (m *FS) Crash(r *rand.Rand) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.generation++
	m.used = 0
	m.crash(m.root, r)
}

// crash applies a power failure to a tree. Each directory keeps either all of its unsynced changes of names or none.
func (m *FS) crash(n *node, r *rand.Rand) {
	if n.dir == nil {
		n.crashFile(r)
		m.used += n.data.size
		return
	}
	if r.IntN(2) == 0 {
		n.dir = maps.Clone(n.durable)
	} else {
		n.durable = maps.Clone(n.dir)
	}
	for _, name := range slices.Sorted(maps.Keys(n.dir)) {
		m.crash(n.dir[name], r)
	}
}

// crashFile makes a random prefix of the unsynced writes durable. It cuts the last write short and occasionally skips one, as if the disk
// had reordered them.
func (n *node) crashFile(r *rand.Rand) {
	ws := n.writes
	if len(ws) > 0 {
		ws = ws[:r.IntN(len(ws)+1)]
	}
	for i, w := range ws {
		if r.IntN(8) == 0 {
			continue
		}
		if i == len(ws)-1 && !w.truncate {
			w.data.truncate(int64(r.IntN(int(w.data.size) + 1)))
		}
		w.apply(&n.synced)
	}
	n.data, n.writes, n.locked = n.synced.clone(), nil, false
}

func (w memWrite) apply(c *contents) {
	if w.truncate {
		c.truncate(w.off)
	} else {
		c.writeAt(w.data, w.off)
	}
}

func (m *FS) countAndInjectFault(k OpKind, p string, off int64, size int) error {
	m.ops[k]++
	if m.fault == nil {
		return nil
	}
	if err := m.fault(Op{Kind: k, Path: p, Off: off, Size: size}); err != nil {
		return fmt.Errorf("%s: %w", p, err)
	}
	return nil
}

func split(p string) []string {
	p = strings.Trim(path.Clean("/"+p), "/")
	if p == "" {
		return nil
	}
	return strings.Split(p, "/")
}

func (m *FS) find(p string) (*node, error) {
	n := m.root
	for _, name := range split(p) {
		next := n.dir[name]
		if next == nil {
			return nil, &fs.PathError{Op: "open", Path: p, Err: fs.ErrNotExist}
		}
		n = next
	}
	return n, nil
}

func (m *FS) file(p string) (*node, error) {
	n, err := m.find(p)
	if err == nil && n.dir != nil {
		err = &fs.PathError{Op: "open", Path: p, Err: unix.EISDIR}
	}
	return n, err
}

func (m *FS) parent(p string) (*node, string, error) {
	n, err := m.find(path.Dir("/" + p))
	if err == nil && n.dir == nil {
		err = &fs.PathError{Op: "open", Path: p, Err: unix.ENOTDIR}
	}
	return n, path.Base(p), err
}

// Create implements vfs.FS.
func (m *FS) Create(p string) (vfs.File, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if err := m.countAndInjectFault(OpCreate, p, 0, 0); err != nil {
		return nil, err
	}
	d, name, err := m.parent(p)
	if err != nil {
		return nil, err
	}
	if d.dir[name] != nil {
		return nil, &fs.PathError{Op: "create", Path: p, Err: fs.ErrExist}
	}
	d.dir[name] = &node{}
	return &memFile{m: m, n: d.dir[name], path: p, generation: m.generation}, nil
}

// Open implements vfs.FS.
func (m *FS) Open(p string) (vfs.File, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if err := m.countAndInjectFault(OpOpen, p, 0, 0); err != nil {
		return nil, err
	}
	n, err := m.file(p)
	if err != nil {
		return nil, err
	}
	return &memFile{m: m, n: n, path: p, generation: m.generation}, nil
}

// Lock implements vfs.FS.
func (m *FS) Lock(p string) (io.Closer, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	d, name, err := m.parent(p)
	if err != nil {
		return nil, err
	}
	n := d.dir[name]
	if n == nil {
		n = &node{}
		d.dir[name] = n
	}
	if n.locked {
		return nil, fmt.Errorf("lock %s: %w", p, vfs.ErrLocked)
	}
	n.locked = true
	return &memFile{m: m, n: n, path: p, generation: m.generation, lock: true}, nil
}

// Space implements vfs.FS.
func (m *FS) Space(string) (vfs.Space, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	total := m.limit
	if total == 0 {
		total = 1 << 40
	}
	return vfs.Space{Free: uint64(max(0, total-m.used)), Total: uint64(total)}, nil
}
