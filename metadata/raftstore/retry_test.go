package raftstore

import (
	"errors"
	"fmt"
	"log/slog"
	"testing"

	bolterrors "go.etcd.io/bbolt/errors"
	"golang.org/x/sys/unix"
)

// badDisk refuses the first writes.
type badDisk struct {
	Disk
	why      error
	refusals int
	applied  uint64
}

func (d *badDisk) SetUint64([]byte, uint64) error {
	d.refusals--
	if d.refusals >= 0 {
		return fmt.Errorf("write: %w", d.why)
	}
	return nil
}

func (d *badDisk) Close() error { return nil }

func TestWritesAreRetried(t *testing.T) {
	log := slog.New(slog.DiscardHandler)
	reserved := 1
	disk := RetryingDisk(&badDisk{why: unix.ENOSPC, refusals: 2}, func() bool { reserved--; return reserved >= 0 }, log)
	if err := disk.SetUint64(nil, 1); err != nil || reserved != -1 {
		t.Errorf("%v; makeRoom was called %d times", err, 1-reserved)
	}
	for _, why := range []error{unix.EIO, errors.New("file sync error: input/output error"), bolterrors.ErrInvalidMapping} {
		failing := &badDisk{why: why, refusals: 2}
		if err := RetryingDisk(failing, nil, log).SetUint64(nil, 1); err != nil || failing.refusals != -1 {
			t.Errorf("%v; %d refusals are left", err, failing.refusals)
		}
	}
	never := RetryingDisk(&badDisk{why: unix.EIO, refusals: 1 << 30}, nil, log)
	done := make(chan error)
	go func() { done <- never.SetUint64(nil, 1) }()
	if err := never.Close(); err != nil {
		t.Fatal(err)
	}
	if err := <-done; err != nil {
		t.Errorf("a write that waits while the disk is closed ends hashicorp/raft's process: %v", err)
	}
}

func (d *badDisk) Applied(index uint64) error {
	d.applied = index
	return nil
}

func TestEntryThatWasGivenUpIsNotExpectedAtTheNextStart(t *testing.T) {
	full := &badDisk{}
	disk := RetryingDisk(full, nil, slog.New(slog.DiscardHandler))
	before := disk.Applied(1)
	disk.(*retrying).giveUp()
	if err := errors.Join(before, disk.Applied(2)); err != nil || full.applied != 1 {
		t.Errorf("the log must reach entry %d: %v", full.applied, err)
	}
}
