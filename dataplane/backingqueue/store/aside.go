package store

import (
	"context"
	"errors"
	"fmt"
	"path"
	"strconv"
	"strings"
	"time"

	"warren/dataplane/backingqueue"
	"warren/dataplane/backingqueue/record"
	"warren/dataplane/vfs"
)

// asideFor is how long what was set aside is kept (design/storage.md).
const asideFor = 7 * 24 * time.Hour

// asidePath is a new name in the directory of what was set aside; it begins with the time, for sweepAside.
func (s *Store) asidePath(name string) string {
	return s.dir("aside", strconv.FormatInt(time.Now().UnixNano(), 10)+"-"+name)
}

// moveAside moves a file that cannot be used out of the way, and says so.
func (s *Store) moveAside(file string) error {
	to := s.asidePath(path.Base(path.Dir(file)) + "-" + path.Base(file))
	if err := errors.Join(s.fs.Rename(file, to), s.fs.SyncDir(path.Dir(file)), s.fs.SyncDir(s.dir("aside"))); err != nil {
		return fmt.Errorf("set %s aside: %w", file, err)
	}
	s.log.Error("unusable file set aside", "file", file, "aside", to)
	return nil
}

// sweepAside deletes what was set aside seven days before now, or earlier. A failure is logged only: nothing depends on it.
func (s *Store) sweepAside(now time.Time) {
	names, err := s.fs.ReadDir(s.dir("aside"))
	if err != nil {
		s.log.Warn("cannot list set-aside messages", "error", err)
		return
	}
	for _, name := range names {
		stamp, _, _ := strings.Cut(name, "-")
		ns, err := strconv.ParseInt(stamp, 10, 64)
		if err != nil || now.Sub(time.Unix(0, ns)) < asideFor || !s.beginAside(name) {
			continue
		}
		err = s.fs.RemoveAll(s.dir("aside", name))
		s.endAside(name)
		if err != nil {
			s.log.Warn("cannot delete set-aside messages", "file", s.dir("aside", name), "error", err)
			continue
		}
		s.log.Info("set-aside messages deleted after seven days", "file", s.dir("aside", name))
	}
}

// SetAside implements backingqueue.Store; what is known of the queue is its id.
func (s *Store) SetAside(id backingqueue.ID) (string, error) { return s.SetAsideAs(id, Label{}) }

// SetAsideAs is SetAside of a queue about which more is known: what it has is moved to the directory aside/, as segment files, a
// file STATE (one record of that type) and a NOTE (salvage.go), and the store forgets the queue. It waits for the disk. Errors:
// backingqueue.ErrOpen, ErrNotFound.
func (s *Store) SetAsideAs(id backingqueue.ID, l Label) (string, error) {
	return s.SetAsideContext(context.Background(), id, l)
}

// HasBacklog says whether a queue holds more than fits into one file, so that setting it aside may take long.
func (s *Store) HasBacklog(id backingqueue.ID) bool {
	q := s.lookup(id)
	return q != nil && (&handle{q: q}).Stats().Stored > s.o.JournalFileSize
}

// SetAsideContext is SetAsideAs that gives up when ctx ends. The queue keeps what is in no set by then.
func (s *Store) SetAsideContext(ctx context.Context, id backingqueue.ID, l Label) (string, error) {
	to, err := s.setAside(ctx, id, l)
	if err != nil {
		return "", fmt.Errorf("set queue %d aside: %w", id, err)
	}
	s.log.Warn("queue set aside", "queue", uint64(id), "aside", to)
	return to, nil
}

