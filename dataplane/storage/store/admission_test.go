package store

import (
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"warren/dataplane/base/files/vfs"
	"warren/dataplane/base/files/vfs/memfs"
	"warren/dataplane/storage/backingqueue"
	"warren/metadata/base/must"
)

// Only a persistent message of a durable queue goes to the journal, so a full disk refuses no other.
func TestFullDiskRefusesOnlyWhatItWouldStore(t *testing.T) {
	withIdleStore(t, smallTotal, func(r *idleStore) {
		transient, _, err := r.s.Open(2, backingqueue.Options{})
		must.Succeed(r.t, err)
		r.leaveFree(0)
		for i, c := range []struct {
			name       string
			q          backingqueue.Queue
			persistent bool
			want       error
		}{
			{"a persistent message of a durable queue", r.q, true, backingqueue.ErrFull},
			{"a transient message of a durable queue", r.q, false, nil},
			{"a persistent message of a transient queue", transient, true, nil},
		} {
			e := testEntry(uint64(2*i+3), mib)
			e.Message.Persistent = c.persistent
			admitErr := c.q.Admit(e)
			_, appendErr := c.q.Append(e)
			e.Seq--
			_, insertErr := c.q.Insert(e)
			if !errors.Is(admitErr, c.want) || !errors.Is(appendErr, c.want) || !errors.Is(insertErr, c.want) {
				r.t.Errorf("%s: Admit, Append and Insert return %v, %v and %v; want %v", c.name, admitErr, appendErr, insertErr, c.want)
			}
		}
	})
}

func TestAdmittedMessageIsStoredWhateverHappensToTheDisk(t *testing.T) {
	withIdleStore(t, smallTotal, func(r *idleStore) {
		e := testEntry(2, 100)
		must.Succeed(r.t, r.q.Admit(e))
		r.leaveFree(0)
		r.fill(r.q, 2, 1, 100)
		wantEqual(r, "bytes that stay admitted", r.q.(*handle).admitted, 0)
	})
}

func TestAdmissionAtItsLimits(t *testing.T) {
	withIdleStore(t, smallTotal, func(r *idleStore) {
		for _, c := range []struct {
			name               string
			room, n, fromFloor int64
			err                error
			lows               int
		}{
			{"down to the alarm", smallFloor + 100, 100, 0, nil, 0},
			{"below the alarm", smallFloor + 100, 101, 0, nil, 1},
			{"all room, during the alarm", 100, 100, 0, nil, 0},
			{"more", 100, 101, 0, backingqueue.ErrFull, 1},
			{"all that a mirror may take", 100, 150, 50, nil, 1},
			{"more than that", 100, 151, 50, backingqueue.ErrFull, 1},
			{"the largest message", 100, smallTotal - 4*smallFloor, 0, backingqueue.ErrFull, 1},
			{"a larger one", 100, smallTotal - 4*smallFloor + 1, 0, backingqueue.ErrTooLarge, 0},
		} {
			r.leaveRoom(c.room)
			r.d.told.Store(c.room < smallFloor)
			r.lows = 0
			err := r.s.admit(c.n, c.fromFloor)
			if !errors.Is(err, c.err) || r.lows != c.lows {
				r.t.Errorf("%s: admit returns %v after %d calls of OnLow, want %v after %d", c.name, err, r.lows, c.err, c.lows)
			}
		}
	})
}

func TestDiskIsMeasuredOnlyBeforeARefusal(t *testing.T) {
	withIdleStore(t, smallTotal, func(r *idleStore) {
		r.leaveRoom(100)
		r.d.left.Store(40)
		must.Succeed(r.t, r.s.admit(40, 0))
		wantEqual(r, "room before a measurement", r.d.left.Load(), 0)
		must.Succeed(r.t, r.s.admit(100, 0))
		wantEqual(r, "largest refused message", r.d.wanted.Load(), 0)
	})
}

