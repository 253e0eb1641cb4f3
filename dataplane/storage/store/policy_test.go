package store

import (
	"errors"
	"testing"
	"time"

	"warren/dataplane/storage/backingqueue"
	"warren/dataplane/storage/pack"
	"warren/dataplane/storage/record"
	"warren/metadata/base/must"
)

// This file tests when the janitor and the pager decide to work, and when they slow the publishers.

func TestJanitorIsBehindOnceSizeAndExcessHaveBothGrown(t *testing.T) {
	withIdleStore(t, smallTotal, func(r *idleStore) {
		const margin = behindFiles * mib
		type packs struct{ size, excess int64 }
		for _, c := range []struct {
			name   string
			states []packs
			behind bool
		}{
			{"both have grown", []packs{{20 * mib, 2}, {20*mib + margin + 2, margin + 4}}, true},
			{"the size is at its margin", []packs{{20 * mib, 2}, {20*mib + margin, margin + 4}}, false},
			{"the excess is at its margin", []packs{{20 * mib, 2}, {20*mib + margin + 2, margin + 2}}, false},
			{"they have just left their bound", []packs{{20 * mib, 0}, {30 * mib, 8 * mib}}, false},
			{"they were within their bound meanwhile", []packs{{20 * mib, 2}, {20 * mib, 0}, {30 * mib, 8 * mib}}, false},
			{"they have grown step by step", []packs{{20 * mib, 2}, {22 * mib, 2 * mib}, {24 * mib, 4 * mib}}, true},
		} {
			r.s.pace = pace{}
			for _, p := range c.states {
				r.s.notePace([]pack.Info{{Pack: record.Pack{Size: p.size}, Live: (p.size - p.excess) / 2}}, 0)
			}
			wantEqual(r, c.name+": behind", r.s.pace.behind, c.behind)
		}
	})
}

func TestPublishersMayWriteHalfOfWhatALateJanitorCopies(t *testing.T) {
	withIdleStore(t, smallTotal, func(r *idleStore) {
		late := []pack.Info{packOf(1, 30*mib)}
		r.s.notePace([]pack.Info{packOf(1, mib)}, 0)
		r.s.notePace(late, 0)
		before := r.s.j.Metrics().Bytes
		r.fill(r.q, 2, 1, 1000)
		r.flush()
		written := int64(r.s.j.Metrics().Bytes - before)
		r.s.notePace(late, 0)
		r.s.pacePublishers(0)
		first := r.s.Backpressure()
		r.s.pacePublishers(2*written - 2)
		wantEqual(r, "publishers go on waiting", first != nil && r.s.Backpressure() == first, true)
		r.s.pacePublishers(2)
		wantEqual(r, "back-pressure", r.s.Backpressure(), nil)
	})
}

func TestThresholdsOfMemory(t *testing.T) {
	withIdleStore(t, smallTotal, func(r *idleStore) {
		const budget = 16 * mib
		var overloads int
		r.s.o.OnOverload = func() { overloads++ }
		held := r.s.ram.Load()
		defer r.s.ram.Store(held)
		for _, c := range []struct {
			ram                       int64
			pages, blocks, overloaded bool
			overloads                 int
		}{
			{budget, false, false, false, 0},
			{budget / 4 * 5, true, false, false, 0},
			{budget/4*5 + 1, true, true, false, 0},
			{2 * budget, true, true, false, 0},
			{2*budget + 1, true, true, true, 1},
			{2*budget + 2, true, true, true, 1},
			{budget + 1, true, true, false, 1},
			{budget, false, false, false, 1},
		} {
			woken(r.s.wakePager)
			r.s.noteMemoryGrowth(c.ram, c.ram-r.s.ram.Swap(c.ram))
			r.s.unblockIfWithinBudget()
			got := [3]bool{woken(r.s.wakePager), r.s.Backpressure() != nil, r.s.IsOverloaded()}
			wantEqual(r, "it pages, blocks and is overloaded", got, [3]bool{c.pages, c.blocks, c.overloaded})
			wantEqual(r, "calls of OnOverload", overloads, c.overloads)
			_, err := r.s.Usage()
			must.Succeed(r.t, err)
			wantEqual(r, "Usage wakes the pager", woken(r.s.wakePager), c.pages)
		}
	})
}

// fillQueue opens a queue with so many messages of 1000 bytes, and returns it with the memory that each takes.
func (r *idleStore) fillQueue(id backingqueue.ID, o backingqueue.Options, n uint64) (q *queue, each int64) {
	h, _, err := r.s.Open(id, o)
	must.Succeed(r.t, err)
	r.fill(h, 1, n, 1000)
	r.flush()
	return h.(*handle).q, cost(new(testEntry(1, 1000)))
}

