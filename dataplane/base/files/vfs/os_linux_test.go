package vfs

import (
	"errors"
	"testing"

	"golang.org/x/sys/unix"
)

func TestBlocksAreNotCountedInTransfers(t *testing.T) {
	if size := blockSize(&unix.Statfs_t{Bsize: 1 << 20, Frsize: 4096}); size != 4096 {
		t.Errorf("a block of virtiofs has %d bytes", size)
	}
}

// A file that has only its size is what fallocate leaves on ZFS.
func TestAllocationWithoutBlocksIsNoticed(t *testing.T) {
	const size = 4 << 20
	f, err := OS{}.Create(t.TempDir() + "/reserve")
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if err := errors.Join(f.Truncate(size), f.(*osFile).checkAllocated(size)); !errors.Is(err, errors.ErrUnsupported) {
		t.Errorf("a sparse file: %v", err)
	}
	if err := f.Allocate(size); err != nil {
		t.Errorf("an allocated file: %v", err)
	}
}
