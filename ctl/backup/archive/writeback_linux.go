package archive

import (
	"os"

	"golang.org/x/sys/unix"
)

// startWriteback has the disk begin with a part of a file. A whole file at once would hold up the syncs of a node on the same disk.
func startWriteback(f *os.File, offset, size int64) {
	_ = unix.SyncFileRange(int(f.Fd()), offset, size, unix.SYNC_FILE_RANGE_WRITE) // the file's Sync reports errors
}
