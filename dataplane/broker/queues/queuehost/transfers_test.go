package queuehost

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"warren/dataplane/base/memory"
	"warren/dataplane/storage/backingqueue"
)

// backlog declares a queue on a node, and publishes that many messages of a size.
func (w *world) backlog(n *node, name string, messages, size int) backingqueue.ID {
	w.t.Helper()
	q := w.declare(n, name)
	for range messages {
		number := n.publish(q, strings.Repeat("x", size))
		w.until("the message is confirmed", func() bool { return n.confirmed(q, number) })
	}
	return q
}

func (w *world) awaitWaiting(q backingqueue.ID, what string) {
	w.t.Helper()
	w.until("the synchronisation waits for "+what, func() bool { return strings.Contains(w.figures(q).SyncWaitsFor, what) })
}

// throughput sets the limit of set_sync_throughput, which the test can change later.
func throughput(limit *atomic.Uint64, initially uint64) func(*Config) {
	limit.Store(initially)
	return func(cfg *Config) { cfg.SyncThroughput = limit.Load }
}

func TestQueueThatCannotConfirmIsSynchronisedFirst(t *testing.T) {
	var limit atomic.Uint64
	inWorld(t, 2, func(t *testing.T, w *world) {
		a := w.nodes[0]
		first, second, urgent := w.backlog(a, "first", 50, 100), w.backlog(a, "second", 5, 100), w.backlog(a, "urgent", 5, 100)
		w.SetPolicy("^first$", mirrored)
		w.awaitWaiting(first, "set_sync_throughput")
		w.SetPolicy("^second$", mirrored)
		w.awaitWaiting(second, "its turn, as number 2 in the line for b")
		w.SetPolicy("^urgent$", `{"ha-mode":"all","ha-sync-mode":"automatic","ha-min-in-sync":2}`)
		w.synced(urgent, 2)
		if f := w.figures(first); !f.Syncing || w.nodes[1].messages(second) > 0 {
			t.Errorf("the other queues have come first: %+v", f)
		}
		w.synced(first, 2)
		w.synced(second, 2)
		if what := w.figures(second).SyncWaitsFor; what != "" {
			t.Errorf("the synchronised queue waits for %s", what)
		}
	}, onePlace, throughput(&limit, 100))
}

func TestWaitForATurnIsNoStall(t *testing.T) {
	var limit atomic.Uint64
	inWorld(t, 2, func(t *testing.T, w *world) {
		a := w.nodes[0]
		first, second := w.backlog(a, "first", 5, 100), w.backlog(a, "second", 5, 100)
		w.SetPolicy("^first$", mirrored)
		w.awaitWaiting(first, "set_sync_throughput")
		w.SetPolicy("^second$", mirrored)
		time.Sleep(2 * syncStalledAfter)
		if stall := w.figures(first).SyncStall; stall == nil || !strings.Contains(stall.Cause, "set_sync_throughput") {
			t.Errorf("the running synchronisation reports %+v", stall)
		}
		if stall := w.figures(second).SyncStall; stall != nil {
			t.Errorf("the waiting synchronisation reports %+v", stall)
		}
		limit.Store(0)
		time.Sleep(2 * time.Second)
		if held := w.nodes[1].messages(second); held != 5 {
			t.Errorf("2 s after the limit has gone, the mirror holds %d messages of 5", held)
		}
	}, onePlace, throughput(&limit, 1))
}

// timeToMirror returns how long it takes to mirror that many queues of 100 kB.
func timeToMirror(t *testing.T, queues int, configure func(*Config)) (took time.Duration) {
	inWorld(t, 2, func(_ *testing.T, w *world) {
		var all []backingqueue.ID
		for i := range queues {
			all = append(all, w.backlog(w.nodes[0], fmt.Sprint("q", i), 50, 2000))
		}
		began := time.Now()
		w.SetPolicy("^q", mirrored)
		for _, q := range all {
			w.synced(q, 2)
		}
		took = time.Since(began)
	}, configure, func(cfg *Config) { cfg.MirrorLimits.BatchBytes, cfg.MirrorLimits.SmallTransferBytes = 4000, 1 })
	return took
}

func TestQueuesShareTheThroughputOfTheNode(t *testing.T) {
	if took := timeToMirror(t, 6, throughput(new(atomic.Uint64), 100_000)); took < 5500*time.Millisecond || took > 7*time.Second {
		t.Errorf("600 kB at 100 kB a second took %v", took)
	}
}

// Only two queues have a place at a time, but a queue gives its place up while its own limit holds it back.
func TestEachQueueGetsItsOwnThroughput(t *testing.T) {
	if took := timeToMirror(t, 6, func(cfg *Config) { cfg.SyncMaxThroughput = 20_000 }); took < 4500*time.Millisecond || took > 6*time.Second {
		t.Errorf("100 kB for each queue at 20 kB a second took %v", took)
	}
}

func TestLargeMessagesOfSynchronisationsShareAPool(t *testing.T) {
	const size = 1 << 20
	pool := memory.NewPool(size)
	inWorld(t, 2, func(t *testing.T, w *world) {
		a := w.nodes[0]
		first, second := w.backlog(a, "first", 2, size), w.backlog(a, "second", 2, size)
		a.muted.Store(true)
		w.SetPolicy("^first$", mirrored)
		w.until("a message is on its way", func() bool { return pool.Used() >= size })
		w.SetPolicy("^second$", mirrored)
		w.awaitWaiting(second, "memory")
		a.muted.Store(false)
		w.synced(first, 2)
		w.synced(second, 2)
		if used := pool.Used(); used != 0 {
			t.Errorf("%d bytes stay in the pool", used)
		}
	}, func(cfg *Config) { cfg.Pools.Sync = pool })
}

func TestMirrorWithAFullDiskHoldsUpNoOther(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		full := w.nodes[2]
		q := w.backlog(w.nodes[0], "q", 200, 100_000)
		full.disk.Limit(10 << 20)
		began := time.Now()
		w.SetPolicy("^q$", mirrored)
		w.synced(q, 2)
		if took := time.Since(began); took > time.Second {
			t.Errorf("the healthy mirror took %v", took)
		}
		w.awaitWaiting(q, "room on the disk of c")
		full.disk.Limit(1 << 40)
		w.synced(q, 3)
	})
}

func TestSynchronisationStopsShortOfTheDiskAlarm(t *testing.T) {
	for name, cure := range map[string]func(*world){
		"room is made": func(w *world) { w.nodes[1].store.SetDiskFreeLimit(0) },
		"the queue cannot confirm": func(w *world) {
			w.SetPolicy("^q$", `{"ha-mode":"all","ha-sync-mode":"automatic","ha-min-in-sync":2}`)
		},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, 2, func(_ *testing.T, w *world) {
				q, b := w.backlog(w.nodes[0], "q", 5, 100), w.nodes[1]
				u, err := b.store.Usage()
				if err != nil {
					w.t.Fatal(err)
				}
				b.store.SetDiskFreeLimit(u.Free - 1<<20)
				w.SetPolicy("^q$", mirrored)
				w.awaitWaiting(q, "room on the disk of b")
				time.Sleep(20 * syncTick)
				if held := b.messages(q); held > 0 {
					w.t.Errorf("the mirror has taken %d messages", held)
				}
				cure(w)
				time.Sleep(10 * syncTick)
				w.synced(q, 2)
			})
		})
	}
}
