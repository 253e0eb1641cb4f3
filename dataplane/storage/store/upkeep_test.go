package store

import (
	"errors"
	"testing"
	"time"

	"warren/dataplane/base/files/vfs"
	"warren/dataplane/storage/backingqueue"
	"warren/dataplane/storage/pack"
	"warren/metadata/base/must"
)

// This file tests single steps of the janitor and the scrubber, and what a start finds after them.

// usePacks switches an idle store to packs.
func (r *idleStore) usePacks() {
	r.s.UsePacks()
	must.Succeed(r.t, r.s.raiseLayout())
}

func TestFilesAreDeletedAtOnceOnATightDiskOrByALateJanitor(t *testing.T) {
	withIdleStore(t, smallTotal, func(r *idleStore) {
		for seq, atOnce := range []bool{false, false, true} {
			r.d.nearAlarm.Store(true)
			wantEqual(r, "at once on a tight disk", r.s.deletesAtOnce(), true)
			r.d.nearAlarm.Store(false)
			r.fill(r.q, uint64(seq)+2, 1, 10)
			must.Succeed(r.t, r.s.j.RotateAndFlush())
			wantEqual(r, "at once", r.s.deletesAtOnce(), atOnce)
		}
	})
}

func TestDeadBytesOfARetiredFileJustifyACopyOnlyInAnAlarm(t *testing.T) {
	for _, c := range []struct {
		missing int64
		purged  int
		want    bool
	}{{1, minJournalGain, true}, {0, minJournalGain, false}, {1, 100, false}} {
		withIdleStore(t, smallTotal, func(r *idleStore) {
			r.usePacks()
			r.fill(r.q, 2, 1, c.purged)
			r.fill(r.q, 3, 1, minJournalGain)
			r.remove(r.q, 2, 2)
			r.d.missing.Store(c.missing)
			r.retireAll()
			wantEqual(r, "bytes count as removed", r.s.packs.Files()[0].Removed > 0, c.want)
		})
	}
}

func TestTightDiskRetiresTheCurrentFileIfThatFreesEnough(t *testing.T) {
	withIdleStore(t, smallTotal, func(r *idleStore) {
		r.usePacks()
		r.fill(r.q, 2, 1, 4*minJournalGain)
		r.remove(r.q, 2, 2)
		r.flush()
		r.leaveFree(2*smallFloor - 1)
		worked, err := r.s.retireDue()
		must.Succeed(r.t, err)
		wantEqual(r, "it has worked", worked, true)
		wantEqual(r, "packs", len(r.s.packs.Files()), 1)
		wantEqual(r, "files of the queue", r.q.Files(), 1)
	})
}

func TestSmallerPacksAreCompactedIfTheEmptiestDoesNotFit(t *testing.T) {
	withIdleStore(t, smallTotal, func(r *idleStore) {
		r.usePacks()
		r.fill(r.q, 2, 1, 1000)
		r.retireAll()
		r.remove(r.q, 2, 2)
		r.listPack(40*mib, 2*mib)
		r.leaveFree(smallFloor)
		worked, err := r.s.compact()
		must.Succeed(r.t, err)
		wantEqual(r, "it has worked", worked, true)
		wantEqual(r, "live bytes of the small pack", r.s.packs.Files()[0].Live, 0)
	})
}

func TestScrubberGoesOnWhereItHasStopped(t *testing.T) {
	withIdleStore(t, smallTotal, func(r *idleStore) {
		wantProgress := func(when string, from uint32, wait time.Duration) {
			gotFrom, gotWait := r.s.scrubProgress()
			if gotFrom != from || gotWait != wait {
				r.t.Errorf("%s: it goes on at %d after %v, want %d after %v", when, gotFrom, gotWait, from, wait)
			}
		}
		must.Succeed(r.t, r.s.scrubPacks(0))
		wantEqual(r, "size of its file without packs", r.sizeOf(scrubProgressFile), 0)
		wantProgress("without packs", 0, r.s.o.ScrubEvery)
		r.usePacks()
		r.retireAll()
		must.Succeed(r.t, vfs.WriteFile(r.fs, r.s.dir(scrubProgressFile), []byte("version 1, from pack 7, at")))
		wantProgress("with a damaged file", 0, scrubDelay)
		r.s.noteScrub(pack.IDBits+1, time.Hour)
		wantProgress("after a stop", pack.IDBits+1, time.Hour)
		must.Succeed(r.t, r.s.scrubPacks(0))
		wantProgress("after a whole pass", 0, r.s.o.ScrubEvery)
		wantEqual(r, "a sound pack counts as damaged", r.s.packs.Files()[0].Damaged, false)
	})
}

