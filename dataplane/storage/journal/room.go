package journal

import (
	"errors"
	"fmt"
	"time"

	"warren/dataplane/base/files/vfs"
	"warren/dataplane/storage/backingqueue"
)

// diskFullRetryInterval is how long a write that failed on a full disk waits before it is tried again, unless Retry is called.
const diskFullRetryInterval = 100 * time.Millisecond

// noRoomError is the error of a write that failed on a full disk, with the number of bytes by which its file has yet to grow.
type noRoomError struct {
	error
	lacking int64
}

func (e noRoomError) Unwrap() error { return e.error }

// withBytesLacking returns the error of a write that was to end at end. If the disk is full, it adds how many bytes the write lacks.
func withBytesLacking(err error, f vfs.File, end int64) error {
	if !vfs.IsDiskFull(err) {
		return err
	}
	size, sizeErr := f.Size()
	if sizeErr != nil {
		return err
	}
	return noRoomError{err, max(0, end-size)}
}

// bytesLacking returns what withBytesLacking has added to an error, or 0.
func bytesLacking(err error) int64 {
	var e noRoomError
	errors.As(err, &e)
	return e.lacking
}

// retryWhileDiskFull calls write, and repeats it for as long as it fails for lack of disk space. The batch stays in memory meanwhile, and nobody is
// told that it is durable. Any other error is returned, and so is a lack of space once the journal is closing.
func (j *Journal) retryWhileDiskFull(write func() error) error {
	for {
		err := write()
		if err == nil || !vfs.IsDiskFull(err) {
			j.setFull(nil)
			return err
		}
		if j.o.MakeRoom != nil && j.o.MakeRoom(bytesLacking(err)) {
			continue
		}
		if !j.setFull(fmt.Errorf("%w: %w", backingqueue.ErrFull, err)) {
			return err // the journal is closing: this was the last attempt
		}
		select {
		case <-time.After(diskFullRetryInterval):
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

// Full returns the reason why the journal is waiting for disk space, or nil if it is not.
func (j *Journal) Full() error {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.full
}

// Retry makes a write that is waiting for disk space try again now.
func (j *Journal) Retry() {
	select {
	case j.retry <- struct{}{}:
	default:
	}
}
