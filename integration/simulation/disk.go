package simulation

import (
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"warren/dataplane/base/files/vfs"
	"warren/dataplane/base/files/vfs/memfs"
)

// Speed is how fast a disk is.
type Speed struct {
	Sync time.Duration // of one sync
	MiB  time.Duration // that writing a mebibyte takes
}

// Disk is a machine's disk. It survives processes and, as far as it was synced, power failures.
type Disk struct {
	mem     *memfs.FS
	foreign atomic.Int64 // bytes of other programs; mem is smaller by them
	syncs   atomic.Int64 // so far
	written atomic.Int64 // bytes so far, without the metadata
	// astray, if set, says where the next write of messages lands instead.
	astray atomic.Pointer[func(path string, off int64, size int) int64]
	// flushes, unless it is nil, hears of every write and sync. It is set before the machine starts.
	flushes *flushLog

	mu       sync.Mutex
	rng      *rand.Rand
	speed    Speed
	hung     chan struct{} // closed when the disk answers again; nil: it does
	raftLive bool          // the metadata lie on another disk, which does not hang or fail
	failing  error         // what every write of the metadata ends with; nil: they succeed. See fail
	boots    int
	locks    map[*process][]io.Closer
	metadata map[string]*metadata // by directory
}

func newDisk(rng *rand.Rand, speed Speed) *Disk {
	return &Disk{mem: memfs.New(), rng: rng, speed: speed, locks: map[*process][]io.Closer{}, metadata: map[string]*metadata{}}
}

func (d *Disk) powerFailure() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.mem.Crash(d.rng)
	d.boots++
}

// release gives back the locks of a process that is gone.
func (d *Disk) release(p *process) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, l := range d.locks[p] {
		_ = l.Close()
	}
	delete(d.locks, p)
}

// hang has the disk answer nothing until it is mended.
func (d *Disk) hang() (mend func()) {
	d.mu.Lock()
	defer d.mu.Unlock()
	hung := make(chan struct{})
	d.hung = hung
	return func() {
		d.mu.Lock()
		defer d.mu.Unlock()
		if d.hung == hung {
			d.hung = nil
		}
		close(hung)
	}
}

// fail has every write end with an error, until the disk is mended.
func (d *Disk) fail(err error) (mend func()) {
	set := func(err error) {
		d.mu.Lock()
		defer d.mu.Unlock()
		d.failing = err
	}
	set(err)
	d.mem.Fault(func(op memfs.Op) error {
		if op.Kind == memfs.OpOpen || op.Kind == memfs.OpRead {
			return nil
		}
		return err
	})
	return func() {
		set(nil)
		d.mem.Fault(nil)
	}
}

// forbidMutex fails a history in which the caller uses the disk under a mutex. If the disk hung, so would all who
// want that mutex, but few histories have both at the same moment.
func forbidMutex() {
	if holdsMutex() {
		panic("the disk is used under a mutex; release that first, or make it a vfs.DiskLock")
	}
}

// answer returns once the disk answers, with an error if the process is gone by then.
func (d *Disk) answer(p *process) error {
	forbidMutex()
	d.mu.Lock()
	hung := d.hung
	d.mu.Unlock()
	if hung != nil {
		select {
		case <-hung:
		case <-p.end:
		}
	}
	return p.check()
}

// sync waits as long as a sync takes, and says whether the process is still there.
func (d *Disk) sync(p *process) error {
	if err := d.answer(p); err != nil {
		return err
	}
	return d.work(p, 1, 0)
}

// syncMetadata is sync for the node's part of the Raft group.
func (d *Disk) syncMetadata(p *process) error {
	d.mu.Lock()
	live, failing := d.raftLive, d.failing
	d.mu.Unlock()
	if live {
		return d.work(p, 1, 0)
	}
	return errors.Join(d.sync(p), failing)
}

func (d *Disk) work(p *process, syncs, bytes int) error {
	d.syncs.Add(int64(syncs))
	d.mu.Lock()
	takes := time.Duration(syncs)*d.speed.Sync + time.Duration(bytes)*d.speed.MiB>>20
	d.mu.Unlock()
	if takes > 0 {
		t := time.NewTimer(takes)
		defer t.Stop()
		select {
		case <-t.C:
		case <-p.end:
		}
	}
	return p.check()
}

// files is a disk as one process sees it: a process that was killed changes nothing any more.
type files struct {
	*memfs.FS
	d *Disk
	p *process
}

func (p *process) check() error {
	if isDone(p.end) {
		return errKilled
	}
	return nil
}

func (f files) open(open func(string) (vfs.File, error), path string) (vfs.File, error) {
	if err := f.d.answer(f.p); err != nil {
		return nil, err
	}
	opened, err := open(path)
	if err != nil {
		return nil, err
	}
	return file{opened, f, path}, nil
}

