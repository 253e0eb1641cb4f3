package raftstore

import (
	"context"
	"errors"
	"io"
	"net"
	"os"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"warren/metadata/base/rwlock"
)

// A disk may hang instead of failing: a write does not return, for seconds or for ever. Raft's main loop then blocks, but a leader's
// heartbeats go on, so its followers would wait for as long as the disk hangs. Therefore a node sends no Raft requests while its disk hangs
// and the other nodes' disks work, so that they elect another leader.

// stallTimeout is how long a write may take before the node gives up leading.
const stallTimeout = 2 * time.Second

// errStalled is the error of Raft's requests while this node must not lead.
var errStalled = errors.New("this node's disk or state machine does not respond")

// writes tracks the disk writes that are under way, so that a disk that hangs is noticed.
type writes struct {
	hang rwlock.Mutex // a test locks it to simulate a hanging disk

	mu    sync.Mutex
	next  int
	since map[int]time.Time
}

// run calls write, and counts it as under way until it returns.
func (w *writes) run(write func() error) error {
	w.mu.Lock()
	w.next++
	id := w.next
	if w.since == nil {
		w.since = map[int]time.Time{}
	}
	w.since[id] = time.Now()
	w.mu.Unlock()
	defer func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		delete(w.since, id)
	}()
	w.hang.RLock()
	defer w.hang.RUnlock()
	return write()
}

// longest is how long the oldest write has been under way, 0 if there is none.
func (w *writes) longest() (d time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, t := range w.since {
		d = max(d, time.Since(t))
	}
	return d
}

// Stalled returns how long the oldest unfinished disk write has been waiting, or 0 if there is none. It includes the writes that
// Config.Stalled reports.
func (s *Store) Stalled() time.Duration {
	d := s.disk.writes.longest()
	if s.cfg.Stalled != nil {
		d = max(d, s.cfg.Stalled())
	}
	return d
}

// diskHangs reports whether this node's disk has stalled for longer than stallTimeout while the other nodes could have gone on.
func (s *Store) diskHangs() bool {
	return s.Stalled() > stallTimeout && (s.cfg.StalledAlone == nil || s.cfg.StalledAlone() > stallTimeout)
}

// mustNotLead reports whether this node's disk or its state machine hangs. Such a node does not count as leader, and sends none of Raft's
// requests.
func (s *Store) mustNotLead() bool { return s.Hangs() || s.diskHangs() }

// silenceableConn is a connection to another node that carries nothing while silent reports true.
type silenceableConn struct {
	net.Conn
	silent func() bool
}

// Write implements net.Conn.
func (c silenceableConn) Write(b []byte) (int, error) {
	if c.silent() {
		return 0, errStalled
	}
	n, err := c.Conn.Write(b)
	return n, asBroken(err)
}

// Read implements net.Conn.
func (c silenceableConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	return n, asBroken(err)
}

// brokenError says that a connection which was established has failed, and not by a timeout. The type lets reach.go tell such a failure
// from other errors.
type brokenError struct{ error }

func (e brokenError) Unwrap() error { return e.error }

// asBroken wraps an error of an established connection in brokenError. It leaves nil, io.EOF and timeouts as they are.
func asBroken(err error) error {
	if err == nil || err == io.EOF || errors.Is(err, os.ErrDeadlineExceeded) { // Raft compares with io.EOF
		return err
	}
	return brokenError{err}
}

// openFutures counts the calls of awaitFuture that Raft has not answered, so that Close can wait for them.
type openFutures struct {
	mu     sync.Mutex
	closed bool
	open   sync.WaitGroup
}

// begin counts a new call of awaitFuture, and returns false if the Store is closing.
func (q *openFutures) begin() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	if !q.closed {
		q.open.Add(1)
	}
	return !q.closed
}

// close refuses further calls of awaitFuture, and waits up to stallTimeout for the open ones. It runs before Raft's shutdown, after which
// some futures are never answered.
func (q *openFutures) close() {
	q.mu.Lock()
	q.closed = true
	q.mu.Unlock()
	answered := make(chan struct{})
	go func() {
		q.open.Wait()
		close(answered)
	}()
	select {
	case <-answered:
	case <-time.After(stallTimeout):
	}
}

// awaitFuture calls ask on a goroutine of its own, and waits for the future's answer or the end of ctx, because Raft's futures have no timeout. What was
// asked for may still happen after ctx has ended.
func (s *Store) awaitFuture(ctx context.Context, ask func() raft.Future) error {
	if !s.openFutures.begin() {
		return ErrClosed
	}
	done := make(chan error, 1)
	go func() {
		defer s.openFutures.open.Done()
		done <- ask().Error()
	}()
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}
