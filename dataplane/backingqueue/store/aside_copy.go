package store

import (
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"math"
	"strconv"

	"warren/dataplane/backingqueue"
)

// unfinishedAside begins the name of a set that is being copied. Its queue still has all of it, so a start removes it.
const unfinishedAside = "unfinished-"

// copyOff copies a queue out of the files that it shares with others. The janitor goes on meanwhile.
func (s *Store) copyOff(ctx context.Context, q *queue, l Label) (string, error) {
	if s.HasBacklog(q.id) {
		s.copyingOff.Lock()
		defer s.copyingOff.Unlock()
	}
	if err := s.j.Flush(); err != nil {
		return "", err
	}
	h := &handle{q: q}
	defer h.read.reset(&s.ahead)
	if err := s.shrinkToFit(ctx, h, l); err != nil {
		return "", err
	}
	dir := s.dir("aside", unfinishedAside+strconv.FormatUint(uint64(q.id), 10))
	if err := s.fs.RemoveAll(dir); err != nil {
		return "", err
	}
	messages, bytes, err := s.writeEntries(dir, q.id, h.readable(ctx))
	var to string
	if err == nil {
		to, err = s.finishAside(q, dir, l, messages, bytes)
	}
	if err != nil {
		return "", errors.Join(err, s.fs.RemoveAll(dir))
	}
	return to, nil
}

// shrinkToFit moves the beginning of a queue to sets of its own, until the disk has room for a copy of the rest.
func (s *Store) shrinkToFit(ctx context.Context, h *handle, l Label) error {
	for {
		if err := s.measure(); err != nil {
			return err
		}
		size, room := h.Stats().Stored, max(0, s.space.left.Load())
		// If possible, publishers are not blocked.
		part := min(room, max((s.space.free.Load()-s.space.alarm())/2, 2*s.o.JournalFileSize))
		if size <= part {
			return nil
		}
		if part < s.o.JournalFileSize { // less would free no file
			return fmt.Errorf("its copy takes %d bytes, and there is room for %d: %w", size, room, backingqueue.ErrFull)
		}
		if err := s.moveFirstAside(ctx, h, l, part); err != nil {
			return err
		}
		if err := s.tend(); err != nil && !noRoom(err) {
			s.j.Fail(err)
			return err
		}
	}
}

// moveFirstAside moves about so many bytes. The queue counts them as lost, so that it does not pass for whole after a crash.
func (s *Store) moveFirstAside(ctx context.Context, h *handle, l Label, bytes int64) error {
	q, last := h.q, uint64(math.MaxUint64)
	_, err := s.SetPartAside(q.id, l, func(yield func(backingqueue.Entry, error) bool) {
		for e, err := range h.readable(ctx) {
			bytes -= cost(&e)
			if !yield(e, err) || bytes <= 0 {
				last = e.Seq
				return
			}
		}
	})
	if err != nil {
		return err
	}
	held, _ := h.Positions()
	q.mu.Lock()
	defer q.mu.Unlock()
	q.release(0, last)
	q.lose(held)
	return q.putState()
}

// readable yields the messages of a queue that nobody has open. It leaves out damaged ones, but ends at an error of the disk: the
// next attempt may be able to read what Get would give up.
func (h *handle) readable(ctx context.Context) iter.Seq2[backingqueue.Entry, error] {
	return func(yield func(backingqueue.Entry, error) bool) {
		q := h.q
		for seq, ok := h.Next(0); ok; seq, ok = h.Next(seq + 1) {
			e, _, held, err := h.fetch(&h.reading, seq, backingqueue.MaxMessage, func(_ uint64, _ slot, why error) error { return why })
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
