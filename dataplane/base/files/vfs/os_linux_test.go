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

func TestSpaceOfAnElasticFileSystemStaysPositive(t *testing.T) {
	for blocks, want := range map[uint64]uint64{3: 3 << 20, 1 << 43: maxSpace, 1 << 44: maxSpace, 1<<64 - 1: maxSpace} {
		if got := bytesOf(blocks, 1<<20); got != want {
			t.Errorf("%d blocks of 1 MiB are %d bytes, want %d", blocks, got, want)
		}
	}
}
