package store

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"time"

	"golang.org/x/sys/unix"

	"warren/dataplane/backingqueue/journal"
	"warren/dataplane/backingqueue/record"
)

// A disk loses what nobody reads without a word. The scrubber reads every file now and then, so that a damaged message is fetched from
// another copy while there is one.

// scrubStep is what the scrubber reads at once, in bytes, and scrubPause how long it then lets others read: 8 MiB/s at most.
const (
	scrubStep  = 1 << 20
	scrubPause = time.Second / 8
)

// scrub is the scrubber. Everything was read when the store was opened. It also deletes what was set aside long enough ago.
func (s *Store) scrub() {
	for began := time.Now(); s.sleep(s.o.ScrubEvery); {
		// The earlier of two clocks counts, so that setting the machine's clock deletes nothing early.
		s.sweepAside(time.Unix(0, min(time.Now().UnixNano(), began.Add(time.Since(began)).UnixNano())))
		if err := s.scrubAll(); err != nil && !s.stopping.Load() {
			s.log.Warn("could not check all files of the message store", "error", err)
		}
	}
}

// sleep reports false if the store is being closed.
func (s *Store) sleep(d time.Duration) bool {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return true
	case <-s.end:
		return false
	}
}

// scrubAll checks every file once.
func (s *Store) scrubAll() (err error) {
	for _, f := range s.j.Files() {
		err = errors.Join(err, s.scrubFile(s.j.Path(f.ID), f.ID, s.all(), func() ([]record.Hole, error) {
			return s.j.Scan(f.ID, func(journal.Pos, []byte) error { return nil })
		}))
	}
	for _, q := range s.all() {
		for _, f := range q.segs.Files() {
			err = errors.Join(err, s.scrubFile(q.segs.Path(f.ID), f.ID, []*queue{q}, func() ([]record.Hole, error) {
				return q.segs.Scan(f.ID, func(int64, int, []byte) error { return nil })
			}))
		}
	}
	return err
}

// scrubFile reads a file slowly from the disk, checks what was read, and drops what it has lost of the queues.
func (s *Store) scrubFile(path string, id uint32, queues []*queue, scan func() ([]record.Hole, error)) error {
	err := s.fetch(path)
	if (err == nil || errors.Is(err, fs.ErrNotExist)) && !s.stopping.Load() {
		s.work.Lock() // so that nobody drops the file
		defer s.work.Unlock()
		var holes []record.Hole
		if holes, err = scan(); err == nil {
			err = s.condemnIn(id, holes, queues)
		}
	}
	if errors.Is(err, fs.ErrNotExist) { // it was not needed any more
		return nil
	}
	if err != nil {
		return fmt.Errorf("check %s: %w", path, err)
	}
	return nil
}

// fetch has the system read a file from the disk again, slowly.
func (s *Store) fetch(path string) error {
	f, err := s.fs.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	if err := f.Uncache(); err != nil {
		return err
	}
	b := make([]byte, scrubStep)
	for off := int64(0); ; off += scrubStep {
		_, err := f.ReadAt(b, off)
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil && !errors.Is(err, unix.EIO) { // what cannot be read is found by the check
			return err
		}
		if !s.sleep(scrubPause) {
			return nil
		}
	}
}