func TestDamagedRecordIsWrittenAgainFromMemory(t *testing.T) {
	withIdleStore(t, smallTotal, func(r *idleStore) {
		r.fill(r.q, 2, 2, 100)
		must.Succeed(r.t, r.s.j.RotateAndFlush())
		for seq := uint64(1); seq <= 2; seq++ {
			it, _ := r.q.(*handle).q.idx.get(seq)
			must.Succeed(r.t, r.fs.FlipBit(r.s.j.Path(it.file), int64(it.off+it.size-1), 0))
		}
		must.Succeed(r.t, r.s.scrubFrom(0))
		r.flush()
		r.s.SetBudget(0)
		must.Succeed(r.t, r.s.page())
		r.check(r.q, 1, 3)
	})
}

func TestChangesOfPositionsAndOriginsOutliveARestart(t *testing.T) {
	withIdleStore(t, smallTotal, func(r *idleStore) {
		origin := backingqueue.Origin{Ref: 2, Number: 5}
		_, skipErr := r.q.SkipTo(7)
		_, setErr := r.q.SetOrigin(origin)
		_, otherErr := r.q.SetOrigin(backingqueue.Origin{Ref: 3})
		_, closeErr := r.q.CloseOrigin(3)
		must.Succeed(r.t, errors.Join(skipErr, setErr, otherErr, closeErr))
		for _, number := range []uint64{4, 6} {
			e := testEntry(r.q.Stats().NextSeq, 1)
			e.Ref, e.Number = 2, number
			_, err := r.q.Append(e)
			must.Succeed(r.t, err)
			origin.Number = max(origin.Number, number)
			wantEqual(r, "origins", r.q.Origins(), []backingqueue.Origin{origin})
		}
		r.fill(r.q, 9, 1, 1) // of an origin that is not open
		r.restart()
		q, _ := r.open(1)
		wantEqual(r, "origins after a restart", q.Origins(), []backingqueue.Origin{origin})
		wantEqual(r, "next position", q.Stats().NextSeq, 10)
	})
}

func TestClosedDurableQueueKeepsOnlyItsPersistentMessages(t *testing.T) {
	withIdleStore(t, smallTotal, func(r *idleStore) {
		for seq := uint64(2); seq <= 6; seq++ {
			e := testEntry(seq, 1)
			e.Message.Persistent = seq == 4
			_, err := r.q.Append(e)
			must.Succeed(r.t, err)
		}
		must.Succeed(r.t, r.q.Close())
		q, _ := r.open(1)
		held, _ := q.(*handle).Positions()
		wantEqual(r, "positions", positions(held), []uint64{1, 4})
	})
}

func TestUpgradeBeginsANewFileOnlyOnce(t *testing.T) {
	withIdleStore(t, smallTotal, func(r *idleStore) {
		r.s.Upgrade()
		r.fill(r.q, 2, 1, 1)
		r.flush()
		wantEqual(r, "files of a store that had the newest format", len(r.s.j.Files()), 1)
	})
}

func TestPendingWritesAreNotFree(t *testing.T) {
	withIdleStore(t, smallTotal, func(r *idleStore) {
		r.leave(20 * mib)
		r.fill(r.q, 2, 1, 2*mib)
		must.Succeed(r.t, r.s.measure())
		unwritten := r.s.unwritten()
		wantEqual(r, "the message is not written", unwritten > 0, true)
		wantEqual(r, "free space", r.d.free.Load(), 20*mib-unwritten)
	})
}

func TestMoveIntoQuarantineIsPromisedTheSizeOfItsNextSegment(t *testing.T) {
	withIdleStore(t, smallTotal, func(r *idleStore) {
		r.retireAll()
		q := r.q.(*handle).q
		m := &asideMover{s: r.s, q: q, progress: moveProgress{entry: backingqueue.Entry{Seq: 1}}}
		must.Succeed(r.t, (&moveRound{s: r.s}).addSourceOf(m))
		wantEqual(r, "promised bytes", r.d.moving.Load(), q.segs.Files()[0].Size)
	})
}

func TestMoveIntoQuarantineMakesAPackOfAJournalFileFirst(t *testing.T) {
	withIdleStore(t, smallTotal, func(r *idleStore) {
		r.usePacks()
		round := &moveRound{s: r.s}
		must.Succeed(r.t, round.addSourceOf(&asideMover{s: r.s, q: r.q.(*handle).q, progress: moveProgress{entry: backingqueue.Entry{Seq: 1}}}))
		p := r.s.packs.Files()[0]
		wantEqual(r, "sources", round.sources, []moveSource{{file: p.ID}})
		wantEqual(r, "promised bytes", r.d.moving.Load(), copySize(p))
	})
}
