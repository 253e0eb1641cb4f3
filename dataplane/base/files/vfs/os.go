package vfs

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"math/bits"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// OS is the real file system.
type OS struct{}

// BootID implements BootIdentifier.
func (OS) BootID() string {
	id, _ := os.ReadFile("/proc/sys/kernel/random/boot_id") // an empty ID means unknown
	return string(id)
}

type osFile struct {
	*os.File
	direct     *os.File // the same file, opened for direct I/O
	noDirectIO bool     // the file system does not support direct I/O
}

// Close implements File.
func (f *osFile) Close() error {
	err := f.File.Close()
	if f.direct != nil {
		err = errors.Join(err, f.direct.Close())
	}
	return err
}

// readStep is the largest read in one system call. The kernel reads ahead by as much as was requested, and a sync has to wait behind that
// read-ahead.
const readStep = 256 << 10

// ReadAt implements File.
func (f *osFile) ReadAt(b []byte, off int64) (n int, err error) {
	for more := true; more; more = n < len(b) && err == nil {
		var got int
		got, err = f.File.ReadAt(b[n:min(n+readStep, len(b))], off+int64(n))
		n += got
	}
	return n, err
}

func (f *osFile) Size() (int64, error) {
	st, err := f.Stat()
	if err != nil {
		return 0, err
	}
	return st.Size(), nil
}

// Create implements FS.
func (o OS) Create(path string) (File, error) { return o.open(path, os.O_RDWR|os.O_CREATE|os.O_EXCL) }

// Open implements FS.
func (o OS) Open(path string) (File, error) { return o.open(path, os.O_RDWR) }

func (o OS) open(path string, flag int) (File, error) {
	f, err := os.OpenFile(path, flag, 0o600)
	if err != nil {
		return nil, err
	}
	return &osFile{File: f}, nil
}

// Remove implements FS.
func (OS) Remove(path string) error { return os.Remove(path) }

// RemoveAll implements FS. If foreign entries that the node may not delete are all that is left of the tree, the tree gets a hidden name.
// That frees its name, and ReadDir no longer lists it.
func (OS) RemoveAll(path string) error {
	err := os.RemoveAll(path)
	if errors.Is(err, os.ErrPermission) && holdsOnlyForeign(path) {
		return os.Rename(path, filepath.Join(filepath.Dir(path), ".removed-"+rand.Text()))
	}
	return err
}

// Rename implements FS.
func (OS) Rename(from, to string) error { return os.Rename(from, to) }

// MkdirAll implements FS.
func (OS) MkdirAll(path string) error { return os.MkdirAll(path, 0o700) }

// ReadDir implements FS. It leaves out the names that IsForeign recognises.
func (OS) ReadDir(path string) ([]string, error) {
	es, err := os.ReadDir(path)
	if err != nil {
		return nil, err
	}
	names := make([]string, 0, len(es))
	for _, e := range es {
		if !IsForeign(e.Name()) {
			names = append(names, e.Name())
		}
	}
	return names, nil
}

// SyncDir implements FS.
func (OS) SyncDir(path string) error {
	d, err := os.Open(path)
	if err != nil {
		return err
	}
	return errors.Join(d.Sync(), d.Close())
}

// Lock implements FS.
func (OS) Lock(path string) (io.Closer, error) {
	f, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, err
	}
	err = unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB)
	if errors.Is(err, unix.EWOULDBLOCK) {
		err = ErrLocked
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("lock %s: %w", path, err), f.Close())
	}
	return f, nil
}

// Space implements FS.
func (OS) Space(path string) (Space, error) {
	var st unix.Statfs_t
	if err := unix.Statfs(path, &st); err != nil {
		return Space{}, fmt.Errorf("statfs %s: %w", path, err)
	}
	return Space{Free: bytesOf(st.Bavail, blockSize(&st)), Total: bytesOf(st.Blocks, blockSize(&st))}, nil
}

// maxSpace is the most that Space reports. Elastic file systems, such as Amazon's EFS, claim 2^63 bytes or more, which would turn negative
// in the signed sums of the callers.
const maxSpace = 1 << 60

// bytesOf returns the size of some blocks, but at most maxSpace.
func bytesOf(blocks, size uint64) uint64 {
	if overflow, bytes := bits.Mul64(blocks, size); overflow == 0 {
		return min(bytes, maxSpace)
	}
	return maxSpace
}