func TestMeasurementCountsWhatIsUnderWay(t *testing.T) {
	withIdleStore(t, smallTotal, func(r *idleStore) {
		const free = 20 * mib
		ahead := r.s.j.PreallocatedBytes()
		r.leave(free)
		for _, c := range []struct {
			name                string
			moving, moved, lent int64
			left, free          int64 // beyond the figures of an idle store
		}{
			{"nothing", 0, 0, 0, 0, 0},
			{"a promise to the janitor", 300, 0, 0, -300, 0},
			{"a copy whose old files still exist", 0, 200, 0, 0, 200},
			{"a loan that is partly spent", 100, 200, 700, -500, -500},
		} {
			r.d.moving.Store(c.moving)
			r.d.moved.Store(c.moved)
			r.d.lent = c.lent
			must.Succeed(r.t, r.s.measure())
			wantEqual(r, c.name+": room for messages", r.d.left.Load(), free-smallFloor+ahead+c.left)
			wantEqual(r, c.name+": free space", r.d.free.Load(), free+c.free)
		}
	})
}

func TestDiskIsTightOneFileMoreThanTheJournalAboveItsAlarm(t *testing.T) {
	withIdleStore(t, smallTotal, func(r *idleStore) {
		for _, c := range []struct {
			free, wanted   int64
			tight, alarmed bool
		}{
			{2*smallFloor + 5*mib, 0, false, false},
			{2*smallFloor + 5*mib - 1, 0, true, false},
			{2*smallFloor + 5*mib, smallFloor + 1, true, false},
			{2 * smallFloor, 0, true, false},
			{2*smallFloor - 1, 0, true, true},
		} {
			r.d.wanted.Store(c.wanted)
			r.leaveFree(c.free)
			wantEqual(r, "tight and alarmed", [2]bool{r.d.nearAlarm.Load(), r.d.told.Load()}, [2]bool{c.tight, c.alarmed})
		}
	})
}

func TestAlarmNeedsItsMarginOnlyOnceTheLimitIsReached(t *testing.T) {
	withIdleStore(t, smallTotal, func(r *idleStore) {
		const limit, margin = 2 * smallFloor, smallFloor / 2
		for _, c := range []struct{ free, toEnd, missing int64 }{
			{limit, 0, 0}, {limit - 100, limit, 100}, {limit, limit + margin, margin}, {limit + margin, 0, 0},
		} {
			r.leaveFree(c.free)
			_, toEnd := r.s.updateAlarm()
			wantEqual(r, "free space that ends the alarm, and what is missing", [2]int64{toEnd, r.d.missing.Load()}, [2]int64{c.toEnd, c.missing})
		}
	})
}

func TestBackgroundWorkLeavesRoomAboveTheAlarm(t *testing.T) {
	withIdleStore(t, smallTotal, func(r *idleStore) {
		const needed = (2+spareFloors)*smallFloor + 100
		r.leaveFree(needed)
		wantEqual(r, "100 bytes can be spared", r.s.CanSpare(100), true)
		wantEqual(r, "101 bytes can be spared", r.s.CanSpare(101), false)
		r.leave(needed + 1)
		wantEqual(r, "101 bytes can be spared on a disk that has grown", r.s.CanSpare(101), true)
	})
}

func TestUsageAsksForTheRoomOfARefusedMessage(t *testing.T) {
	withIdleStore(t, smallTotal, func(r *idleStore) {
		const wanted = 3 * smallFloor
		r.s.packing.Store(true)
		r.listPack(mib, 100)
		usage := func(free int64) Usage {
			r.leave(free)
			woken(r.s.wakeJanitor)
			u, err := r.s.Usage()
			must.Succeed(r.t, err)
			return u
		}
		u := usage(20 * mib)
		wantEqual(r, "least free space and reclaimable bytes", [2]uint64{u.MinFree, u.Reclaimable}, [2]uint64{2 * smallFloor, 0})
		wantEqual(r, "the janitor is woken with much room", woken(r.s.wakeJanitor), false)
		r.d.wanted.Store(wanted)
		u = usage(smallFloor + wanted - 1)
		wantEqual(r, "least free space", u.MinFree, smallFloor+wanted)
		wantEqual(r, "bytes are reclaimable", u.Reclaimable > 0, true)
		wantEqual(r, "the janitor is woken", woken(r.s.wakeJanitor), true)
		usage(smallFloor + wanted)
		wantEqual(r, "largest refused message once it fits", r.d.wanted.Load(), 0)
	})
}

