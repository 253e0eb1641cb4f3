package snapshot

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"warren/dataplane/base/files/spool"
	"warren/dataplane/base/files/vfs"
	"warren/dataplane/base/memory"
	"warren/dataplane/storage/backingqueue"
)

const (
	// maxSessions is how many backups and restores may hold memory on a node at a time.
	maxSessions = 16
	// maxTransfers is how many large blocks one session may have under way.
	maxTransfers = 32
	// sessionLife is how long a session is kept after the last request of the backup tool.
	sessionLife = time.Minute
)

var (
	errSessions  = fmt.Errorf("the node serves %d backups and restores already", maxSessions)
	errTransfers = fmt.Errorf("more than %d large messages are under way", maxTransfers)
	errNoPiece   = errors.New("the transfer of a large message was interrupted")
	errNoWatch   = errors.New("the copy stopped following the queue while the backup watched it")
)

// Sessions holds the state of the backups and restores that use a node, one session for each. A session has watches, which keep messages
// that a queue removes before the backup has read them, and large blocks that are being transferred in pieces. The zero value is ready for
// use by any goroutine.
type Sessions struct {
	// Pool is the memory budget for the removed messages that the node keeps for backups. One half is for queues that pass messages on to
	// others (Target.ForwardsMessages), and the other half for the rest. It is set before the first use.
	Pool *memory.Pool
	// Spool, if not nil, stores the messages for which the pool has no room. It is set with Pool.
	Spool *spool.Spool

	mu      vfs.DiskLock // also held while Spool is written
	open    map[uint64]*session
	kept    [2]int // bytes in use of each half of Pool
	spilled int64  // bytes in Spool
}

// session is the state of one backup or restore.
type session struct {
	expiry    *time.Timer
	watches   map[uint64]*watch // by queue
	transfers map[Transfer][]byte
}

// Transfer names a block that is too large for one request.
type Transfer struct{ Session, Queue, First uint64 }

// find returns a session and prolongs its life; nil if there is none. mu is held.
func (s *Sessions) find(id uint64) *session {
	one := s.open[id]
	if one != nil {
		one.expiry.Reset(sessionLife)
	}
	return one
}

// begin is find, but opens the session if need be.
func (s *Sessions) begin(id uint64) (*session, error) {
	if one := s.find(id); one != nil {
		return one, nil
	}
	if len(s.open) >= maxSessions {
		return nil, errSessions
	}
	if s.open == nil {
		s.open = map[uint64]*session{}
	}
	s.open[id] = &session{
		expiry: time.AfterFunc(sessionLife, func() { s.End(id) }), watches: map[uint64]*watch{}, transfers: map[Transfer][]byte{},
	}
	return s.open[id], nil
}

// End frees all that a session holds.
func (s *Sessions) End(id uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if one := s.open[id]; one != nil {
		one.expiry.Stop()
		for _, w := range one.watches {
			w.release()
		}
		delete(s.open, id)
	}
}

// Watch makes a copy's tap, the wrapper of its store, keep the messages that are removed from now on. It is called by the goroutine that
// owns the copy.
func (s *Sessions) Watch(id uint64, t *Tap, target Target) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	one, err := s.begin(id)
	if err != nil {
		return err
	}
	if old := one.watches[target.Queue]; old != nil {
		old.release()
	}
	w := &watch{sessions: s, tap: t, from: target.From, end: MaxPosition}
	if target.ForwardsMessages {
		w.half = 1
	}
	one.watches[target.Queue] = w
	t.watches = append(slices.DeleteFunc(t.watches, func(w *watch) bool { return w.ended }), w)
	return nil
}

// findWatch returns a session's watch of a queue, or nil. It is called with mu held.
func (s *Sessions) findWatch(id, queue uint64) *watch {
	if one := s.find(id); one != nil {
		return one.watches[queue]
	}
	return nil
}

