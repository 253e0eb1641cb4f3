package store

import (
	"errors"
	"time"

	"warren/dataplane/backingqueue"
)

// What has to be copied before a file can go may be larger than the floor. Nothing would come back then, so
// the janitor borrows the reserve and the workspace. Messages get none of that.

// loanDelay is how long the janitor waits for other room first: the reserve is meant for a disk that somebody else fills.
const loanDelay = 5 * time.Second

// leeway is how much more than messages the janitor may take for a move that frees more than it takes; work is held.
func (s *Store) leeway() (now, withLoan int64) {
	d := &s.space
	d.mu.Lock()
	defer d.mu.Unlock()
	now = d.floor/16*15 + d.lent
	if s.stuckAt.IsZero() || time.Since(s.stuckAt) < loanDelay {
		return now, now
	}
	return now, now + d.workspace + sizeOf(s.fs, s.dir(reserveFile))
}

// promiseGain is promise for such a move.
func (s *Store) promiseGain(n int64) error {
	d := &s.space
	now, withLoan := s.leeway()
	err := s.promise(n, now)
	if !errors.Is(err, backingqueue.ErrFull) || now == withLoan || n > d.left.Load()-s.j.Ahead()+withLoan {
		return err
	}
	d.mu.Lock()
	size := sizeOf(s.fs, s.dir(reserveFile))
	if shrink(s.fs, s.dir(reserveFile), size) {
		d.reserved = false
		d.lent += size
	}
	d.lent += s.releaseWorkspace()
	d.mu.Unlock()
	now, _ = s.leeway()
	return s.promise(n, now)
}

// returnReserve ends a loan. If there is no room for the file now, measure makes it later.
func (s *Store) returnReserve() {
	d := &s.space
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.lent > 0 {
		s.keepWorkspace(d.lent)
		d.lent = 0
		if d.free.Load() > d.floor/2 {
			_, d.reserved = s.reserve(reserveFile, d.floor)
		}
	}
}
