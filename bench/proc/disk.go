package proc

import (
	"fmt"
	"os"

	"github.com/prometheus/procfs/blockdevice"
	"golang.org/x/sys/unix"
)

// DiskOperations counts what a block device has completed since the machine started, for all processes.
type DiskOperations struct{ Writes, Flushes uint64 }

// fieldsWithFlushes is the number of fields in a line of /proc/diskstats, if the kernel counts flushes.
const fieldsWithFlushes = 20

// Disk returns the operations of the block device that holds path. It fails if the file system has no such device.
func Disk(path string) (DiskOperations, error) {
	var file unix.Stat_t
	if err := unix.Stat(path, &file); err != nil {
		return DiskOperations{}, fmt.Errorf("find the disk of %s: %w", path, err)
	}
	system, err := blockdevice.NewDefaultFS()
	if err != nil {
		return DiskOperations{}, fmt.Errorf("read the counters of the disk of %s: %w", path, err)
	}
	return operationsOf(system, uint64(file.Dev))
}

func operationsOf(system blockdevice.FS, device uint64) (DiskOperations, error) {
	disks, err := system.ProcDiskstats()
	if err != nil {
		return DiskOperations{}, fmt.Errorf("read the counters of the disks: %w", err)
	}
	for _, d := range disks {
		if unix.Mkdev(d.MajorNumber, d.MinorNumber) == device && d.IoStatsCount >= fieldsWithFlushes {
			return DiskOperations{Writes: d.WriteIOs, Flushes: d.FlushRequestsCompleted}, nil
		}
	}
	return DiskOperations{}, fmt.Errorf("the kernel counts no flushes for device %d:%d", unix.Major(device), unix.Minor(device))
}

// Settle syncs the file system that holds dir, so that the next run does not pay for writing what earlier runs have left in the cache.
// Without a directory it does nothing.
func Settle(dir string) {
	if d, err := os.Open(dir); err == nil {
		_ = unix.Syncfs(int(d.Fd())) // a failing disk will show in the run itself
		_ = d.Close()
	}
}