func TestPagerBeginsAboveTheBudgetAndFreesASixteenthMore(t *testing.T) {
	for _, durable := range []bool{true, false} {
		withIdleStore(t, smallTotal, func(r *idleStore) {
			r.remove(r.q, 1, 1)
			small, _ := r.fillQueue(2, backingqueue.Options{Durable: durable}, 2)
			large, each := r.fillQueue(3, backingqueue.Options{Durable: durable}, 30)
			wantEqual(r, "queues by memory", len(r.s.byMemory()), 2)
			r.s.SetBudget(32 * each)
			must.Succeed(r.t, r.s.page())
			wantEqual(r, "messages in memory at the budget", large.inRAM, 30)
			r.s.SetBudget(32*each - 16)
			must.Succeed(r.t, r.s.page())
			wantEqual(r, "messages in memory of the small and the large queue", [2]int{small.inRAM, large.inRAM}, [2]int{2, 27})
			freed, err := large.pageOut(2*each, false)
			must.Succeed(r.t, err)
			wantEqual(r, "freed bytes", freed, 2*each)
		})
	}
}

func TestCacheShrinksOnlyBeyondItsLimit(t *testing.T) {
	withIdleStore(t, smallTotal, func(r *idleStore) {
		r.remove(r.q, 1, 1)
		q, each := r.fillQueue(2, backingqueue.Options{Durable: true}, 10)
		for _, c := range []struct {
			cache           int64
			published, keep bool
			left            int
		}{{10 * each, true, false, 10}, {8 * each, true, true, 7}, {6 * each, false, false, 5}} {
			r.s.o.Cache = c.cache
			r.s.published.Store(c.published)
			wantEqual(r, "the page cache keeps the next commit", r.s.keepInPageCache(), c.keep)
			r.s.shrinkCache()
			wantEqual(r, "messages in memory", q.inRAM, c.left)
		}
	})
}

func TestKeptQueuesMayTakeTheRoomAboveATightDisk(t *testing.T) {
	withIdleStore(t, smallTotal, func(r *idleStore) {
		for _, c := range []struct{ room, limit, want int64 }{
			{smallFloor + 5*mib, 0, 5 * mib},
			{smallFloor + 5*mib - 1, 0, 0},
			{smallFloor + 5*mib, smallTotal - 1, 0},
			{smallFloor + 5*mib, smallTotal, 5 * mib}, // no deletion could meet that limit
		} {
			r.d.left.Store(c.room)
			r.s.SetDiskFreeLimit(uint64(c.limit))
			wantEqual(r, "room", r.s.roomForKept(), c.want)
		}
	})
}

func TestKeptQueuesAreGivenUpByRankUnlessOneIsTooLargeByItself(t *testing.T) {
	withIdleStore(t, smallTotal, func(r *idleStore) {
		const room, memory = 100, leastKeptIndexes
		for _, c := range []struct {
			name string
			kept []KeptQueue
			want []backingqueue.ID
		}{
			{"all fit", []KeptQueue{{Stored: 40}, {Stored: 60, Index: memory}}, nil},
			{"the last fills the room", []KeptQueue{{Stored: 1, ByBroker: true}, {Stored: room, ByBroker: true}}, []backingqueue.ID{10}},
			{"the last exceeds the room", []KeptQueue{{Stored: 1, ByBroker: true}, {Stored: room + 1, ByBroker: true}}, []backingqueue.ID{11}},
			{"a user's deletion exceeds the room", []KeptQueue{{Stored: room, ByBroker: true}, {Stored: room + 1}}, nil},
			{"the last fills the memory", []KeptQueue{{Index: 1}, {Index: memory}}, []backingqueue.ID{10}},
			{"the last exceeds the memory", []KeptQueue{{Index: 1}, {Index: memory + 1}}, []backingqueue.ID{11}},
			{"the broker deleted the last", []KeptQueue{{Index: 1}, {Index: memory, ByBroker: true}}, []backingqueue.ID{11}},
		} {
			r.s.keptQueues.byID = map[backingqueue.ID]KeptQueue{}
			for i, k := range c.kept {
				k.ID, k.Rank = backingqueue.ID(10+i), uint64(1+i)
				r.s.keptQueues.byID[k.ID] = k
			}
			r.s.giveUpKept(room)
			var got []backingqueue.ID
			for _, k := range r.s.TakeEvictedQueues() {
				got = append(got, k.ID)
			}
			wantEqual(r, c.name+": given up", got, c.want)
		}
	})
}

func TestOnlyAClosedQueueWithMessagesIsListedAsKept(t *testing.T) {
	withIdleStore(t, smallTotal, func(r *idleStore) {
		empty, _ := r.open(2)
		must.Succeed(r.t, empty.Close())
		wantEqual(r, "both may be kept", r.s.Keep(1, 1, false) && r.s.Keep(2, 2, false), true)
		wantEqual(r, "listed queues", len(r.s.keptQueues.byID), 0)
		must.Succeed(r.t, errors.Join(r.s.Discard(1), r.s.Discard(2), r.s.Discard(3)))
		wantEqual(r, "queues", r.s.IDs(), []backingqueue.ID{1})
	})
}

