package store

import (
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"warren/dataplane/base/files/vfs/memfs"
	"warren/metadata/base/must"
)

func TestRefusalIsBlamedOnAQuotaOnlyIfTheDiskReportsRoom(t *testing.T) {
	withIdleStore(t, smallTotal, func(r *idleStore) {
		r.leave(smallFloor + 100)
		r.s.NoteNoRoom(101)
		wantEqual(r, "a quota is blamed for a write that did not fit", r.d.quota.refused.Load(), false)
		r.s.NoteNoRoom(100)
		wantEqual(r, "a quota is blamed for a write that should fit", r.d.quota.refused.Load(), true)
	})
}

func TestOwnSizeCountsEveryKindOfFile(t *testing.T) {
	withIdleStore(t, smallTotal, func(r *idleStore) {
		r.d.quota.unlisted.Store(1)
		r.d.workspace = 20
		r.s.spaceReservation.size.Store(300)
		journal := r.s.journalSize() + r.s.j.PreallocatedBytes()
		wantEqual(r, "size", r.s.ownSize(), 321+smallFloor+smallFloor/2+journal)
	})
}

func TestUnderAQuotaOnlyWhatTheStoreHasFreedIsFree(t *testing.T) {
	withIdleStore(t, smallTotal, func(r *idleStore) {
		const reported, ample = 100 * mib, ampleFloors*smallFloor + 100
		r.d.wanted.Store(100)
		r.d.quota.unlisted.Store(ample)
		r.s.NoteNoRoom(0)
		for _, c := range []struct{ freed, usable int64 }{{0, 0}, {ample - 1, ample - 1}, {ample, reported}, {0, reported}} {
			r.d.quota.unlisted.Store(ample - c.freed)
			wantEqual(r, "usable bytes", r.s.withinQuota(reported), c.usable)
		}
	})
}

func TestUsageUnderAQuotaRaisesTheLeastFreeSpace(t *testing.T) {
	withIdleStore(t, smallTotal, func(r *idleStore) {
		r.d.quota.unlisted.Store(100)
		r.s.NoteNoRoom(0)
		must.Succeed(r.t, r.s.measure())
		r.d.quota.unlisted.Store(0)
		u, err := r.s.Usage()
		must.Succeed(r.t, err)
		wantEqual(r, "free space", int64(u.Free), r.reported())
		wantEqual(r, "least free space", int64(u.MinFree), r.reported()-100+2*smallFloor)
		wantEqual(r, "bytes that are missing", r.d.missing.Load(), 2*smallFloor-100)
	})
}

func TestProbeFindsOutWhetherAQuotaWasRaised(t *testing.T) {
	withIdleStore(t, smallTotal, func(r *idleStore) {
		var quota int64
		probes := 0
		r.fs.Fault(func(op memfs.Op) error {
			if op.Path == "data/"+probeFile && op.Kind == memfs.OpCreate {
				probes++
			}
			if op.Path == "data/"+probeFile && op.Kind == memfs.OpAllocate && op.Off > quota {
				return unix.ENOSPC
			}
			return nil
		})
		probeAfter := func(pause time.Duration, room int64) {
			time.Sleep(pause)
			quota = room
			r.s.probeQuota()
		}
		r.leaveFree(smallFloor)
		probeAfter(probeEvery, 0)
		wantEqual(r, "probes in an alarm without a quota", probes, 0)
		r.leave(5 * smallFloor)
		r.s.NoteNoRoom(0)
		must.Succeed(r.t, r.s.measure())
		probeAfter(probeEvery-1, 0)
		wantEqual(r, "probes before their time", probes, 0)
		probeAfter(1, smallFloor/2)
		wantEqual(r, "free space", r.d.free.Load(), smallFloor/2)
		probeAfter(probeEvery, smallFloor)
		wantEqual(r, "free space", r.d.free.Load(), smallFloor)
		wantEqual(r, "warnings", r.logged("check its quota"), 1)
		probeAfter(probeEvery, 4*smallFloor) // the probe leaves the floor to others
		wantEqual(r, "free space without a quota", r.d.free.Load(), 5*smallFloor)
		wantEqual(r, "the probe's file", r.sizeOf(probeFile), 0)
	})
}

func TestFillerWritesExactlyItsPart(t *testing.T) {
	withIdleStore(t, smallTotal, func(r *idleStore) {
		f, err := r.fs.Create("data/filler")
		must.Succeed(r.t, err)
		before := r.fs.Count(memfs.OpWrite)
		must.Succeed(r.t, writeFiller(f, 100, 100+mib))
		wantEqual(r, "writes", r.fs.Count(memfs.OpWrite)-before, 1)
		must.Succeed(r.t, writeFiller(f, 100, 200+mib))
		wantEqual(r, "size", r.sizeOf("filler"), 200+mib)
		r.leave(0)
		wantEqual(r, "it fails on a full disk", noRoom(writeFiller(f, 2*mib, 2*mib+1)), true)
	})
}
