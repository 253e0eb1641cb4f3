package store

import (
	"errors"
	"fmt"
	"io/fs"
	"path"
	"strings"
	"sync"
	"sync/atomic"

	"warren/dataplane/base/files/vfs"
	"warren/dataplane/storage/backingqueue"
	"warren/dataplane/storage/record"
)

// A queue that the store does not hold was either lost or never written. The file COMPLETE tells the two apart: it names the incarnation
// of the node since which no queue can have vanished. Recovery removes it before it repairs a damaged journal.
const (
	completeFile = "COMPLETE"
	completeLine = "version 1, since incarnation %d, until %d, journal written %t\n"
)

// completeness is what COMPLETE says.
type completeness struct {
	since atomic.Uint64 // 0: not known
	aside sync.Map      // the IDs of queues that were set aside

	mu      vfs.DiskLock
	last    uint64        // the newest incarnation that has kept the file true
	written bool          // the journal has a file, so an empty one means that its files are gone
	stored  atomic.Uint64 // last, as this process has made it durable
}

// completeText returns the content of COMPLETE, with its checksum line.
func completeText(since, last uint64, written bool) []byte {
	b := fmt.Appendf(nil, completeLine, since, last, written)
	return fmt.Appendf(b, sumLine, record.Checksum(b, nil))
}

// parseComplete reads the content of COMPLETE. whole is false if the content is damaged, and the other results then mean nothing.
func parseComplete(b []byte) (since, last uint64, written, whole bool) {
	_, _ = fmt.Sscanf(string(b), completeLine, &since, &last, &written) // the comparison finds whatever is wrong with the file
	return since, last, written, string(b) == string(completeText(since, last, written))
}

// LastBegun is the newest incarnation that the store in dir was told to Begin, without opening it; 0 if its files do not say.
func LastBegun(files vfs.FS, dir string) uint64 {
	b, _ := vfs.ReadFile(files, path.Join(dir, completeFile)) // a file that cannot be read is not whole
	if _, last, _, whole := parseComplete(b); whole {
		return last
	}
	return 0
}

// Begun returns the newest incarnation that this process has durably recorded in COMPLETE, or 0. From now on, LastBegun returns either 0 or
// at least that value.
func (s *Store) Begun() uint64 { return s.complete.stored.Load() }

// checkComplete loads COMPLETE at a start. It removes the file if the file is damaged, or if the journal may have lost whole queues.
func (r *recovery) checkComplete() error {
	s, c := r.s, &r.s.complete
	b, err := vfs.ReadFile(s.fs, s.dir(completeFile))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	since, last, written, whole := parseComplete(b)
	if whole && len(r.damages) == 0 && !r.unknown && (r.newest > 0 || !written) {
		c.since.Store(since)
		c.last, c.written = last, written
		return nil
	}
	return s.removeComplete()
}

// listAside notes the queues that earlier runs have set aside, and removes what they left unfinished.
func (s *Store) listAside() error {
	names, err := s.fs.ReadDir(s.dir("aside"))
	if err != nil {
		return fmt.Errorf("list the queues that were set aside: %w", err)
	}
	for _, name := range names {
		if strings.HasPrefix(name, unfinishedAside) {
			if err := s.fs.RemoveAll(s.dir("aside", name)); err != nil {
				return fmt.Errorf("remove an unfinished copy of a queue: %w", err)
			}
		}
		if _, id, ok := parseAsideName(name); ok {
			s.complete.aside.Store(id, nil)
		}
	}
	return nil
}

// WasSetAside says whether messages of the queue were set aside, in this run or in a set that is still there: if it is missing, that may be why.
func (s *Store) WasSetAside(id backingqueue.ID) bool {
	_, was := s.complete.aside.Load(id)
	return was
}

// removeComplete durably removes COMPLETE, so that a queue which the store does not hold counts as possibly lost.
func (s *Store) removeComplete() error {
	err := s.fs.Remove(s.dir(completeFile))
	if errors.Is(err, fs.ErrNotExist) {
		err = nil
	}
	if err = errors.Join(err, s.fs.SyncDir(s.o.Dir)); err != nil {
		return fmt.Errorf("record that queues may be missing: %w", err)
	}
	return nil
}

// Begin tells the store the node's incarnation, before that incarnation opens any queue. before is the node's previous incarnation that was
// up. If the store was never told of that one, it ran an older version, which repairs a journal without removing COMPLETE, so the store
// counts as complete only from now on. Incarnations must grow.
func (s *Store) Begin(incarnation, before uint64) {
	c := &s.complete
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.since.Load() == 0 || c.last < before {
		c.since.Store(incarnation)
	}
	c.last = incarnation
	s.writeComplete(c.written || s.j.Started())
}

// CompleteSince says whether the store still has every queue that reached its disk in that incarnation of the node or later, unless the
// queue was deleted or set aside.
func (s *Store) CompleteSince(incarnation uint64) bool {
	since := s.complete.since.Load()
	return since != 0 && since <= incarnation
}

// noteJournal records in COMPLETE that the journal has a file, as soon as it has one. An empty journal at a later start then means that
// files were lost.
func (s *Store) noteJournal() {
	c := &s.complete
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.written && c.since.Load() != 0 && s.j.Started() {
		s.writeComplete(true)
	}
}

// writeComplete replaces COMPLETE with the current state. A failure is only logged: without the file, the next start takes every missing
// queue for lost. The caller holds complete.mu.
func (s *Store) writeComplete(written bool) {
	if err := vfs.ReplaceFile(s.fs, s.dir(completeFile), completeText(s.complete.since.Load(), s.complete.last, written)); err != nil {
		s.log.Debug("could not record that the store is complete", "error", err)
		return
	}
	s.complete.written = written
	s.complete.stored.Store(s.complete.last)
}

// Unvouched returns the names of the journal files that may have been cut short before the store was opened, without a trace in their
// digests. A node can compare with its peers, but a tool that reads one disk cannot know what is missing.
func (s *Store) Unvouched() (names []string) {
	for _, id := range s.j.Unvouched() {
		names = append(names, path.Base(s.j.Path(id)))
	}
	return names
}