func TestRemovalOfMoreThanHalfOfAQueueCountsAsAPurge(t *testing.T) {
	for _, c := range []struct {
		removed []backingqueue.Range
		want    pack.Removal
	}{
		{[]backingqueue.Range{{First: 0, Last: 15}}, pack.Gradual},
		{[]backingqueue.Range{{First: 11, Last: 15}, {First: 20, Last: 99}}, pack.AtOnce},
		{[]backingqueue.Range{{First: 1, Last: 3}, {First: 11, Last: 16}}, pack.AtOnce},
	} {
		if got := removalKind(c.removed, 11, 20); got != c.want {
			t.Errorf("the removal of %v from 11 to 20 is of the kind %d, want %d", c.removed, got, c.want)
		}
	}
}

func TestAlarmJustifiesCopiesOnlyIfTheyCanEndIt(t *testing.T) {
	withIdleStore(t, smallTotal, func(r *idleStore) {
		r.fill(r.q, 2, 1, 2*minJournalGain)
		r.remove(r.q, 2, 2)
		r.flush()
		f := r.s.j.Files()[0]
		dead := f.Size - f.LiveBytes
		r.d.restated.Store(dead/2 + 1)
		wantEqual(r, "gain if the states take more than half", r.s.deadInJournal(), 0)
		r.d.restated.Store(100)
		wantEqual(r, "gain", r.s.deadInJournal(), dead-100)
		for _, c := range []struct {
			missing       int64
			packing, want bool
		}{{dead - 100, true, true}, {dead - 99, true, false}, {0, true, false}, {1, false, false}} {
			r.d.missing.Store(c.missing)
			r.s.packing.Store(c.packing)
			wantEqual(r, "the janitor can end the alarm", r.s.canEndAlarm(time.Now()), c.want)
		}
	})
}

func TestPolicyOfAStoreWithRoom(t *testing.T) {
	withIdleStore(t, smallTotal, func(r *idleStore) {
		time.Sleep(burstPause)
		wantEqual(r, "policy", r.s.policy(), pack.Policy{MaxStepBytes: mib, Slack: 3 * mib, SortBelow: r.s.packs.Next() - 4, Now: time.Now()})
	})
}

func TestOnlyACopyThatGainsMuchOrEndsAnAlarmMayUseTheFloor(t *testing.T) {
	withIdleStore(t, smallTotal, func(r *idleStore) {
		r.leaveFree(smallFloor)
		for _, c := range []struct {
			garbage       int64
			blocked, fits bool
		}{{1001, false, true}, {1000, false, false}, {1000, true, true}} {
			p := packOf(3000, c.garbage)
			p.Damaged = true
			_, err := r.s.plan([]pack.Info{p}, pack.Policy{Blocked: c.blocked})
			wantEqual(r, "the copy fits", err == nil, c.fits)
		}
		wantEqual(r, "size of a copy with its index", copySize(pack.Info{Pack: record.Pack{Size: 1000}, IndexSize: 100, Live: 300}), 330)
	})
}

func TestQueueIsCopiedIntoQuarantineAtOnceIfItIsSmallOrTheDiskHasRoom(t *testing.T) {
	withIdleStore(t, smallTotal, func(r *idleStore) {
		small := r.s.smallCopy()
		for _, c := range []struct {
			free, size int64
			copied     bool
		}{
			{2*smallFloor + 2*mib, mib, true},
			{2*smallFloor + 2*mib, mib + 1, false},
			{2 * smallFloor, small, true},
			{2 * smallFloor, small + 1, false},
		} {
			r.leave(c.free)
			copied, err := (&asideMover{s: r.s}).tryAtOnce(c.size, func() error { return nil })
			must.Succeed(r.t, err)
			wantEqual(r, "copied at once", copied, c.copied)
		}
	})
}

func TestBacklogIsMoreThanAFileOrOnATightDiskMoreThanASmallCopy(t *testing.T) {
	withIdleStore(t, smallTotal, func(r *idleStore) {
		wantEqual(r, "an unknown queue has a backlog", r.s.HasBacklog(2), false)
		small := r.s.smallCopy()
		for _, c := range []struct {
			stored      int64
			tight, want bool
		}{{mib, false, false}, {mib + 1, false, true}, {small, true, false}, {small + 1, true, true}} {
			r.q.(*handle).q.stored = c.stored
			r.d.nearAlarm.Store(c.tight)
			wantEqual(r, "the queue has a backlog", r.s.HasBacklog(1), c.want)
		}
	})
}