// BootID implements vfs.BootIdentifier.
func (f files) BootID() string {
	f.d.mu.Lock()
	defer f.d.mu.Unlock()
	return fmt.Sprint("boot ", f.d.boots)
}

// Create implements vfs.FS.
func (f files) Create(path string) (vfs.File, error) { return f.open(f.FS.Create, path) }

// Open implements vfs.FS.
func (f files) Open(path string) (vfs.File, error) { return f.open(f.FS.Open, path) }

func (f files) change(change func(string) error, path string) error {
	if err := f.d.answer(f.p); err != nil {
		return err
	}
	return change(path)
}

// Remove implements vfs.FS.
func (f files) Remove(path string) error { return f.change(f.FS.Remove, path) }

// RemoveAll implements vfs.FS.
func (f files) RemoveAll(path string) error { return f.change(f.FS.RemoveAll, path) }

// MkdirAll implements vfs.FS.
func (f files) MkdirAll(path string) error { return f.change(f.FS.MkdirAll, path) }

// Rename implements vfs.FS.
func (f files) Rename(from, to string) error {
	return f.change(func(from string) error { return f.FS.Rename(from, to) }, from)
}

// SyncDir implements vfs.FS.
func (f files) SyncDir(path string) error {
	if err := f.d.sync(f.p); err != nil {
		return err
	}
	return f.FS.SyncDir(path)
}

// Lock implements vfs.FS.
func (f files) Lock(path string) (io.Closer, error) {
	if err := f.d.answer(f.p); err != nil {
		return nil, err
	}
	l, err := f.FS.Lock(path)
	if err == nil {
		f.d.mu.Lock()
		f.d.locks[f.p] = append(f.d.locks[f.p], l)
		f.d.mu.Unlock()
	}
	return l, err
}

type file struct {
	vfs.File
	of   files
	path string
}

// ReadAt implements vfs.File.
func (f file) ReadAt(b []byte, off int64) (int, error) {
	if err := f.of.d.answer(f.of.p); err != nil {
		return 0, err
	}
	return f.File.ReadAt(b, off)
}

// WriteAt implements vfs.File.
func (f file) WriteAt(b []byte, off int64) (int, error) {
	if err := f.of.d.answer(f.of.p); err != nil {
		return 0, err
	}
	if err := f.of.d.work(f.of.p, 0, len(b)); err != nil {
		return 0, err
	}
	if holdsMessages(f.path) {
		if to := f.of.d.astray.Swap(nil); to != nil {
			off = (*to)(f.path, off, len(b))
		}
	}
	n, err := f.File.WriteAt(b, off)
	f.of.d.written.Add(int64(n))
	f.of.d.flushes.written(diskFile{f.of.d, f.path}, off, b[:n])
	return n, err
}

// Sync implements vfs.File.
func (f file) Sync() error {
	if err := f.of.d.sync(f.of.p); err != nil {
		return err
	}
	if err := f.File.Sync(); err != nil {
		return err
	}
	f.of.d.flushes.synced(diskFile{f.of.d, f.path})
	return nil
}

// Truncate implements vfs.File.
func (f file) Truncate(size int64) error {
	if err := f.of.d.answer(f.of.p); err != nil {
		return err
	}
	return f.File.Truncate(size)
}

// Allocate implements vfs.File.
func (f file) Allocate(end int64) error {
	if err := f.of.d.answer(f.of.p); err != nil {
		return err
	}
	return f.File.Allocate(end)
}

func (d *Disk) setSpeed(s Speed) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.speed = s
}

// occupy has other programs take the disk, but for so many bytes.
func (d *Disk) occupy(leave int64) (free func()) {
	take := func(bytes int64) {
		space, _ := d.mem.Space(dataDir) // it cannot fail
		d.mem.Limit(int64(space.Total) - bytes)
		d.foreign.Add(bytes)
	}
	space, _ := d.mem.Space(dataDir)
	bytes := max(0, int64(space.Free)-leave)
	take(bytes)
	return func() { take(-bytes) }
}

// Space implements vfs.FS.
func (f files) Space(path string) (vfs.Space, error) {
	forbidMutex()
	space, err := f.FS.Space(path)
	space.Total += uint64(f.d.foreign.Load())
	return space, err
}

// below are the files in a directory, at any depth.
func below(files vfs.FS, dir string) (all []string) {
	names, _ := files.ReadDir(dir)
	for _, name := range names {
		p := dir + "/" + name
		if f, err := files.Open(p); err == nil {
			_ = f.Close()
			all = append(all, p)
		} else {
			all = append(all, below(files, p)...)
		}
	}
	return all
}

func holdsMessages(path string) bool {
	return strings.HasSuffix(path, ".journal") || strings.HasSuffix(path, ".pack") || strings.HasSuffix(path, ".segment")
}
