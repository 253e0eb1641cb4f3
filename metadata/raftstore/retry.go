package raftstore

import (
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
	"golang.org/x/sys/unix"
)

// writeRetryPause is the pause before a failed disk write is retried.
const writeRetryPause = 100 * time.Millisecond

// RetryingDisk returns a Disk that retries its writes while the disk is full or failing, because hashicorp/raft ends the process if it cannot
// store its vote. A failing disk then looks like one that hangs (Store.Stalled), and the other nodes go on without this node. makeRoom
// frees the space that is reserved for a full disk, and reports whether there was any.
func RetryingDisk(d Disk, makeRoom func() bool, log *slog.Logger) Disk {
	return &retrying{Disk: d, makeRoom: makeRoom, log: log, over: make(chan struct{})}
}

// retrying is the Disk that RetryingDisk returns.
type retrying struct {
	Disk
	makeRoom func() bool
	log      *slog.Logger
	failing  atomic.Bool   // a write has failed, and that was logged
	over     chan struct{} // closed by giveUp
	once     sync.Once
}

// giveUp makes the waiting writes return as if they had succeeded. The node's Raft messages must not reach other nodes afterwards, because
// they could acknowledge entries or votes that are not on disk.
func (d *retrying) giveUp() { d.once.Do(func() { close(d.over) }) }

// write repeats f until the disk takes it. Every error counts as the disk's, since bbolt hides the cause when its file cannot grow.
func (d *retrying) write(f func() error) error {
	for {
		err := f()
		if err == nil {
			if d.failing.Swap(false) {
				d.log.Info("the metadata can be written again")
			}
			return nil
		}
		if (errors.Is(err, unix.ENOSPC) || errors.Is(err, unix.EDQUOT)) && d.makeRoom() {
			continue
		}
		if !d.failing.Swap(true) {
			d.log.Error("the metadata cannot be written; trying until it succeeds", "error", err)
		}
		select {
		case <-time.After(writeRetryPause):
		case <-d.over:
			return nil
		}
	}
}

// Applied implements Disk. It records nothing after giveUp: a cluster of one node applies an entry whose write was given up, and the next
// start must not expect that entry in the log.
func (d *retrying) Applied(index uint64) error {
	select {
	case <-d.over:
		return nil
	default:
		return d.Disk.Applied(index)
	}
}

// StoreLog implements raft.LogStore.
func (d *retrying) StoreLog(l *raft.Log) error {
	return d.write(func() error { return d.Disk.StoreLog(l) })
}

// StoreLogs implements raft.LogStore.
func (d *retrying) StoreLogs(ls []*raft.Log) error {
	return d.write(func() error { return d.Disk.StoreLogs(ls) })
}

// DeleteRange implements raft.LogStore.
func (d *retrying) DeleteRange(from, to uint64) error {
	return d.write(func() error { return d.Disk.DeleteRange(from, to) })
}

// Set implements raft.StableStore.
func (d *retrying) Set(key, value []byte) error {
	return d.write(func() error { return d.Disk.Set(key, value) })
}

// SetUint64 implements raft.StableStore.
func (d *retrying) SetUint64(key []byte, value uint64) error {
	return d.write(func() error { return d.Disk.SetUint64(key, value) })
}

// Close implements io.Closer.
func (d *retrying) Close() error {
	d.giveUp()
	return d.Disk.Close()
}

// giveUpWrites ends the writes that the disk keeps refusing while the store closes, because Raft's shutdown waits for them. It does nothing
// if the shutdown completes before a write has stalled for stallTimeout.
func (s *Store) giveUpWrites(shutDown <-chan struct{}) {
	d, retries := s.disk.Disk.(*retrying)
	if !retries {
		return
	}
	for s.Stalled() <= stallTimeout {
		select {
		case <-shutDown:
			return
		case <-time.After(writeRetryPause):
		}
	}
	s.muted.Store(true) // no Raft message leaves from now on, as giveUp requires
	d.giveUp()
}