func (s *Store) setAside(ctx context.Context, id backingqueue.ID, l Label) (string, error) {
	s.mu.Lock()
	q := s.queues[id]
	var err error
	switch {
	case s.closed:
		err = backingqueue.ErrClosed
	case q == nil:
		err = backingqueue.ErrNotFound
	case q.h != nil || q.busy:
		err = backingqueue.ErrOpen
	default:
		q.busy = true
	}
	s.mu.Unlock()
	if err != nil {
		return "", err
	}
	s.complete.aside.Store(id, nil)
	var to string
	s.work.Lock()
	if s.packing.Load() {
		s.work.Unlock()
		to, err = s.copyOff(ctx, q, l)
	} else {
		defer s.work.Unlock()
		to, err = s.carryOff(q, l)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	q.busy = false
	if err != nil {
		return "", err
	}
	return to, s.forget(q)
}

// carryOff puts all of a queue into its directory and gives that another name. The name goes before the journal forgets
// the queue: whatever happens between, nothing is lost.
func (s *Store) carryOff(q *queue, l Label) (string, error) {
	if err := s.j.Flush(); err != nil {
		return "", err
	}
	if err := q.gather(); err != nil {
		return "", err
	}
	q.mu.Lock()
	st := q.stats()
	q.mu.Unlock()
	to, err := s.finishAside(q, s.queueDir(q.id), l, st.Messages, st.Bytes)
	if err != nil {
		return "", err
	}
	if err := errors.Join(q.segs.Close(), q.spill.Close()); err != nil { // they are synced, so nothing depends on it
		s.log.Warn("cannot close the files of set-aside messages", "file", to, "error", err)
	}
	return to, nil
}

// finishAside adds STATE and NOTE to a directory that has all messages of a queue, and gives it the name of a set.
func (s *Store) finishAside(q *queue, from string, l Label, messages int, bytes int64) (string, error) {
	if err := s.fs.MkdirAll(from); err != nil {
		return "", err
	}
	q.mu.Lock()
	head := record.AppendState(record.Head(nil, record.TypeState, q.id, q.number), q.state())
	q.mu.Unlock()
	b := record.AppendFrame(nil, uint32(len(head)), record.Checksum(head, nil))
	if err := vfs.ReplaceFile(s.fs, from+"/STATE", append(b, head...)); err != nil { // an attempt that failed may have left one
		return "", err
	}
	if err := s.writeNote(from, q.id, l, messages, bytes); err != nil {
		return "", err
	}
	to := s.asidePath("queue-" + strconv.FormatUint(uint64(q.id), 10))
	if err := s.renameAside(from, to); err != nil {
		return "", err
	}
	return to, nil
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

// gather copies the entries that are in the journal to the queue's segments, marks what was delivered, and says what of all that
// the segments hold is not the queue's any more: the journal, which said it, does not come along.
func (q *queue) gather() error {
	g := &moving{q: q}
	err := q.copyJournal(g)
	if err == nil {
		err = q.segs.Commit()
	}
	if err != nil {
		return errors.Join(err, q.segs.Undo())
	}
	g.relocate()
	return nil
}

// payload reads a record of the journal.
func (q *queue) payload(at slot) ([]byte, error) {
	rec := make([]byte, at.size)
	_, frames, err := q.st.j.ReadAt(at.file, rec, int64(at.off))
	if err != nil {
		return nil, err
	}
	payload, err := frames.Payload(rec, int64(at.off))
	if err != nil {
		return nil, fmt.Errorf("%s at %d: %w", q.st.j.Path(at.file), at.off, err)
	}
	return payload, nil
}

// copyJournal adds the entries that are in the journal to the segments. Nobody has the queue open, so they stay as they are meanwhile.
func (q *queue) copyJournal(g *moving) error {
	entries, removed, delivered := q.journaled()
	for _, it := range entries {
		payload, err := q.payload(it.from)
		if errors.Is(err, backingqueue.ErrDamaged) {
			q.st.log.Error("could not set an unreadable message aside", "queue", uint64(q.id), "position", it.seq, "error", err)
			continue
		} else if err != nil {
			return err
		}
		id, off, size, err := q.segs.Append(payload, nil, it.seq)
		if err != nil {
			return err
		}
		it.to = slot{file: id, off: off, size: size, body: it.from.body}
		g.add(it)
	}
	if err := g.control(record.TypeRemove, removed); err != nil {
		return err
	}
	return g.control(record.TypeDelivered, delivered)
}

// journaled lists the entries that are in the journal, the positions that the queue does not hold, and those that it has delivered.
func (q *queue) journaled() (entries []moved, removed, delivered []backingqueue.Range) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for seq, ok := q.idx.next(0); ok; seq, ok = q.idx.next(seq + 1) {
		it, _ := q.idx.get(seq)
		if it.delivered {
			delivered = backingqueue.JoinRanges(delivered, backingqueue.Range{First: seq, Last: seq})
		}
		if it.file != 0 && it.file&segmentBits == 0 {
			entries = append(entries, moved{seq: seq, from: it.slot})
		}
	}
	return entries, q.stillSo(record.TypeRemove, []backingqueue.Range{{Last: ^uint64(0)}}), delivered
}
