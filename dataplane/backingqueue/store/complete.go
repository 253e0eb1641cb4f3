package store

import (
	"errors"
	"fmt"
	"io/fs"
	"sync/atomic"

	"warren/dataplane/backingqueue/record"
	"warren/dataplane/vfs"
)

// A queue that the store does not hold was either lost or never written. The file COMPLETE tells the two apart: it names the incarnation
// of the node since which no queue can have vanished. Recovery removes it before it repairs a damaged journal.
const (
	completeFile = "COMPLETE"
	completeLine = "version 1, since incarnation %d, journal written %t\n"
)

// completeness is what COMPLETE says.
type completeness struct {
	since atomic.Uint64 // 0: not known

	mu      vfs.DiskLock
	written bool // the journal has a file, so an empty one means that its files are gone
}

func completeText(since uint64, written bool) []byte {
	b := fmt.Appendf(nil, completeLine, since, written)
	return fmt.Appendf(b, sumLine, record.Checksum(b, nil))
}

// checkComplete reads the file, and removes it if the journal may have lost whole queues.
func (r *recovery) checkComplete() error {
	s, c := r.s, &r.s.complete
	b, err := vfs.ReadFile(s.fs, s.dir(completeFile))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	var since uint64
	var written bool
	_, _ = fmt.Sscanf(string(b), completeLine, &since, &written) // the comparison finds whatever is wrong with the file
	if string(b) == string(completeText(since, written)) && len(r.damages) == 0 && !r.unknown && (r.newest > 0 || !written) {
		c.since.Store(since)
		c.written = written
		return nil
	}
	if err := errors.Join(s.fs.Remove(s.dir(completeFile)), s.fs.SyncDir(s.o.Dir)); err != nil {
		return fmt.Errorf("record that queues may be missing: %w", err)
	}
	return nil
}

// Begin tells the store the node's incarnation, before that is given any queue. Incarnations must grow.
func (s *Store) Begin(incarnation uint64) {
	c := &s.complete
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.since.CompareAndSwap(0, incarnation) {
		s.writeComplete(s.j.Started())
	}
}

// CompleteSince says whether the store still has every queue that reached its disk in that incarnation of the node or later, unless the
// queue was deleted or set aside.
func (s *Store) CompleteSince(incarnation uint64) bool {
	since := s.complete.since.Load()
	return since != 0 && since <= incarnation
}

// noteJournal adds to the file that the journal has been written, once that is so.
func (s *Store) noteJournal() {
	c := &s.complete
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.written && c.since.Load() != 0 && s.j.Started() {
		s.writeComplete(true)
	}
}

// writeComplete may fail: without the file, the next start takes every missing queue for lost.
func (s *Store) writeComplete(written bool) {
	if err := vfs.ReplaceFile(s.fs, s.dir(completeFile), completeText(s.complete.since.Load(), written)); err != nil {
		s.log.Debug("could not record that the store is complete", "error", err)
		return
	}
	s.complete.written = written
}
