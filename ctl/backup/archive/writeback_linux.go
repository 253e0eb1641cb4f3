package archive

import (
	"os"

	"golang.org/x/sys/unix"
)

// writeBack starts writing a range of a file to disk, and waits for the range of the same size before it. That limits how many dirty pages
// a backup leaves in memory.
func writeBack(f *os.File, offset, size int64) error {
	_ = unix.SyncFileRange(int(f.Fd()), offset, size, unix.SYNC_FILE_RANGE_WRITE) // the file's Sync reports errors
	if offset == 0 {
		return nil
	}
	// The wait consumes a disk error, which the next Sync would then not report, so the error is returned here.
	switch err := unix.SyncFileRange(int(f.Fd()), offset-size, size, unix.SYNC_FILE_RANGE_WAIT_BEFORE); err {
	case nil:
		_ = unix.Fadvise(int(f.Fd()), offset-size, size, unix.FADV_DONTNEED) // keep the backup from evicting a node's files from the page cache
		return nil
	case unix.ENOSYS, unix.EINVAL, unix.EOPNOTSUPP, unix.EPERM: // some file systems and sandboxes lack the call
		return nil
	default:
		return os.NewSyscallError("sync_file_range", err)
	}
}