func TestSizeSeparatesLiveFromDeadBytes(t *testing.T) {
	withIdleStore(t, smallTotal, func(r *idleStore) {
		r.listPack(1000, 300)
		f := r.s.j.Files()[0]
		live, dead, _ := r.s.Size()
		wantEqual(r, "live and all bytes", [2]int64{live, live + dead}, [2]int64{f.LiveBytes + 300, f.Size + 1000})
	})
}

func TestJanitorMayUseItsLoanButNotTheJournalsAllocation(t *testing.T) {
	withIdleStore(t, smallTotal, func(r *idleStore) {
		r.leaveFree(smallFloor + 1000)
		r.d.lent = 300
		must.Succeed(r.t, r.s.reserveForJanitor(1050, 50))
		err := r.s.reserveForJanitor(1060, 50)
		if !errors.Is(err, backingqueue.ErrFull) || !strings.Contains(err.Error(), "there is room for 1050") {
			r.t.Errorf("a larger promise gives %v", err)
		}
	})
}

func TestJanitorBorrowsTheReserveAfterAWaitAndOnlyIfThatHelps(t *testing.T) {
	withIdleStore(t, smallTotal, func(r *idleStore) {
		r.leaveFree(smallFloor)
		wantEqual(r, "the floor is free", r.d.aboveFloor(), true)
		most := r.d.janitorsFloor() + smallFloor
		refused := func(when string, n int64) {
			err := r.s.promisePack(n, true)
			if !errors.Is(err, backingqueue.ErrFull) || r.sizeOf(reserveFile) != smallFloor {
				r.t.Errorf("%s: the promise gives %v, and the reserve has %d bytes", when, err, r.sizeOf(reserveFile))
			}
		}
		refused("at first", most)
		time.Sleep(loanDelay - 1)
		refused("just before the end of the wait", r.d.janitorsFloor()+1)
		time.Sleep(time.Nanosecond)
		refused("for a copy that cannot fit", most+1)
		must.Succeed(r.t, r.s.promisePack(most, true))
		wantEqual(r, "lent bytes", r.d.lent, smallFloor)
		r.s.noteJanitorWrite(100)
		wantEqual(r, "headroom", r.s.janitorHeadroom(), most-100)
		r.s.endLoan()
		wantEqual(r, "the reserve after the loan", r.sizeOf(reserveFile), smallFloor)
	})
}

func TestReserveIsNotTakenBackFromANearlyFullDisk(t *testing.T) {
	withIdleStore(t, smallTotal, func(r *idleStore) {
		r.s.borrowReserve()
		r.d.free.Store(smallFloor / 2)
		r.s.endLoan()
		wantEqual(r, "the reserve after the loan", r.sizeOf(reserveFile), 0)
		r.d.free.Store(smallFloor)
		r.s.endLoan()
		wantEqual(r, "the reserve without a loan", r.sizeOf(reserveFile), 0)
	})
}

func TestReservesAreRefilledAsRoomReturns(t *testing.T) {
	withIdleStore(t, smallTotal, func(r *idleStore) {
		for _, c := range []struct{ free, lent, reserve, start int64 }{
			{2*smallFloor - 1, 0, 0, 0},
			{2 * smallFloor, 0, smallFloor, 0},
			{2 * smallFloor, 1, 0, 0},
			{5 * smallFloor, 0, smallFloor, 0},
			{5*smallFloor + 1, 0, smallFloor, smallFloor / 2},
		} {
			shrink(r.fs, r.s.dir(reserveFile), smallFloor)
			shrink(r.fs, r.s.dir(startFile), smallFloor)
			r.s.keepReserves(smallFloor - 1) // notes that the files may have shrunk
			r.d.lent = c.lent
			wantEqual(r, "bytes taken", r.s.keepReserves(c.free), c.reserve+c.start)
			wantEqual(r, "sizes", [2]int64{r.sizeOf(reserveFile), r.sizeOf(startFile)}, [2]int64{c.reserve, c.start})
		}
		r.s.keepReserves(smallFloor)
		wantEqual(r, "the reserve counts as full while the floor is free", r.d.reserved, true)
	})
}

