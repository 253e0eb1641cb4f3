package store

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sys/unix"

	"warren/dataplane/base/files/vfs"
	"warren/dataplane/base/files/vfs/memfs"
	"warren/dataplane/storage/backingqueue"
	"warren/dataplane/storage/record"
)

// onSmallDisk runs a test with a disk of 40 MB, on which messages of 2 MiB get a lane.
func onSmallDisk(t *testing.T, test func(t *testing.T, r *rig)) {
	onSmallDiskWith(t, 0, test)
}

func onSmallDiskWith(t *testing.T, format int, test func(t *testing.T, r *rig)) {
	synctest.Test(t, func(t *testing.T) {
		r, _ := smallDiskWith(t, format)
		r.o.LargeMessage = 2 << 20
		r.restart()
		test(t, r)
	})
}

// tended is how much is free when the janitor has done what it can.
func (r *rig) tended() uint64 {
	r.t.Helper()
	r.flush()
	r.free()
	if err := r.s.tend(); err != nil && !noRoom(err) {
		r.t.Fatal(err)
	}
	return r.free()
}

// leave shrinks or enlarges the disk so that so many bytes are free.
func (r *rig) leave(bytes int64) {
	r.s.dropCover() // the store counts it as free
	sp, _ := r.fs.Space("")
	r.fs.Limit(int64(sp.Total-sp.Free) + bytes)
}

// retireAll moves all messages out of the journal.
func (r *rig) retireAll() {
	r.t.Helper()
	r.s.work.Lock()
	defer r.s.work.Unlock()
	err := r.s.j.RotateAndFlush()
	retire := r.s.retireToSegments
	if r.s.packing.Load() {
		retire = r.s.retire
	}
	for _, f := range r.s.j.ClosedFiles() {
		err = errors.Join(err, retire(f))
	}
	if err != nil {
		r.t.Fatal(err)
	}
}

// A lane ends the file in front of it, however little that has to give back.
func TestRemovedLaneComesBack(t *testing.T) {
	for _, inFront := range []int{10, 3 << 19} {
		onSmallDisk(t, func(t *testing.T, r *rig) {
			r.s.SetDiskFreeLimit(32 << 20)
			q, _ := r.open(1)
			r.fill(q, 1, 1, inFront)
			r.fill(q, 2, 1, 8<<20)
			r.remove(q, 2, 2)
			if free := r.tended(); free < 32<<20 {
				t.Errorf("%d bytes are free; journal %+v", free, r.s.j.Files())
			}
			r.check(q, 1, 1)
		})
	}
}

// The disk has much room, but not enough for the message that waits.
func TestRoomIsMadeForALargeMessage(t *testing.T) {
	onSmallDisk(t, func(t *testing.T, r *rig) {
		q, _ := r.open(1)
		r.fill(q, 1, 1, 8<<20)
		r.remove(q, 1, 1)
		r.tended()
		e := testEntry(2, 30<<20)
		if err := q.Admit(e); !errors.Is(err, backingqueue.ErrFull) {
			t.Fatal(err)
		}
		r.tended()
		if err := q.Admit(e); err != nil {
			t.Errorf("%v; journal %+v", err, r.s.j.Files())
		}
	})
}

func TestLastQueueIsDeletedOnATightDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, Options{})
		r.s.SetDiskFreeLimit(1 << 50)
		q, _ := r.open(1)
		r.fill(q, 1, 1, 1<<20)
		if err := q.Delete(); err != nil {
			t.Fatal(err)
		}
		r.tended()
		r.open(2)
		r.flush()
	})
}

// noRoomBehind fails the writes to a kind of file from an offset on.
func (r *rig) noRoomBehind(suffix string, off int64) {
	r.fs.Fault(func(op memfs.Op) error {
		if op.Kind == memfs.OpWrite && strings.HasSuffix(op.Path, suffix) && op.Off >= off {
			return unix.ENOSPC
		}
		return nil
	})
}

// Half a record must not stay in front of what is written to the segment later.
func TestSetAsideFailsWithinAMessage(t *testing.T) {
	for _, format := range []int{record.Version1, record.Version2} {
		t.Run(fmt.Sprint("format=", format), func(t *testing.T) {
			r := newRig(t, Options{Format: format})
			q, _ := r.open(1)
			r.fill(q, 1, 1, 4<<20)
			_ = q.Close()
			r.noRoomBehind(".segment", 1<<20)
			if _, err := r.s.SetAside(1); !noRoom(err) {
				t.Fatal(err)
			}
			r.fs.Fault(nil)
			r.retireAll()
			r.restart()
			q, _ = r.open(1)
			r.check(q, 1, 1)
		})
	}
}

func TestPagingFailsWithinAMessage(t *testing.T) {
	onSmallDisk(t, func(t *testing.T, r *rig) {
		q, _ := r.open(1)
		before := r.tended()
		r.noRoomBehind(".transient", 2<<20)
		e := testEntry(1, 5<<20)
		e.Message.Persistent = false
		if _, err := q.Append(e); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		r.remove(q, 1, 1)
		if free := r.tended(); free < before-1<<20 {
			t.Errorf("%d bytes were free, now %d", before, free)
		}
	})
}

