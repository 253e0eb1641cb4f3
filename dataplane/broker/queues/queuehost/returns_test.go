package queuehost

import (
	"sync/atomic"
	"testing"
	"time"

	"warren/dataplane/storage/backingqueue"
)

// This file tests the return of a backlog after an unsynchronised mirror has taken over.

// strandedBacklog stores a backlog on the first node, gives the queue mirrors that are not synchronised, and kills that node.
func (w *world) strandedBacklog(messages, size int) backingqueue.ID {
	w.t.Helper()
	q := w.backlog(w.nodes[0], "q", messages, size)
	w.SetPolicy("^q$", `{"ha-mode":"all"}`)
	time.Sleep(time.Second)
	w.kill(w.nodes[0])
	w.until("the mirror is master", func() bool { return w.isActingMaster(q) == w.nodes[1] })
	return q
}

func TestBacklogThatIsLargerThanTheFreeSpaceDrainsThroughTheDisk(t *testing.T) {
	const messages, size = 300, 100_000
	inWorld(t, 2, func(t *testing.T, w *world) {
		b := w.nodes[1]
		q := w.strandedBacklog(messages, size)
		b.disk.Limit(200 << 20)
		usage, err := b.store.Usage()
		w.must(err)
		limit := uint64(0)
		for step := uint64(usage.Free); step > 1<<20; step /= 2 { // the highest limit that leaves room for a third of the backlog
			if b.store.SetDiskFreeLimit(limit + step); b.store.CanSpare(messages * size / 3) {
				limit += step
			}
		}
		b.store.SetDiskFreeLimit(limit)
		w.restart(0)
		w.awaitWaiting(q, "room on the disk of b")
		time.Sleep(time.Minute)
		if held := b.messages(q); held == 0 || held > messages/2 {
			t.Errorf("%d of %d messages have returned to a disk with room for a third", held, messages)
		}
		for got, began := 0, time.Now(); got < messages; got += len(w.bodies(q)) {
			_, err := b.store.Usage() // as the node does, which wakes the janitor of a tight disk
			w.must(err)
			if time.Sleep(time.Second); time.Since(began) > 10*time.Minute {
				t.Fatalf("only %d of %d messages were delivered", got, messages)
			}
		}
		wantEqual(t, "lost messages", w.figures(q).Lost, 0)
	})
}

func TestReturningBacklogKeepsToBothLimitsOfThroughput(t *testing.T) {
	for name, limit := range map[string]func(*Config){
		"the node's":  throughput(new(atomic.Uint64), 20_000),
		"the queue's": func(cfg *Config) { cfg.SyncMaxThroughput = 20_000 },
	} {
		inWorld(t, 2, func(t *testing.T, w *world) {
			q := w.strandedBacklog(50, 2000)
			w.restart(0)
			began := time.Now()
			w.until("the backlog is back", func() bool { return w.nodes[1].messages(q) == 50 })
			if took := time.Since(began); took < 4500*time.Millisecond || took > 7*time.Second {
				t.Errorf("100 kB at %s limit of 20 kB a second took %v", name, took)
			}
		}, limit, func(cfg *Config) { cfg.MirrorLimits.BatchBytes = 4000 })
	}
}
