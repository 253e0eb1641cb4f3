package store

import (
	"errors"
	"fmt"
	"sync/atomic"

	"warren/dataplane/base/files/vfs"
	"warren/dataplane/storage/backingqueue"
	"warren/dataplane/storage/journal"
)

// This file accounts for disk space. The disk must never run full, because then no message could be removed either, and no node could
// start. So the store refuses messages while the free space is below the floor, which is left for removals, for the metadata, and for the
// janitor. To admit is to reserve space for a message, and to promise is to reserve space for a copy by the janitor (a move). The disk is
// measured only now and then, and space.left counts down in between.
//
// A mirror cannot refuse a message that its master has accepted, because the removals that would make room arrive behind that message. Such
// messages may use three quarters of the floor.

// space is the store's account of the disk, in bytes.
type space struct {
	total  atomic.Int64 // size of the disk, which may be enlarged while it is used
	floor  int64        // messages are refused while less is free
	left   atomic.Int64 // how much messages may take until the disk is measured again
	free   atomic.Int64 // Free space at the last measurement, less the pending writes, and as if the janitor's current move had not begun.
	moving atomic.Int64 // promised to the janitor, and possibly not written yet
	moved  atomic.Int64 // Written by the janitor for messages whose old files it has yet to delete.
	low    atomic.Int64 // Options.OnLow is called when less is free
	told   atomic.Bool  // the disk is known to be below the alarm's limit, so admit need not call OnLow again
	wanted atomic.Int64 // Size of the largest refused message; Usage resets it once that message fits.

	missing     atomic.Int64 // how much more must be free to end the disk alarm; 0 if there is no alarm
	restated    atomic.Int64 // Bytes that retiring all journal files would log again, as last computed for the janitor.
	asideCopies atomic.Int64 // Total size of the queues that are being copied into quarantine in one go.
	overdraft   atomic.Int64 // Bytes that count as free while a set is given back on a tight disk; see CanRelocate.
	quota       quota

	mu               vfs.DiskLock // one measurement at a time
	alarmState       diskAlarm    // the disk alarm, as Usage has last reported it
	reserved         bool         // the reserve file is known to have its full size
	startReserveFull bool         // so is the reserve file for the next start
	cannotReserve    bool         // the file system cannot reserve space, which has been logged
	releasing        bool         // the use of the reserve has been logged
	startedFull      bool         // The disk has had no room since the start, so the reserve for a start may be used too.
	workspace        int64        // size of the workspace file (workspace.go)
	lent             int64        // bytes that the janitor has borrowed; see promiseForFreeingCopy
	nearAlarm        atomic.Bool  // the disk is near its alarm, so the janitor frees space eagerly
}

// fileSize returns the default size of a journal file on a disk of total bytes. The files that are kept must leave most of a small disk to
// the messages.
func fileSize(total uint64) int64 { return min(max(int64(total/64), 1<<20), journal.DefaultFileSize) }

// openSpace measures the disk for the first time.
func (s *Store) openSpace() error {
	sp, err := s.fs.Space(s.o.Dir)
	if err != nil {
		return err
	}
	s.space.floor = reserveOf(sp.Total)
	if s.o.JournalFileSize == 0 {
		s.o.JournalFileSize = fileSize(sp.Total)
	}
	s.space.startedFull = true // until measure finds room
	return s.measure()
}

// measure asks the file system for its free space, and recomputes from it the room for messages, the alarm, and whether the disk is tight.
// It also resizes the files that hold space in advance. It refills the reserve and the workspace. It shrinks the cover if the cover has not
// been needed since the last call. Removed messages give way before the result counts, so they never make the disk tight.
func (s *Store) measure() error { return s.measureFor(0) }

// measureFor is measure before a write of so many bytes.
func (s *Store) measureFor(bytes int64) error {
	s.space.mu.Lock()
	defer s.space.mu.Unlock()
	// One round must do, because some file systems report freed space only seconds later. More rounds would empty the shelf in vain.
	if err := s.measureLocked(); err != nil || !s.makeRoomOnShelf(bytes) {
		return err
	}
	return s.measureLocked()
}

func (s *Store) measureLocked() error {
	d := &s.space
	if !s.spaceReservation.used.Swap(false) {
		s.shrinkCover(s.coverNeeded())
	}
	pending, moving, moved := s.unwritten(), d.moving.Load(), d.moved.Load()
	sp, err := s.fs.Space(s.o.Dir)
	if err != nil {
		return fmt.Errorf("measure free disk space: %w", err)
	}
	d.total.Store(max(d.total.Load(), int64(sp.Total))) // A shared pool seems to shrink when others fill it, so keep the largest size seen.
	usable := s.withinQuota(int64(sp.Free))
	hidden := int64(sp.Free) - usable               // reported as free, but beyond the quota
	free := usable + s.spaceReservation.size.Load() // the cover's space is for the pending writes, which are subtracted below
	pending = max(pending, s.unwritten())           // Meanwhile the journal may have allocated space that still counts as free.
	if d.lent == 0 {
		spare := free - max(0, pending) - moving - d.floor
		if !d.reserved { // the reserve comes first
			spare -= d.floor
		}
		free -= s.keepWorkspace(spare)
	}
	unspent := max(0, d.lent-moved) // a move spends the loan first
	free -= s.keepReserves(free - unspent)
	d.left.Store(free - d.floor - pending - max(moving, unspent))
	free += moved - d.lent // A move frees what it takes, so it must neither raise nor end an alarm.
	if free >= d.alarm()+spareFloors*d.floor {
		d.overdraft.Store(0)
	}
	d.free.Store(max(0, free+min(d.overdraft.Load(), s.maxOverdraft())-max(0, pending)))
	d.quota.hidden.Store(hidden)
	d.told.Store(d.free.Load() < d.alarm())
	s.updateBytesToEndAlarm()
	d.nearAlarm.Store(free < d.effectiveAlarmLimit()+s.tightMargin())
	return nil
}

