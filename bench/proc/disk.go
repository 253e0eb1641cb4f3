package proc

import (
	"fmt"
	"os"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// DiskOperations counts what a block device has completed since the machine started, for all processes.
type DiskOperations struct{ Writes, Flushes uint64 }

// Fields of a block device's stat file, from 0.
const (
	writesField  = 4
	flushesField = 15
)

// Disk returns the operations of the block device that holds path. Error: the file system has no such device.
func Disk(path string) (DiskOperations, error) {
	var file unix.Stat_t
	if err := unix.Stat(path, &file); err != nil {
		return DiskOperations{}, fmt.Errorf("find the disk of %s: %w", path, err)
	}
	device := uint64(file.Dev)
	b, err := os.ReadFile(fmt.Sprintf("/sys/dev/block/%d:%d/stat", unix.Major(device), unix.Minor(device)))
	if err != nil {
		return DiskOperations{}, fmt.Errorf("read the counters of the disk of %s: %w", path, err)
	}
	return parseDisk(string(b))
}

// Settle has the file system that holds dir write what earlier runs have left in its cache, so that the next run does not pay for that.
// Without a directory it does nothing.
func Settle(dir string) {
	if d, err := os.Open(dir); err == nil {
		_ = unix.Syncfs(int(d.Fd())) // a disk that fails shows in the run
		_ = d.Close()
	}
}

func parseDisk(stat string) (ops DiskOperations, err error) {
	fields := strings.Fields(stat)
	if len(fields) <= flushesField {
		return ops, fmt.Errorf("read the counters of a disk: %q has no count of flushes", stat)
	}
	if ops.Writes, err = strconv.ParseUint(fields[writesField], 10, 64); err == nil {
		ops.Flushes, err = strconv.ParseUint(fields[flushesField], 10, 64)
	}
	if err != nil {
		return ops, fmt.Errorf("read the counters of a disk: %w", err)
	}
	return ops, nil
}
