package journal

import (
	"fmt"
	"time"

	"warren/dataplane/backingqueue"
	"warren/dataplane/vfs"
)

// retryFull is how long a write that found no room waits before it is tried again, unless Retry is called.
const retryFull = 100 * time.Millisecond

// persist repeats a write until it is done. While the disk is full it waits for room: the batch is in memory and complete, so nothing is
// lost, and nobody is told that it is on disk.
func (j *Journal) persist(write func() error) error {
	for {
		err := write()
		if err == nil || !vfs.NoRoom(err) {
			j.setFull(nil)
			return err
		}
		if j.o.MakeRoom != nil && j.o.MakeRoom() {
			continue
		}
		if !j.setFull(fmt.Errorf("%w: %w", backingqueue.ErrFull, err)) {
			return err // the journal is closing: this was the last attempt
		}
		select {
		case <-time.After(retryFull):
		case <-j.retry:
		}
	}
}

// setFull notes why the batch waits, and reports whether it may go on doing so.
func (j *Journal) setFull(err error) (mayWait bool) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if err != nil && j.full == nil {
		j.o.Log.Error("disk full: messages are refused until there is space", "dir", j.o.Dir, "error", err)
	}
	if err == nil && j.full != nil {
		j.o.Log.Info("disk has free space again", "dir", j.o.Dir)
	}
	j.full = err
	j.flushed.Broadcast()
	return !j.closing
}

// Full is why the journal waits for room on the disk, or nil.
func (j *Journal) Full() error {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.full
}

// Retry says that there may be room on the disk again.
func (j *Journal) Retry() {
	select {
	case j.retry <- struct{}{}:
	default:
	}
}
