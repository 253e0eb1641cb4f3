package archive

import (
	"os"

	"golang.org/x/sys/unix"
)

// writeBack has the disk begin with a part of a file, and waits until at most one more such part is under way.
func writeBack(f *os.File, offset, size int64) error {
	_ = unix.SyncFileRange(int(f.Fd()), offset, size, unix.SYNC_FILE_RANGE_WRITE) // the file's Sync reports errors
	if offset == 0 {
		return nil
	}
	// A wait takes the disk's error away from the next Sync.
	switch err := unix.SyncFileRange(int(f.Fd()), offset-size, size, unix.SYNC_FILE_RANGE_WAIT_BEFORE); err {
	case nil:
		_ = unix.Fadvise(int(f.Fd()), offset-size, size, unix.FADV_DONTNEED) // a backup would push the node's files out of memory
		return nil
	case unix.ENOSYS, unix.EINVAL, unix.EOPNOTSUPP, unix.EPERM: // some file systems and sandboxes lack the call
		return nil
	default:
		return os.NewSyscallError("sync_file_range", err)
	}
}