// Mark ends the part of a queue that belongs to the backup, and returns the first position after it. It is called by the copy's owner.
func (s *Sessions) Mark(id, queue uint64, t *Tap) (next uint64, err error) {
	next = max(t.Stats().NextSeq, 1)
	s.mu.Lock()
	defer s.mu.Unlock()
	w := s.findWatch(id, queue)
	if w == nil || w.broken || w.tap != t {
		return 0, errNoWatch
	}
	w.end = min(w.end, next)
	return w.end, nil
}

// DeletedIdle reports whether a watched copy was deleted before any message had left it.
func (s *Sessions) DeletedIdle(id, queue uint64) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	w := s.findWatch(id, queue)
	return w != nil && w.deleted && !w.removed
}

// Getter finds messages in a copy's store, or among those that were kept for a session.
func (s *Sessions) Getter(id, queue uint64, store backingqueue.Cursor) Getter {
	s.mu.Lock()
	w := s.findWatch(id, queue)
	s.mu.Unlock()
	var spilled window
	return func(position uint64) (backingqueue.Entry, bool, error) {
		e, ok, err := store.Get(position)
		if ok || err != nil || w == nil {
			return e, ok, err
		}
		s.mu.Lock()
		defer s.mu.Unlock()
		m, ok := w.find(position, &spilled)
		return backingqueue.Entry{Seq: position, Message: m}, ok && !w.broken, nil
	}
}

// MarkSent says that a block is being sent to a backup, so its messages need not be kept any longer. If the block never arrives, the backup
// finds the messages gone, and takes another snapshot.
func (s *Sessions) MarkSent(id, queue uint64, b Block) {
	s.mu.Lock()
	defer s.mu.Unlock()
	w := s.findWatch(id, queue)
	if w == nil || len(b.Positions) == 0 {
		return
	}
	w.served = Union(w.served, Between(b.Positions.First(), b.Next))
	for _, r := range b.Positions {
		for at := r.First; at <= r.Last && len(w.kept) > 0; at++ {
			w.forget(at)
		}
	}
}

// hold keeps the data of a transfer in its session. It is called with mu held.
func (s *Sessions) hold(t Transfer, data []byte) error {
	one, err := s.begin(t.Session)
	if err != nil {
		return err
	}
	if _, again := one.transfers[t]; !again && len(one.transfers) >= maxTransfers {
		return errTransfers
	}
	one.transfers[t] = data
	return nil
}

// Offer keeps a large block for Piece.
func (s *Sessions) Offer(t Transfer, data []byte) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.hold(t, data)
}

// Piece returns a copy of the piece at an offset of a block that was offered. The block is dropped with its last piece.
func (s *Sessions) Piece(t Transfer, offset, size int) ([]byte, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	one := s.find(t.Session)
	if one == nil || offset < 0 || offset >= len(one.transfers[t]) {
		return nil, errNoPiece
	}
	rest := one.transfers[t][offset:]
	if len(rest) <= size {
		delete(one.transfers, t)
	}
	return slices.Clone(rest[:min(len(rest), size)]), nil // a copy, because the sender recycles it
}

// Assemble adds a piece, at the given offset, to a block of size bytes. It returns the whole block with the last piece, and nil before
// that.
func (s *Sessions) Assemble(t Transfer, offset, size int, piece []byte) (whole []byte, err error) {
	if size > MaxBlock || offset < 0 || offset > size-len(piece) {
		return nil, fmt.Errorf("a piece of %d bytes at %d does not fit a block of %d", len(piece), offset, size)
	}
	if len(piece) == size {
		return piece, nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	var data []byte
	if one := s.find(t.Session); one != nil && offset > 0 {
		data = one.transfers[t]
	}
	if offset == 0 {
		data = make([]byte, 0, size)
	} else if len(data) != offset || cap(data) != size {
		return nil, errNoPiece
	}
	data = append(data, piece...)
	if len(data) < size {
		return nil, s.hold(t, data)
	}
	delete(s.open[t.Session].transfers, t)
	return data, nil
}
