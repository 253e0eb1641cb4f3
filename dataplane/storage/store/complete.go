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

// A queue that is missing from the store was either lost or never written. The difference matters after a crash. If a queue was declared
// just before the crash and never reached the disk, no persistent message of it was confirmed, so an empty copy is complete. If its files
// were lost, an empty copy lacks confirmed messages.
//
// The file COMPLETE distinguishes the two cases: it names the incarnation (one life of the node, from a start or rejoin) since which no
// queue can have vanished. Recovery removes the file before it repairs a damaged journal.
const (
	completeFile = "COMPLETE"
	completeLine = "version 1, since incarnation %d, until %d, journal written %t\n"
)

// completeness is the content of COMPLETE, together with the queues that are missing because they were quarantined (set aside).
type completeness struct {
	since atomic.Uint64 // the incarnation since which no queue has vanished; 0 if unknown
	aside sync.Map      // the IDs of queues that were set aside

	mu      vfs.DiskLock
	last    uint64        // the newest incarnation that has maintained the file
	written bool          // The journal has had a file, so an empty journal directory means that files were lost.
	stored  atomic.Uint64 // the value of last that this process has made durable
}

// completeText returns the content of COMPLETE, with its checksum line.
func completeText(since, last uint64, written bool) []byte {
	b := fmt.Appendf(nil, completeLine, since, last, written)
	return fmt.Appendf(b, sumLine, record.Checksum(b, nil))
}

// parseComplete reads the content of COMPLETE. whole is false if the content is damaged, and the other results then mean nothing.
func parseComplete(b []byte) (since, last uint64, written, whole bool) {
	_, _ = fmt.Sscanf(string(b), completeLine, &since, &last, &written) // the comparison below detects any parse error
	return since, last, written, string(b) == string(completeText(since, last, written))
}

// LastRecordedIncarnation returns the newest incarnation that Begin has recorded for the store in dir, without opening the store. It
// returns 0 if COMPLETE is missing or damaged. A starting node uses the number to notice a store that was replaced by an older copy of
// itself.
func LastRecordedIncarnation(files vfs.FS, dir string) uint64 {
	b, _ := vfs.ReadFile(files, path.Join(dir, completeFile)) // an unreadable file fails to parse
	if _, last, _, whole := parseComplete(b); whole {
		return last
	}
	return 0
}

// RecordedIncarnation returns the newest incarnation that this process has durably recorded in COMPLETE, or 0. From now on, LastRecordedIncarnation returns either 0 or
// at least that value.
func (s *Store) RecordedIncarnation() uint64 { return s.complete.stored.Load() }

// checkComplete loads COMPLETE at a start. It removes the file if the file is damaged, or if the journal may have lost whole queues.
func (r *recovery) checkComplete() error {
	s, c := r.s, &r.s.complete
	b, err := vfs.ReadFile(s.fs, s.dir(completeFile))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	since, last, written, whole := parseComplete(b)
	// The file stays valid if the journal has no damage and no unknown losses, and either has a file or has never had one.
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

// WasSetAside reports whether messages of the queue were quarantined, in this run or in a set that still exists. If the queue is missing,
// that may be the reason.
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

// Begin records the node's incarnation, and must be called before that incarnation opens any queue. Incarnations must grow. before is the
// node's previous incarnation that was up in the cluster. If COMPLETE does not record that incarnation, it ran an older release, which may
// have repaired the journal without removing COMPLETE. The store then counts as complete only from now on.
func (s *Store) Begin(incarnation, before uint64) {
	c := &s.complete
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.since.Load() == 0 || c.last < before {
		c.since.Store(incarnation)
	}
	c.last = incarnation
	s.writeComplete(c.written || s.j.HasFileOnDisk())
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
	if !c.written && c.since.Load() != 0 && s.j.HasFileOnDisk() {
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

// PossiblyTruncatedFiles returns the names of the journal files that may have been cut short before the store was opened, without a trace in their
// digests. A node can compare with its peers, but a tool that reads one disk cannot know what is missing.
func (s *Store) PossiblyTruncatedFiles() (names []string) {
	for _, id := range s.j.PossiblyTruncatedFiles() {
		names = append(names, path.Base(s.j.Path(id)))
	}
	return names
}
