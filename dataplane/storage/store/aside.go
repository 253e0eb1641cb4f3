package store

import (
	"context"
	"errors"
	"fmt"
	"path"
	"strconv"
	"strings"
	"time"

	"warren/dataplane/base/files/vfs"
	"warren/dataplane/storage/backingqueue"
	"warren/dataplane/storage/record"
	"warren/metadata/base/retry"
)

// This file quarantines a whole queue. A node does that instead of deleting messages that may still be wanted, as when its disk has a queue
// that the cluster does not know. To set aside is to quarantine: to move data to the directory aside/. A set is a directory there with
// messages of one queue, which an operator can publish again. The set's file NOTE has its Label, which says whose messages they are.

// asideRetention is how long quarantined data is kept at least (design/storage.md).
const asideRetention = 7 * 24 * time.Hour

// asidePath returns a new path in aside/. The name begins with the current time, from which ExpireQuarantineSets tells its age.
func (s *Store) asidePath(name string) string {
	return s.dir("aside", strconv.FormatInt(time.Now().UnixNano(), 10)+"-"+name)
}

// moveAside moves an unusable file to aside/, and logs an error.
func (s *Store) moveAside(file string) error {
	to := s.asidePath(path.Base(path.Dir(file)) + "-" + path.Base(file))
	if err := errors.Join(s.fs.Rename(file, to), s.fs.SyncDir(path.Dir(file)), s.fs.SyncDir(s.dir("aside"))); err != nil {
		return fmt.Errorf("set %s aside: %w", file, err)
	}
	s.log.Error("unusable file set aside", "file", file, "aside", to)
	return nil
}

// sweepAside deletes the old files in aside/ that belong to no known queue. Only the store's caller can tell whether a queue still
// needs a set, so the other sets are left to ExpireQuarantineSets.
func (s *Store) sweepAside() {
	// HasNote means that the set has its NOTE, the file with its label. A label without a name identifies no queue.
	s.ExpireQuarantineSets(func(set *QuarantineSet) bool { return set.HasNote && set.Label.Name == "" })
}

// ExpireQuarantineSets deletes data that was set aside at least seven days ago: the sets for which expires is true, and all files that are not
// sets. A failure is only logged, because nothing depends on the deletion.
func (s *Store) ExpireQuarantineSets(expires func(*QuarantineSet) bool) {
	names, err := s.fs.ReadDir(s.dir("aside"))
	if err != nil {
		s.log.Warn("cannot list set-aside messages", "error", err)
		return
	}
	// The earlier of two clocks counts, so that setting the machine's clock deletes nothing early.
	now := time.Unix(0, min(time.Now().UnixNano(), s.opened.Add(time.Since(s.opened)).UnixNano()))
	for _, name := range names {
		stamp, _, _ := strings.Cut(name, "-")
		ns, err := strconv.ParseInt(stamp, 10, 64)
		if err != nil || now.Sub(time.Unix(0, ns)) < asideRetention {
			continue
		}
		set, isSet, err := s.asideSet(name)
		kept := err != nil || (isSet && !expires(&set))
		if kept || !s.claimSet(name) {
			continue
		}
		err = s.fs.RemoveAll(s.dir("aside", name))
		s.releaseSet(name)
		if err != nil {
			s.log.Warn("cannot delete set-aside messages", "file", s.dir("aside", name), "error", err)
			continue
		}
		s.log.Info("set-aside messages deleted after seven days", "file", s.dir("aside", name))
	}
}

// SetAside implements backingqueue.Store. The set has no label, so only the queue's ID identifies it.
func (s *Store) SetAside(id backingqueue.ID) (string, error) { return s.SetAsideAs(id, Label{}) }

// SetAsideAs is SetAside with a label for the set. It moves the queue's messages to a directory in aside/, as segment files with a STATE
// (one record of that type) and a NOTE (salvage.go), and the store forgets the queue. It waits for the disk. The errors include
// backingqueue.ErrOpen and ErrNotFound.
func (s *Store) SetAsideAs(id backingqueue.ID, l Label) (string, error) {
	return s.SetAsideContext(context.Background(), id, l)
}

// HasBacklog reports whether setting a queue aside may take long. That is so if the queue holds more than fits into one file. On a tight
// disk it is also so if the queue is too large to be copied at once, because moving it in steps also copies the other queues' messages out
// of the packs that it shares with them.
func (s *Store) HasBacklog(id backingqueue.ID) bool {
	q := s.lookup(id)
	if q == nil {
		return false
	}
	size := q.storedBytes()
	largeForATightDisk := size > s.smallCopy() && s.space.nearAlarm.Load()
	return size > s.o.JournalFileSize || largeForATightDisk
}

func (q *queue) storedBytes() int64 {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.stored
}

