package store

import (
	"errors"
	"time"

	"warren/dataplane/storage/backingqueue"
)

// To free a file, the janitor must first copy the file's live messages. On a full disk that copy may be larger than the floor, and then no
// space could ever be freed. So the janitor borrows the space of two preallocated files, the workspace and the reserve. The space on loan
// is never used for new messages.

// loanDelay is how long the janitor waits for other space before it borrows the reserve, which is meant for a disk that another program has
// filled.
const loanDelay = 5 * time.Second

// unspentLoan returns how many borrowed bytes the janitor has not written yet. The caller holds space.mu.
func (d *space) unspentLoan() int64 { return max(0, d.lent-d.moved.Load()) }

// janitorsFloor returns how much of the floor the janitor may use for a copy that frees more space than it takes.
func (d *space) janitorsFloor() int64 { return d.floor / 16 * 15 }

// aboveFloor reports whether at least the floor is free, which shows that no other program has filled the disk.
func (d *space) aboveFloor() bool { return d.free.Load() >= d.floor }

// janitorHeadroom returns how many bytes beyond the room for messages the janitor may use for a copy that frees space: most of the floor, its
// unspent loan, and what it may borrow by now. The caller holds Store.work.
func (s *Store) janitorHeadroom() int64 {
	d := &s.space
	d.mu.Lock()
	defer d.mu.Unlock()
	janitorHeadroom := d.janitorsFloor() + d.unspentLoan()
	if s.mayBorrowReserve() {
		janitorHeadroom += d.workspace + sizeOf(s.fs, s.dir(reserveFile))
	}
	return janitorHeadroom
}

// roomForFreeingCopy returns the size of the largest copy that promiseForFreeingCopy would allow now. Other files cannot use the space that
// the journal has preallocated.
func (s *Store) roomForFreeingCopy() int64 {
	return s.space.left.Load() - s.j.PreallocatedBytes() + s.janitorHeadroom()
}

// mayBorrowReserve reports whether the janitor has been without room for loanDelay, after which it may borrow the reserve.
func (s *Store) mayBorrowReserve() bool {
	return !s.stuckAt.IsZero() && time.Since(s.stuckAt) >= loanDelay
}

// promiseForFreeingCopy reserves n bytes for a copy that frees more than it takes. It tries the ordinary room first, then the workspace and the
// floor, and after loanDelay also the reserve. The workspace comes before the floor, so that messages are not refused meanwhile.
func (s *Store) promiseForFreeingCopy(n int64) error {
	d := &s.space
	err := s.reserveForJanitor(n, 0)
	if !errors.Is(err, backingqueue.ErrFull) {
		return err
	}
	if d.aboveFloor() {
		s.borrowWorkspace()
	}
	err = s.reserveForJanitor(n, d.janitorsFloor())
	// The reserve is borrowed only after the wait, and only if the copy would then fit.
	if !errors.Is(err, backingqueue.ErrFull) || !s.mayBorrowReserve() || n > s.roomForFreeingCopy() {
		return err
	}
	s.borrowWorkspace()
	s.borrowReserve()
	return s.reserveForJanitor(n, d.janitorsFloor())
}

// borrowWorkspace deletes the workspace file, and counts its bytes as lent to the janitor.
func (s *Store) borrowWorkspace() {
	d := &s.space
	d.mu.Lock()
	defer d.mu.Unlock()
	d.lent += s.releaseWorkspace()
}

// borrowReserve deletes the reserve's file, and counts its bytes as lent to the janitor.
func (s *Store) borrowReserve() {
	d := &s.space
	d.mu.Lock()
	defer d.mu.Unlock()
	size := sizeOf(s.fs, s.dir(reserveFile))
	empty(s.fs, s.dir(reserveFile))
	if shrink(s.fs, s.dir(reserveFile), size) {
		d.reserved = false
		d.lent += size
	}
}

// endLoan ends the janitor's loan by allocating the workspace and the reserve again. If the disk has no room for them now, measure
// does it later.
func (s *Store) endLoan() {
	d := &s.space
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.lent > 0 {
		s.keepWorkspace(d.lent)
		d.lent = 0
		if !d.reserved && d.free.Load() > d.floor/2 {
			_, d.reserved = s.reserve(reserveFile, d.floor)
		}
	}
}
