package store

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sys/unix"

	"warren/dataplane/base/files/vfs/memfs"
	"warren/dataplane/storage/backingqueue"
)

// TestScrub: damage of a message that nobody reads is found within a day. What is in memory still is written again, the rest is lost, and
// the owner is told.
func TestScrub(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, Options{})
		q, _ := r.open(1)
		r.fill(q, 1, 10, 40)
		r.restart()
		told := 0
		q, _, err := r.s.Open(1, backingqueue.Options{Durable: true, OnDamage: func() { told++ }})
		if err != nil {
			t.Fatal(err)
		}
		r.fill(q, 11, 10, 40) // in the next file, and in memory
		r.flush()
		r.flip(firstJournal, 1, 1, 4)
		r.flip("data/journal/0000000002.journal", 2, 1, 15)
		time.Sleep(25 * time.Hour)
		synctest.Wait()
		if lost := q.Lost(); told != 1 || !slices.Equal(lost, []backingqueue.Range{{First: 4, Last: 4}}) {
			t.Fatalf("the owner was told %d times, lost %v; log: %s", told, lost, r.log)
		}
		r.check(q, 1, 20, 4)
		r.restart()
		q, rec := r.open(1)
		if rec.Lost != 1 || rec.MayHaveLostMore {
			t.Fatalf("after a restart: %+v", rec)
		}
		r.check(q, 1, 20, 4)
		r.stop()
	})
}

// TestUnreadableSector: where the disk cannot read a sector, the messages in it are lost and no others.
func TestUnreadableSector(t *testing.T) {
	r := newRig(t, Options{})
	q, _ := r.open(1)
	r.fill(q, 1, 100, 1000)
	r.stop()
	bad := r.offset(firstJournal, 1, seqIs(1, 50))
	r.fs.Fault(func(op memfs.Op) error {
		if op.Kind == memfs.OpRead && op.Path == firstJournal && op.Off <= bad && op.Off+int64(op.Size) > bad {
			return unix.EIO
		}
		return nil
	})
	r.start()
	q, rec := r.open(1)
	if rec.MayHaveLostMore || rec.Lost < 4 || rec.Lost > 6 {
		t.Fatalf("lost %+v", rec)
	}
	lost := q.Lost()
	if len(lost) != 1 || lost[0].First > 50 || lost[0].Last < 50 {
		t.Fatalf("lost %v", lost)
	}
	r.stop()
}

// TestDamageIsFoundTwiceAtOnce: the janitor drops a message while a reader fails to read it. For the reader it is gone; the copy has not failed.
func TestDamageIsFoundTwiceAtOnce(t *testing.T) {
	r := newRig(t, Options{})
	q, _ := r.open(1)
	r.fill(q, 1, 3, 1000)
	r.stop()
	r.start()
	q, _ = r.open(1)
	reads, inner := 0, r.s.lookup(1)
	r.fs.Fault(func(op memfs.Op) error {
		if op.Kind != memfs.OpRead {
			return nil
		}
		reads++
		if reads == 2 {
			inner.mu.Lock()
			defer inner.mu.Unlock()
			if err := inner.dropAsLost([]uint64{2}); err != nil {
				t.Error(err)
			}
		}
		return unix.EIO
	})
	if _, ok, err := q.Get(2); ok || err != nil || len(q.Lost()) != 1 {
		t.Errorf("found: %t, lost %v, %v", ok, q.Lost(), err)
	}
	r.fs.Fault(nil)
	r.stop()
}