// SetAsideContext is like SetAsideAs, but gives up when ctx ends. The queue keeps the messages that have not been moved to a set by then.
func (s *Store) SetAsideContext(ctx context.Context, id backingqueue.ID, l Label) (string, error) {
	return s.setAside(ctx, id, &asideMover{s: s, label: l})
}

// SetDeletedAside is SetAsideContext for a queue that nobody will open again. It waits for room on the disk. If the messages have to be
// moved in steps, their set is listed from the beginning, and deleting its directory also discards the messages that have not been moved
// yet.
func (s *Store) SetDeletedAside(ctx context.Context, id backingqueue.ID, l Label) (string, error) {
	return s.setAside(ctx, id, &asideMover{s: s, label: l, ofDeleted: true})
}

// setAside moves a whole queue into a set, and returns the set's path. For a deleted queue it keeps trying while the disk has no room,
// until ctx ends or the store closes.
func (s *Store) setAside(ctx context.Context, id backingqueue.ID, m *asideMover) (to string, err error) {
	if m.q, err = s.claimQueue(id); err != nil {
		return "", fmt.Errorf("set queue %d aside: %w", id, err)
	}
	defer s.unclaimQueue(m.q)
	defer m.end()
	s.complete.aside.Store(id, nil)
	to, err = s.trySetAside(ctx, m)
	if m.ofDeleted && noRoom(err) {
		s.log.Warn("quarantining the messages of a deleted queue waits for free disk space", "queue", uint64(id), "error", err)
	}
	for backoff := (retry.Backoff{First: time.Second, Max: loanDelay}); m.ofDeleted && noRoom(err); {
		if !retry.SleepOr(ctx, backoff.Next(), s.end) || s.stopping.Load() {
			break
		}
		to, err = s.trySetAside(ctx, m)
	}
	if err != nil {
		return "", fmt.Errorf("set queue %d aside: %w", id, err)
	}
	s.log.Warn("queue set aside", "queue", uint64(id), "aside", to)
	return to, nil
}

// claimQueue marks a closed queue as busy, so that nobody can open it until unclaimQueue is called.
func (s *Store) claimQueue(id backingqueue.ID) (*queue, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	q := s.queues[id]
	switch {
	case s.closed:
		return nil, backingqueue.ErrClosed
	case q == nil:
		return nil, backingqueue.ErrNotFound
	case q.h != nil || q.busy:
		return nil, backingqueue.ErrOpen
	}
	q.busy = true
	return q, nil
}

func (s *Store) unclaimQueue(q *queue) {
	s.mu.Lock()
	defer s.mu.Unlock()
	q.busy = false
}

// trySetAside makes one attempt to move a whole queue into a set. If it succeeds, the store forgets the queue.
func (s *Store) trySetAside(ctx context.Context, m *asideMover) (to string, err error) {
	s.work.Lock()
	if s.packing.Load() {
		s.work.Unlock()
		to, err = s.setAsideByCopy(ctx, m)
	} else {
		defer s.work.Unlock()
		to, err = s.setAsideByRename(m.q, m.label)
	}
	if err != nil {
		return "", err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return to, s.forget(m.q)
}

// finishAside adds STATE and NOTE to a directory that has all messages of a queue, and gives it the name of a set.
func (s *Store) finishAside(q *queue, from string, l Label, messages int, bytes int64) (string, error) {
	if err := s.fs.MkdirAll(from); err != nil {
		return "", err
	}
	if err := s.writeState(from, q); err != nil {
		return "", err
	}
	if err := writeNote(s.fs, from, q.id, l, messages, bytes); err != nil {
		return "", err
	}
	to := s.newSetPath(q.id)
	if err := s.renameAside(from, to); err != nil {
		return "", err
	}
	return to, nil
}

// newSetPath is the directory for a new set of a queue's messages.
func (s *Store) newSetPath(id backingqueue.ID) string {
	return s.asidePath("queue-" + strconv.FormatUint(uint64(id), 10))
}

// writeState writes the file STATE of a set, or replaces the one that a failed attempt has left.
func (s *Store) writeState(dir string, q *queue) error {
	q.mu.Lock()
	head := record.AppendState(record.Head(nil, record.TypeState, q.id, q.number), q.state())
	q.mu.Unlock()
	frame := record.AppendFrame(nil, uint32(len(head)), record.Checksum(head, nil))
	return vfs.ReplaceFile(s.fs, dir+"/STATE", append(frame, head...))
}

// renameAside moves a queue's directory durably. After a failure it is in its old place, where the queue still looks for its files.
func (s *Store) renameAside(from, to string) error {
	if err := s.fs.SyncDir(from); err != nil {
		return err
	}
	if err := s.fs.Rename(from, to); err != nil {
		return err
	}
	if err := errors.Join(s.fs.SyncDir(s.dir("aside")), s.fs.SyncDir(path.Dir(from))); err != nil {
		return errors.Join(err, s.fs.Rename(to, from), s.fs.SyncDir(path.Dir(from)))
	}
	return nil
}
