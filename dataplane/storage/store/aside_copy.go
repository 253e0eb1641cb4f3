package store

import (
	"cmp"
	"context"
	"errors"
	"io"
	"iter"
	"strconv"

	"warren/dataplane/storage/backingqueue"
)

// unfinishedAside is the name prefix of a set that is still being written. The queue still has all those messages, so a start deletes such
// a directory.
const unfinishedAside = "unfinished-"

// unfinishedPath returns the directory in which a queue's segments are written before they belong to a set.
func (s *Store) unfinishedPath(id backingqueue.ID) string {
	return s.dir("aside", unfinishedAside+strconv.FormatUint(uint64(id), 10))
}

// setAsideByCopy quarantines a queue in a store with packs, where the queue shares its files with other queues. It copies the queue at once
// if the disk has room to spare, and moves it in steps otherwise. The janitor keeps running meanwhile.
func (s *Store) setAsideByCopy(ctx context.Context, m *asideMover) (to string, err error) {
	if err := cmp.Or(ctx.Err(), s.j.Flush()); err != nil {
		return "", err
	}
	h := &handle{q: m.q}
	defer h.read.reset(&s.ahead)
	if m.path == "" { // no earlier attempt has begun a move in steps
		copied, err := m.tryAtOnce(m.q.storedBytes(), func() (err error) {
			to, err = s.copyWhole(m.q, m.label, h.readable(ctx))
			return err
		})
		if copied || err != nil {
			return to, err
		}
	}
	return m.moveQueue(ctx, h.readable(ctx))
}

// smallCopy returns the size up to which messages are copied at once even during a disk alarm. Moving so few in steps would mean copying a
// whole pack. The size is a fraction of space.floor.
func (s *Store) smallCopy() int64 { return s.space.floor / 16 }

// tryAtOnce calls copyAll to copy size bytes in one go, if the copy is small and fits above the floor, or if all concurrent copies together
// take at most half of the space left until the disk alarm. copied is false if there is no room for the copy, which may also turn out
// during copyAll.
func (m *asideMover) tryAtOnce(size int64, copyAll func() error) (copied bool, err error) {
	d := &m.s.space
	if err := m.s.measure(); err != nil {
		return false, err
	}
	together := d.asideCopies.Add(size)
	defer d.asideCopies.Add(-size)
	spare := together <= (d.free.Load()-d.alarm())/2
	small := size <= min(m.s.smallCopy(), max(0, d.left.Load())) // left is the space that messages may still take
	if !spare && !small {
		return false, nil
	}
	err = copyAll()
	if noRoom(err) {
		m.refused = true // the disk had less room than it seemed to have
		return false, nil
	}
	return err == nil, err
}

// copyWhole copies all messages of a queue to a new set. The directory gets its final name only when it is complete.
func (s *Store) copyWhole(q *queue, l Label, entries iter.Seq2[backingqueue.Entry, error]) (to string, err error) {
	dir := s.unfinishedPath(q.id)
	if err := s.fs.RemoveAll(dir); err != nil {
		return "", err
	}
	messages, bytes, err := s.writeEntries(dir, q.id, entries)
	if err == nil {
		to, err = s.finishAside(q, dir, l, messages, bytes)
	}
	if err != nil {
		return "", errors.Join(err, s.fs.RemoveAll(dir))
	}
	return to, nil
}

// readable yields the messages of a queue that is not open. It skips damaged messages. It stops at an I/O error, where Get would drop the
// message, because the next attempt may be able to read it.
func (h *handle) readable(ctx context.Context) iter.Seq2[backingqueue.Entry, error] {
	return func(yield func(backingqueue.Entry, error) bool) {
		q := h.q
		for seq, ok := h.Next(0); ok; seq, ok = h.Next(seq + 1) {
			e, _, held, err := h.fetch(&h.readerState, seq, backingqueue.MaxMessage, func(_ uint64, _ slot, why error) error { return why })
			switch {
			case ctx.Err() != nil:
				yield(e, ctx.Err())
				return
			case errors.Is(err, backingqueue.ErrDamaged), errors.Is(err, io.EOF):
				q.st.log.Error("could not set an unreadable message aside", "queue", uint64(q.id), "position", seq, "error", err)
			case err != nil:
				yield(e, err)
				return
			case held && !yield(e, nil):
				return
			}
		}
	}
}
