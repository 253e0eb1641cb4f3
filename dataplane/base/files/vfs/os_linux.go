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

// Discard frees the disk space of a range, which then reads as zeroes. It may run concurrently with Close.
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

// writeSync writes the parts durably, and bypasses the page cache if the file system allows it and keep is false. It avoids asynchronous
// I/O, because a killed process that has a context for it keeps its sockets open for 30 ms longer, and its queues would wait that long for
// a new master.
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
		f.noDirectIO = true
	case err != nil && !errors.Is(err, unix.EINTR):
		return fmt.Errorf("write %s at %d: %w", f.Name(), off, err)
	}
	return writeThenSync(f, off, parts...) // the buffered write reports the cause of a short write
}

// openDirect opens the file a second time, for direct I/O, and reports whether that is possible. It opens the file by its descriptor,
// because the name may have changed.
func (f *osFile) openDirect() bool {
	if f.direct == nil && !f.noDirectIO {
		var err error
		f.direct, err = os.OpenFile(fmt.Sprintf("/proc/self/fd/%d", f.Fd()), os.O_WRONLY|unix.O_DIRECT|unix.O_DSYNC, 0)
		f.noDirectIO = err != nil
	}
	return !f.noDirectIO
}

func adviseHugePages(b []byte) {
	_ = unix.Madvise(b, unix.MADV_HUGEPAGE) // small pages work as well
}

// blockSize returns the unit in which statfs counts blocks: f_frsize (statvfs(3)). f_bsize is only the preferred size of a transfer, and is
// 256 times as large on virtiofs.
func blockSize(st *unix.Statfs_t) uint64 { return uint64(cmp.Or(st.Frsize, st.Bsize)) }
