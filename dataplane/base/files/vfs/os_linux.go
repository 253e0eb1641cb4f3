package vfs

import (
	"cmp"
	"errors"
	"fmt"
	"os"

	"golang.org/x/sys/unix"
)

func (f *osFile) Sync() error {
	for {
		err := unix.Fdatasync(int(f.Fd()))
		if !errors.Is(err, unix.EINTR) {
			if err != nil {
				return fmt.Errorf("fdatasync %s: %w", f.Name(), err)
			}
			return nil
		}
	}
}

func (f *osFile) Allocate(end int64) error {
	for {
		err := unix.Fallocate(int(f.Fd()), 0, 0, end)
		switch {
		case errors.Is(err, unix.EINTR):
			continue
		case err != nil:
			return fmt.Errorf("allocate %d bytes for %s: %w", end, f.Name(), err)
		}
		return f.checkAllocated(end)
	}
}

// checkAllocated fails if the file takes far fewer blocks than its first end bytes need. On ZFS, fallocate succeeds and reserves nothing.
func (f *osFile) checkAllocated(end int64) error {
	const blockUnit = 512 // of st_blocks
	var st unix.Stat_t
	if err := unix.Fstat(int(f.Fd()), &st); err != nil {
		return fmt.Errorf("check the space that is allocated for %s: %w", f.Name(), err)
	}
	if taken := st.Blocks * blockUnit; taken < end/2 {
		return fmt.Errorf("allocate %d bytes for %s: the file takes only %d: %w", end, f.Name(), taken, errors.ErrUnsupported)
	}
	return nil
}

// Discard gives the disk space of a range back, which then reads as zeroes. It may run beside Close.
func (f *osFile) Discard(at, size int64) error {
	raw, err := f.SyscallConn()
	if err != nil {
		return err
	}
	closed := raw.Control(func(fd uintptr) {
		err = unix.Fallocate(int(fd), unix.FALLOC_FL_PUNCH_HOLE|unix.FALLOC_FL_KEEP_SIZE, at, size)
	})
	return errors.Join(closed, err)
}

func (f *osFile) Uncache() error {
	if err := unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED); err != nil {
		return fmt.Errorf("drop %s from the page cache: %w", f.Name(), err)
	}
	return nil
}

// writeSync goes past the page cache where the file system can do that. The write is a plain system call: a killed process that has a
// context for asynchronous ones keeps its sockets for 30 ms more, and its queues wait that long for a new master.
func (f *osFile) writeSync(off int64, keep bool, parts ...[]byte) error {
	if keep || !f.openDirect() {
		return writeThenSync(f, off, parts...)
	}
	size := 0
	for _, p := range parts {
		size += len(p)
	}
	switch n, err := blockingPwritev(f.direct.Fd(), parts, off); {
	case err == nil && n == size:
		return nil
	case errors.Is(err, unix.EINVAL), errors.Is(err, unix.EOPNOTSUPP):
		f.cachedOnly = true
	case err != nil && !errors.Is(err, unix.EINTR):
		return fmt.Errorf("write %s at %d: %w", f.Name(), off, err)
	}
	return writeThenSync(f, off, parts...) // it names the cause of a short write
}

// openDirect opens the file a second time: by its descriptor, since its name may have changed. False: the system cannot.
func (f *osFile) openDirect() bool {
	if f.direct == nil && !f.cachedOnly {
		var err error
		f.direct, err = os.OpenFile(fmt.Sprintf("/proc/self/fd/%d", f.Fd()), os.O_WRONLY|unix.O_DIRECT|unix.O_DSYNC, 0)
		f.cachedOnly = err != nil
	}
	return !f.cachedOnly
}

func adviseHugePages(b []byte) {
	_ = unix.Madvise(b, unix.MADV_HUGEPAGE) // small pages work as well
}

// blockSize is the unit in which statfs counts blocks: f_frsize (statvfs(3)). f_bsize is the best size of a transfer, which is 256
// times as much on virtiofs.
func blockSize(st *unix.Statfs_t) uint64 { return uint64(cmp.Or(st.Frsize, st.Bsize)) }