func TestRunningStoreReleasesItsReserveButNotThatOfTheStart(t *testing.T) {
	withIdleStore(t, smallTotal, func(r *idleStore) {
		wantEqual(r, "a step is released", r.s.releaseReserve(), true)
		wantEqual(r, "the reserve", r.sizeOf(reserveFile), smallFloor-smallFloor/reserveSteps)
		wantEqual(r, "the rest is released", r.s.releaseReserveFor(smallFloor), true)
		wantEqual(r, "more is released", r.s.releaseReserve(), false)
		wantEqual(r, "warnings", r.logged("releasing the reserved space"), 1)
		wantEqual(r, "the reserve of the start", r.sizeOf(startFile), smallFloor/2)
	})
}

func TestStartOnAFullDiskTakesOnlyWhatItNeeds(t *testing.T) {
	withIdleStore(t, smallTotal, func(r *idleStore) {
		r.leave(smallFloor / 4)
		must.Succeed(r.t, ReleaseReserve(r.fs, "data"))
		wantEqual(r, "the reserve", r.sizeOf(reserveFile), smallFloor)
		r.leave(0)
		f, err := UsingReserve(r.fs, "data").Create("data/small")
		must.Succeed(r.t, err)
		_, err = f.WriteAt([]byte("content"), 0)
		must.Succeed(r.t, errors.Join(err, f.Close()))
		wantEqual(r, "the reserves", [2]int64{r.sizeOf(reserveFile), r.sizeOf(startFile)}, [2]int64{smallFloor, smallFloor/2 - smallFloor/reserveSteps})
	})
}

func TestWorkspaceHoldsTheLargestFileInWholeFloors(t *testing.T) {
	withIdleStore(t, largeTotal, func(r *idleStore) {
		const floor = reserveMost
		r.s.o.JournalFileSize = 4 * floor
		for _, c := range []struct{ pack, needed int64 }{{floor, 0}, {floor + 1, 2 * floor}, {2 * floor, 2 * floor}, {9 * floor, 4 * floor}} {
			r.listPack(c.pack, 1)
			wantEqual(r, "size that is needed", r.s.workspaceNeeded(), c.needed)
		}
		r.leaveFree(3*floor - 1)
		wantEqual(r, "size with little room", r.sizeOf(workspaceFile), floor)
		r.leave(2 * floor)
		wantEqual(r, "growth under a quota", r.s.keepWorkspace(9*floor), 2*floor)
		wantEqual(r, "growth on a full disk", r.s.keepWorkspace(9*floor), 0)
		r.s.stuckAt = time.Now().Add(-loanDelay)
		wantEqual(r, "the janitor's headroom", r.s.janitorHeadroom(), r.d.janitorsFloor()+4*floor)
		r.s.borrowWorkspace()
		wantEqual(r, "lent and free bytes", [2]int64{r.d.lent, r.reported()}, [2]int64{3 * floor, 3 * floor})
		must.Succeed(r.t, r.s.measure())
		wantEqual(r, "size during the loan", r.sizeOf(workspaceFile), 0)
		r.s.endLoan()
		wantEqual(r, "size after the loan", r.sizeOf(workspaceFile), 3*floor)
	})
}

func TestWorkspaceTakesNoRoomThatIsPromised(t *testing.T) {
	withIdleStore(t, largeTotal, func(r *idleStore) {
		r.s.o.JournalFileSize = 4 * reserveMost
		r.listPack(4*reserveMost, 1)
		r.d.moving.Store(1)
		r.leaveFree(3 * reserveMost)
		wantEqual(r, "size", r.d.workspace, reserveMost)
	})
}

