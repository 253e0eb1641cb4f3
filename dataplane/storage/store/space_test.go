package store

import (
	"errors"
	"log/slog"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"warren/dataplane/base/files/vfs/memfs"
	"warren/dataplane/storage/backingqueue"
)

// roomy is how much of a small disk is free in the end, in bytes: the rest are journal files that are kept while there is room.
const roomy = 28 << 20

// smallDisk is a store on a disk of 40 MB.
func smallDisk(t *testing.T) (r *rig, low *atomic.Int32) { return smallDiskWith(t, 0) }

func smallDiskWith(t *testing.T, format int) (r *rig, low *atomic.Int32) {
	r = &rig{t: t, fs: memfs.New(), log: &logBuffer{}, fatal: make(chan error, 9)}
	r.fs.Limit(40 << 20)
	low = &atomic.Int32{}
	r.o = Options{
		Dir: "data", FS: r.fs, Log: slog.New(slog.NewTextHandler(r.log, nil)), Budget: 1 << 20, OnFatal: func(err error) { t.Error(err) }, OnLow: func() { low.Add(1) },
	}
	r.o.Format = format
	r.start()
	r.s.SetDiskFreeLimit(8 << 20)
	return r, low
}

// fillInSteps waits for the journal after every ten messages. What is being written counts twice against the disk, so
// a small disk refuses a flood before it is full.
func (r *rig) fillInSteps(q backingqueue.Queue, n uint64, size int) {
	r.t.Helper()
	const step = 10
	for done := uint64(0); done < n; done += step {
		r.fill(q, done+1, min(step, n-done), size)
		r.flush()
	}
}

// fillUp appends until the disk takes no more.
func (r *rig) fillUp(q backingqueue.Queue, size int) (next uint64) {
	r.t.Helper()
	for next = max(q.Stats().NextSeq, 1); ; next++ {
		_, err := q.Append(testEntry(next, size))
		if errors.Is(err, backingqueue.ErrFull) {
			return next
		}
		if err != nil {
			r.t.Fatal(err)
		}
		if next%100 == 0 {
			r.flush()
		}
	}
}

func (r *rig) free() uint64 {
	r.t.Helper()
	u, err := r.s.Usage()
	if err != nil {
		r.t.Fatal(err)
	}
	return u.Free
}

// awaitFree looks once in a while, as a node does.
func (r *rig) awaitFree(want uint64) {
	r.t.Helper()
	for start := time.Now(); r.free() < want; time.Sleep(time.Millisecond) {
		if time.Since(start) > 20*time.Second {
			r.t.Fatalf("%d bytes are free, expected %d; journal %+v, log %s", r.free(), want, r.s.j.Files(), r.log)
		}
	}
}

// TestRoomIsPromisedOnce: what the janitor is about to write is not given to messages, although the disk still has it free.
func TestRoomIsPromisedOnce(t *testing.T) {
	r, _ := smallDisk(t)
	q, _ := r.open(1)
	r.s.work.Lock()
	defer r.s.work.Unlock()
	const promised = 30 << 20
	if err := r.s.reserveForJanitor(promised, 0); err != nil {
		t.Fatal(err)
	}
	r.fillUp(q, 10_000)
	r.flush()
	if disk, err := r.fs.Space(""); err != nil || disk.Free < promised {
		t.Errorf("%d bytes are free, %v", disk.Free, err)
	}
}

func startOnAFullDisk(t *testing.T, before func(*Store)) {
	r, _ := smallDisk(t)
	q, _ := r.open(1)
	next := r.fillUp(q, 10_000)
	before(r.s)
	r.stop()
	filler, err := r.fs.Create("filler")
	if err != nil {
		t.Fatal(err)
	}
	sp, _ := r.fs.Space("")
	if _, err := filler.WriteAt(make([]byte, sp.Free), 0); err != nil {
		t.Fatal(err)
	}
	if err := ReleaseReserve(r.fs, "data"); err != nil {
		t.Fatal(err)
	}
	r.start()
	r.s.SetDiskFreeLimit(8 << 20)
	q, rec := r.open(1)
	if rec.Damaged {
		t.Fatalf("%+v", rec)
	}
	r.check(q, 1, next-1)
	if e := testEntry(next, 10_000); !errors.Is(q.Admit(e), backingqueue.ErrFull) {
		t.Fatal("a message was admitted")
	}
	for seq := uint64(1); seq < next; seq += 50 {
		if _, err := q.Remove([]backingqueue.Range{{First: seq, Last: seq + 49}}); err != nil {
			t.Fatal(err)
		}
		r.free()
	}
	r.awaitFree(roomy)
	r.fill(q, next, 100, 10_000)
	r.flush()
}

// TestMessageWithoutRoom: one that does not fit is refused and changes nothing; one that never will is told so.
func TestMessageWithoutRoom(t *testing.T) {
	r, _ := smallDisk(t)
	q, _ := r.open(1)
	r.fill(q, 1, 1, 20<<20)
	r.flush()
	if _, err := q.Append(testEntry(2, 20<<20)); !errors.Is(err, backingqueue.ErrFull) {
		t.Errorf("a message that does not fit: %v", err)
	}
	if u, err := r.s.Usage(); err != nil || u.MinFree < 20<<20 {
		t.Errorf("%d bytes would do, %v", u.MinFree, err)
	}
	if _, err := q.Append(testEntry(2, 39<<20)); !errors.Is(err, backingqueue.ErrTooLarge) {
		t.Errorf("a message as large as the disk: %v", err)
	}
	r.fill(q, 2, 10, 1000)
	r.flush()
	r.check(q, 1, 11)
}

// TestQueueIsNotLockedWhileRoomIsMeasured: a message that waited for the disk under its queue's lock would hold up
// whoever visits all queues.
func TestQueueIsNotLockedWhileRoomIsMeasured(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, _ := smallDisk(t)
		defer r.s.Close()
		q, _ := r.open(1)
		r.s.space.mu.Lock() // as does the janitor while it waits for the disk
		r.s.space.left.Store(0)
		admitted := make(chan error)
		go func() { admitted <- q.Admit(testEntry(1, 1000)) }()
		synctest.Wait()
		if lock := &q.(*handle).q.mu; lock.TryLock() {
			lock.Unlock()
		} else {
			t.Error("the queue is locked")
		}
		r.s.space.mu.Unlock()
		if err := <-admitted; err != nil {
			t.Error(err)
		}
	})
}

// TestMostIsRemovedFromAFullDisk: what is removed from a full disk comes back although each file still has something that is wanted.
func TestMostIsRemovedFromAFullDisk(t *testing.T) {
	r, _ := smallDisk(t)
	q, _ := r.open(1)
	next := r.fillUp(q, 10_000)
	r.flush()
	for seq := uint64(1); seq < next; seq += 50 {
		if _, err := q.Remove([]backingqueue.Range{{First: seq, Last: seq + 48}}); err != nil {
			t.Fatal(err)
		}
	}
	r.awaitFree(roomy)
}
