package store

import (
	"runtime"
	"slices"
	"testing"
	"testing/synctest"
	"weak"

	"warren/dataplane/storage/backingqueue"
	"warren/metadata/base/must"
)

// keep makes a kept queue with so many MiB of messages. Its rank is its ID.
func (r *rig) keep(id backingqueue.ID, mebibytes uint64) {
	r.t.Helper()
	q, _ := r.open(id)
	r.fillInSteps(q, mebibytes*64, 16<<10)
	must.Succeed(r.t, q.Close())
	if !r.s.Keep(id, uint64(id), false) {
		r.t.Fatalf("queue %d cannot be kept", id)
	}
}

func (r *rig) wantGivenUp(when string, want ...backingqueue.ID) {
	r.t.Helper()
	r.free()
	var got []backingqueue.ID
	for _, k := range r.s.TakeEvictedQueues() {
		got = append(got, k.ID)
	}
	if !slices.Equal(got, want) || slices.ContainsFunc(r.s.IDs(), func(id backingqueue.ID) bool { return slices.Contains(want, id) }) {
		r.t.Errorf("%s, the queues %v are given up, want %v; the store has %v", when, got, want, r.s.IDs())
	}
}

func TestKeptQueuesGiveWayBeforeTheAlarm(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, low := smallDisk(t)
		r.keep(1, 4)
		r.keep(2, 4)
		r.keep(3, 0)
		r.wantGivenUp("while there is room")
		live, _ := r.open(9)
		for seq := uint64(1); seq < 16*64; seq += 8 {
			r.fill(live, seq, 8, 16<<10)
			r.flush()
			synctest.Wait()
		}
		r.wantGivenUp("with 16 MiB of other messages", 1, 2)
		if low.Load() > 0 || !slices.Contains(r.s.IDs(), 3) {
			t.Errorf("the disk was low %d times, and the store has the queues %v", low.Load(), r.s.IDs())
		}
	})
}

func TestUsersDeletionIsKeptAlthoughItTakesMoreThanIsFree(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, _ := smallDisk(t)
		r.keep(1, 1)
		r.keep(2, 15)
		r.wantGivenUp("with less room than the newer queue takes")
	})
}

func TestKeptQueuesGiveWayToOtherWorkButNotToALimitThatNoDiskMeets(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, _ := smallDisk(t)
		for id := range backingqueue.ID(3) {
			r.keep(id+1, 1)
		}
		r.s.SetDiskFreeLimit(1 << 50)
		r.s.SetBudget(0)
		r.s.CanSpare(1)
		r.wantGivenUp("while an operator blocks the publishers")
		r.s.SetDiskFreeLimit(0)
		r.s.Unkeep(1)
		r.open(2)
		r.s.CanSpare(1 << 30)
		r.wantGivenUp("after a mirror has found no room", 3)
	})
}

func TestIndexesOfKeptQueuesAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, _ := smallDisk(t)
		r.keep(1, 1)
		r.keep(2, 1)
		r.s.mu.Lock()
		for id, k := range r.s.keptQueues.byID {
			k.Index = leastKeptIndexes/2 + 1
			r.s.keptQueues.byID[id] = k
		}
		r.s.mu.Unlock()
		r.wantGivenUp("with large indexes", 1)
	})
}

func TestOnlyAClosedQueueIsDiscarded(t *testing.T) {
	r, _ := smallDisk(t)
	r.keep(1, 0)
	r.open(2)
	must.Succeed(r.t, r.s.Discard(1))
	must.Succeed(r.t, r.s.Discard(2))
	r.restart()
	if ids := r.s.IDs(); !slices.Equal(ids, []backingqueue.ID{2}) || r.s.Keep(1, 1, false) {
		t.Errorf("the store has the queues %v", ids)
	}
}

// The callbacks of a queue lead to its owner, and from there to all queues of a node's former incarnation.
func TestClosedQueueKeepsNoOwnerInMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, _ := smallDisk(t)
		owner := func() weak.Pointer[[1024]byte] {
			owner := new([1024]byte)
			q, _, err := r.s.Open(1, backingqueue.Options{Durable: true, OnDurable: func(backingqueue.LSN) { owner[0]++ }})
			must.Succeed(r.t, err)
			r.fill(q, 1, 1, 100)
			must.Succeed(r.t, q.Close())
			return weak.Make(owner)
		}()
		synctest.Wait()
		runtime.GC()
		if owner.Value() != nil || !r.s.Has(1) {
			t.Errorf("the owner is in memory: %v; the store has the queue: %v", owner.Value() != nil, r.s.Has(1))
		}
	})
}