func TestCoverHoldsSpaceForAnAdmittedMessageUntilItIsWritten(t *testing.T) {
	withIdleStore(t, smallTotal, func(r *idleStore) {
		h, c := r.q.(*handle), &r.s.spaceReservation
		uncovered := smallFloor/2 + r.s.j.PreallocatedBytes()
		must.Succeed(r.t, h.claimCover(uncovered))
		wantEqual(r, "a cover for what the reserve can hold", c.file, nil)
		must.Succeed(r.t, h.claimCover(uncovered+100))
		must.Succeed(r.t, h.claimCover(uncovered+coverStep+300))
		wantEqual(r, "size", r.sizeOf(coverFile), coverStep+300)
		must.Succeed(r.t, r.s.measure())
		wantEqual(r, "free space, which includes the cover", r.d.free.Load(), r.reported()+coverStep+300)
		wantEqual(r, "a step is released", r.s.releaseCover(), true)
		wantEqual(r, "size after a failed write", r.sizeOf(coverFile), 300)
		h.unclaimCover()
		r.d.left.Store(300)
		r.s.trimCoverIfShort()
		wantEqual(r, "size while there is as much room", r.sizeOf(coverFile), 300)
		r.d.left.Store(299)
		r.s.trimCoverIfShort()
		wantEqual(r, "the cover on a short disk", c.file, nil)
		wantEqual(r, "a step of no cover is released", r.s.releaseCover(), false)
	})
}

func TestMessageThatCannotBeCoveredIsRefused(t *testing.T) {
	withIdleStore(t, smallTotal, func(r *idleStore) {
		r.leave(0)
		if err := r.q.(*handle).claimCover(8 * mib); !errors.Is(err, backingqueue.ErrFull) {
			r.t.Errorf("the claim gives %v", err)
		}
		wantEqual(r, "claims and the largest refused message", [2]int64{r.s.spaceReservation.claims.Load(), r.d.wanted.Load()}, [2]int64{0, 8 * mib})
	})
}

// Just above the alarm's limit, a relocation may overdraw the disk by a bounded amount, which raises no alarm.
func TestRelocationAtTheAlarmsLimit(t *testing.T) {
	disk := memfs.New()
	disk.Limit(200 << 20)
	s, err := Open(Options{Dir: "/data", FS: disk, Budget: 1 << 20, Log: slog.New(slog.DiscardHandler), OnFatal: func(err error) { t.Error(err) }})
	must.Succeed(t, err)
	defer func() { must.Succeed(t, s.Close()) }()
	must.Succeed(t, s.measure())
	const step = 1 << 20
	s.SetDiskFreeLimit(uint64(s.freeAfter(0)))
	if s.CanSpare(1) {
		t.Error("other background work may write")
	}
	written := int64(0)
	for ; s.CanRelocate(step) && written < 100*step; written += step {
		must.Succeed(t, vfs.WriteFile(disk, fmt.Sprint("/relocated", written), make([]byte, step)))
		must.Succeed(t, s.measure())
		if _, toEnd := s.updateAlarm(); toEnd > 0 {
			t.Fatalf("the alarm is on after %d bytes", written+step)
		}
	}
	if written < s.o.JournalFileSize || written > s.maxOverdraft() {
		t.Errorf("%d bytes were relocated, and a file has %d", written, s.o.JournalFileSize)
	}
}

func TestRelocationDuringAnAlarmStopsAboveTheFloor(t *testing.T) {
	r, _ := smallDisk(t)
	r.s.SetDiskFreeLimit(r.free() + 1<<20)
	r.free()
	steps := 0
	for ; r.s.CanRelocate(1 << 20); steps++ {
		must.Succeed(t, vfs.WriteFile(r.fs, fmt.Sprint("data/other", steps), make([]byte, 1<<20)))
		r.free()
	}
	if err := r.s.admit(1000, 0); steps < 10 || err != nil {
		t.Errorf("after %d steps, a message gets %v", steps, err)
	}
}