func endDuringLanes(t *testing.T, at int64, format int, power bool) (ended bool) {
	t.Logf("operation %d, format %d, power failure: %v", at, format, power)
	r := lanesRig(t, format)
	q, _ := r.open(1)
	deleted, _ := r.open(2)
	r.open(3) // idle: no later record proves that it lost nothing
	r.flush()
	var ops atomic.Int64
	r.fs.Fault(func(memfs.Op) error {
		if ops.Add(1) > at {
			return unix.ENODEV
		}
		return nil
	})
	_, _ = deleted.Append(testEntry(1, 600))
	_ = deleted.Delete()
	for i, size := range []int{10, 600, 10, 600} {
		_, _ = q.Append(testEntry(uint64(i+1), size))
	}
	synctest.Wait()
	_ = r.s.Close()
	r.fs.Fault(nil)
	if power {
		r.fs.Crash(rand.New(rand.NewPCG(uint64(at), 1)))
	}
	durable := uint64(q.Durable())
	for range 2 {
		r.start()
		q, rec := r.open(1)
		if _, idle := r.open(3); rec.Damaged || idle.Damaged || !idle.Found {
			t.Fatalf("%+v, %+v", rec, idle)
		}
		durable = max(durable, q.Stats().LastSeq) + 1
		r.fill(q, durable, 1, 10)
		r.check(q, 1, durable)
		r.stop()
	}
	return ops.Load() > at
}

// The half record was on disk, and the next attempt begins another file.
func TestUndoOutlastsAPowerFailure(t *testing.T) {
	for seed := range uint64(4) {
		r := newRig(t, Options{JournalFileSize: 5 << 20})
		q, _ := r.open(1)
		r.fill(q, 1, 1, 10)
		r.retireAll()
		r.fill(q, 2, 1, 3<<20)
		_ = q.Close()
		r.noRoomBehind(".segment", 1<<20)
		if _, err := r.s.SetAside(1); !noRoom(err) {
			t.Fatal(err)
		}
		r.fs.Fault(nil)
		r.s.lookup(1).segs.Seal()
		r.retireAll()
		r.stop()
		r.fs.Crash(rand.New(rand.NewPCG(seed, 1)))
		r.start()
		if strings.Contains(r.log.String(), "damaged") {
			t.Fatal(r.log)
		}
		r.stop()
	}
}

// The queues' states are written again whenever their file goes. They are no waste, or that would never end.
func TestJanitorRestsOnATightDisk(t *testing.T) {
	onSmallDisk(t, func(t *testing.T, r *rig) {
		for id := range backingqueue.ID(40) {
			q, _ := r.open(id + 1)
			if _, err := q.SetMeta(make([]byte, 32<<10)); err != nil {
				t.Fatal(err)
			}
		}
		r.fs.Fault(func(op memfs.Op) error {
			if op.Path == r.s.j.Path(20) {
				return errors.New("the janitor goes round in circles")
			}
			return nil
		})
		r.s.SetDiskFreeLimit(40 << 20)
		r.tended()
	})
}

// The disk is full for a second at each operation in turn, while the scrubber runs.
func TestFullAtEveryPointOfLanes(t *testing.T) {
	for at, reached := int64(1), true; reached && !t.Failed(); at++ {
		synctest.Test(t, func(t *testing.T) {
			t.Log("operation", at)
			r := lanesRig(t, 0)
			q, _ := r.open(1)
			var ops atomic.Int64
			r.fs.Fault(func(op memfs.Op) error {
				takesRoom := op.Kind == memfs.OpWrite || op.Kind == memfs.OpCreate || op.Kind == memfs.OpAllocate || op.Kind == memfs.OpRename
				if takesRoom && ops.Add(1) >= at {
					return unix.ENOSPC
				}
				return nil
			})
			for _, size := range []int{10, 600, 10, 600, 600} {
				_, _ = q.Append(testEntry(q.Stats().LastSeq+1, size))
			}
			time.Sleep(time.Second)
			err := r.s.scrubFrom(0)
			r.fs.Fault(nil)
			time.Sleep(time.Second)
			r.tended()
			last := q.Stats().LastSeq
			r.restart()
			q, rec := r.open(1)
			r.check(q, 1, last)
			if err != nil || rec.Damaged {
				t.Errorf("%v, %+v", err, rec)
			}
			reached = ops.Load() >= at
		})
	}
}

// lanesRig has tiny files, and lanes for 500 bytes.
func lanesRig(t *testing.T, format int) *rig {
	r := &rig{t: t, fs: memfs.New()}
	if err := errors.Join(r.fs.MkdirAll("data"), vfs.WriteFile(r.fs, "data/"+reserveFile, nil)); err != nil { // it would take much memory
		t.Fatal(err)
	}
	r.o = Options{Dir: "data", FS: r.fs, Format: format, JournalFileSize: 3000, JournalFiles: 3, LargeMessage: 500}
	r.start()
	return r
}
