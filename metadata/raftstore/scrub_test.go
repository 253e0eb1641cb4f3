package raftstore

import (
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/hashicorp/raft"
)

// A new snapshot removes the oldest one, perhaps while the hourly check reads them.
func TestSnapshotThatIsRemovedDuringCheckIsNoDamage(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	disk := openDisk(t, dir)
	defer disk.Close()
	_, trans := raft.NewInmemTransport("a")
	snapshot := func(index uint64) (id string) {
		sink, err := disk.Create(1, index, 1, singleVoterConfig("a", "a"), 1, trans)
		if err == nil {
			err = sink.Close()
		}
		if err != nil {
			t.Fatal(err)
		}
		return sink.ID()
	}
	snapshot(1)
	// A named pipe in place of the newer snapshot's checksum holds the check up before it comes to the older snapshot.
	sum := filepath.Join(dir, "snapshots", snapshot(2), sumName)
	if err := errors.Join(os.Remove(sum), syscall.Mkfifo(sum, 0o600)); err != nil {
		t.Fatal(err)
	}
	checked := make(chan error, 1)
	go func() { checked <- disk.verify() }()
	pipe, err := os.OpenFile(sum, os.O_WRONLY, 0)
	if err != nil {
		t.Fatal(err)
	}
	snapshot(3)
	if err := errors.Join(os.Remove(sum), pipe.Close(), <-checked); err != nil {
		t.Error(err)
	}
}

// truncatingDisk loses the last entry of its log just after it has first named that entry.
type truncatingDisk struct {
	Disk
	truncated bool
}

func (d *truncatingDisk) LastIndex() (uint64, error) {
	last, err := d.Disk.LastIndex()
	if !d.truncated {
		d.truncated = true
		err = errors.Join(err, d.DeleteRange(last, last))
	}
	return last, err
}

// A follower drops the uncommitted entries of a deposed leader, perhaps while the hourly check reads them.
func TestEntryThatIsDroppedDuringCheckIsNoDamage(t *testing.T) {
	t.Parallel()
	disk := openDisk(t, t.TempDir())
	defer disk.Close()
	if err := disk.StoreLogs([]*raft.Log{{Index: 1, Term: 1}, {Index: 2, Term: 1}}); err != nil {
		t.Fatal(err)
	}
	disk.Disk = &truncatingDisk{Disk: disk.Disk}
	if err := disk.verify(); err != nil {
		t.Error(err)
	}
}