// tightMargin is how many bytes above the alarm's limit the disk begins to count as tight.
func (s *Store) tightMargin() int64 { return int64(s.o.JournalFiles+1) * s.o.JournalFileSize }

// unwritten returns how many bytes the journal will take from the disk beyond what it has allocated. The result is negative if more is
// allocated than waits. A batch that is being written may count although the disk has it, so the result errs on the high side.
func (s *Store) unwritten() int64 {
	if s.j == nil {
		return 0
	}
	return s.j.Pending() - s.j.PreallocatedBytes()
}

// alarm returns the free space below which publishers are blocked. It is at least twice the floor, because blocking takes the node some
// time.
func (d *space) alarm() int64 { return max(d.low.Load(), 2*d.floor) }

// admit takes n bytes of disk space for a message, of which up to fromFloor may come from the floor. Before it refuses with ErrFull, it
// measures the disk again. A message that could never fit gets ErrTooLarge. Options.OnLow is called when space runs low.
func (s *Store) admit(n, fromFloor int64) error {
	d := &s.space
	if total := d.total.Load(); n > total-4*d.floor && total > 0 {
		return fmt.Errorf("message of %d bytes, the disk has %d: %w", n, total, backingqueue.ErrTooLarge)
	}
	left := d.left.Add(-n)
	// OnLow is called once when the space falls below the alarm's limit, and told remembers that.
	if left < d.alarm()-d.floor && !d.told.Load() && !d.told.Swap(true) && s.o.OnLow != nil {
		s.o.OnLow()
	}
	if left >= 0 {
		return nil
	}
	d.left.Add(n)
	if err := s.measureFor(n); err != nil {
		return err
	}
	left = d.left.Add(-n)
	if left >= 0 {
		return nil
	}
	d.wanted.Store(max(d.wanted.Load(), n))
	if s.o.OnLow != nil {
		s.o.OnLow()
	}
	if left >= -fromFloor {
		return nil
	}
	d.left.Add(n)
	return fmt.Errorf("message of %d bytes: %w", n, backingqueue.ErrFull)
}

// reserveForJanitor reserves n bytes that the janitor is about to write, so that no message is admitted to that space meanwhile. Up to fromFloor
// bytes of the floor may be used, and so may space that the janitor has borrowed (loan.go). The janitor lowers space.moving as it writes.
func (s *Store) reserveForJanitor(n, fromFloor int64) error {
	s.space.moving.Store(0) // the previous promise has ended
	if err := s.measure(); err != nil {
		return err
	}
	d := &s.space
	d.mu.Lock()
	defer d.mu.Unlock()
	loan := d.unspentLoan()
	// Space that the journal has preallocated is available for messages, but not for other files.
	if over := -d.left.Add(-n) + s.j.PreallocatedBytes() - fromFloor - loan; over > 0 {
		d.left.Add(n)
		return fmt.Errorf("move %d bytes of messages, there is room for %d: %w", n, max(n-over, 0), backingqueue.ErrFull)
	}
	d.left.Add(min(n, loan))
	d.moving.Store(n)
	return nil
}

// noteJanitorWrite records that the janitor has written bytes of its promised space, to a file that the store does not list yet.
func (s *Store) noteJanitorWrite(bytes int64) {
	d := &s.space
	d.moving.Store(max(0, d.moving.Load()-bytes))
	d.moved.Add(bytes)
	d.quota.unlisted.Add(bytes)
}

// endMove ends a promise. From now on, what the janitor has written counts as used, whether the old files are gone or not.
func (s *Store) endMove() {
	s.space.moving.Store(0)
	s.space.moved.Store(0)
}

// SetDiskFreeLimit sets the free space, in bytes, below which the node blocks publishers. The store calls Options.OnLow at that limit, and begins to
// free space eagerly some time before.
func (s *Store) SetDiskFreeLimit(bytes uint64) { s.space.low.Store(int64(min(bytes, 1<<60))) }

// noRoom says whether something failed because the disk is full. It may be tried again later.
func noRoom(err error) bool {
	return errors.Is(err, backingqueue.ErrFull) || vfs.IsDiskFull(err)
}

// Full returns the reason why accepted changes are waiting for disk space, or nil if none are.
func (s *Store) Full() error { return s.j.Full() }

// Size returns how many bytes of the journal and the packs are live, and how many are dead. It does not wait for the disk. known is false
// for a store without packs.
func (s *Store) Size() (live, dead int64, known bool) {
	for _, f := range s.j.Files() {
		live, dead = live+f.LiveBytes, dead+f.Size-f.LiveBytes
	}
	for _, p := range s.packs.Files() {
		live, dead = live+p.Live, dead+p.Size-p.Live
	}
	return live, dead, s.packing.Load()
}
