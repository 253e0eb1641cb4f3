package journal

import (
	"fmt"
	"time"

	"warren/dataplane/backingqueue"
	"warren/dataplane/vfs"
)

// retryFull is how long a write that found no room waits before it is tried again, unless Retry is called.
const retryFull = 100 * time.Millisecond

// persist calls write, and repeats it for as long as it fails for lack of disk space. The batch stays in memory meanwhile, and nobody is
// told that it is durable. Any other error is returned, and so is a lack of space once the journal is closing.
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

// setFull records why the current write waits for disk space, or with nil that it does not, and logs each change of that state. It reports
// whether the write may go on waiting, which it may not once the journal is closing.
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
