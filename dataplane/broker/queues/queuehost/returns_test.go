package queuehost

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"warren/dataplane/storage/backingqueue"
	"warren/metadata/state"
)

// This file tests the return of a backlog after an unsynchronised mirror has taken over.

// strandedBacklog stores a backlog on the first node, gives the queue mirrors that are not synchronised, and kills that node.
func (w *world) strandedBacklog(messages, size int) backingqueue.ID {
	w.t.Helper()
	q := w.backlog(w.nodes[0], "q", messages, size)
	w.SetPolicy("^q$", `{"ha-mode":"all"}`)
	time.Sleep(time.Second)
	w.kill(w.nodes[0])
	w.until("a mirror is master", func() bool { return w.isActingMaster(q) != nil })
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
			time.Sleep(time.Second)
			if time.Since(began) > 10*time.Minute {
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

func TestPromotedMirrorReportsThatItWasFollowing(t *testing.T) {
	inWorld(t, 2, func(t *testing.T, w *world) {
		q := w.strandedBacklog(1, 1)
		w.until("the record has no gap", func() bool { return w.record(q).LastGapEpoch() == 0 })
		wantEqual(t, "reports", proposed[*state.ReportFollowing](w), 1)
	})
}

// The master's copy stands still from the moment at which the mirror is admitted, so the mirror is in the view without its baseline.
func TestMirrorThatWasNotFollowingLeavesTheQueueToItsOldMaster(t *testing.T) {
	for _, answers := range []bool{false, true} { // a master's node that still answers makes the mirror a fallback
		inWorld(t, 2, func(t *testing.T, w *world) {
			a := w.nodes[0]
			q := w.mirroredQueue(3)
			w.kill(w.nodes[1])
			w.bodies(q)
			w.holdBack(func(cmd state.Command) bool { _, is := cmd.(*state.MirrorReady); return is })
			b := w.restart(1)
			time.Sleep(time.Second)
			a.close()
			w.Must(&state.MirrorReady{Queue: uint64(q), Node: "b", Incarnation: b.id.Incarnation})
			synctest.Wait()
			w.holdBack(nil)
			w.Must(&state.NodesDown{Nodes: []state.DownNode{{Node: a.id.Name, Incarnation: 1, Reason: state.ReasonFailure, Answers: answers}}})
			time.Sleep(2 * b.host.cfg.RecoveryWait)
			wantEqual(t, "status without the old master", w.record(q).Status, state.QueueDown)
			w.restart(0)
			w.synced(q, 2)
			wantEqual(t, "acknowledged messages that are back", w.bodies(q), nil)
			wantEqual(t, "epoch of the last loss", w.record(q).LastLossEpoch, 0)
		})
	}
}

func TestHolderThatCannotBeFilledIsReleasedAndLeaves(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		q := w.strandedBacklog(5, 100)
		w.fill(w.nodes[1], q, 5)
		a := w.reopen(0)
		usage, err := a.store.Usage()
		w.must(err)
		a.store.SetDiskFreeLimit(usage.Free)
		w.Must(&state.NodeUp{Node: a.id.Name, Incarnation: a.id.Incarnation, Versions: state.Versions{Features: state.SupportedFeatures()}})
		w.until("no member is a holder", func() bool { return len(w.record(q).Holders()) == 0 })
		wantEqual(t, "messages of the master and of the full node", []int{w.isActingMaster(q).messages(q), a.messages(q)}, []int{10, 5})
		w.SetPolicy("^q$", `{"ha-mode":"nodes","ha-params":["b","c"]}`)
		w.until("the full node has given its copy up", func() bool { return a.host.copy(q) == nil })
	})
}

func TestHolderIsNotReleasedWhileItHasMessagesToGive(t *testing.T) {
	inWorld(t, 2, func(t *testing.T, w *world) {
		q, b := w.strandedBacklog(5, 100), w.nodes[1]
		usage, err := b.store.Usage()
		w.must(err)
		b.store.SetDiskFreeLimit(usage.Free)
		a := w.restart(0)
		time.Sleep(time.Minute)
		wantEqual(t, "holders", w.record(q).Holders(), []string{a.id.Name})
	})
}

func TestUnknownLossEndsAlthoughTheNewMasterHasRestarted(t *testing.T) {
	inWorld(t, 2, func(t *testing.T, w *world) {
		q := w.mirroredQueue(3)
		w.kill(w.nodes[1])
		w.kill(w.nodes[0])
		b := w.restart(1)
		w.Must(&state.PromoteMirror{Queue: uint64(q), Epoch: w.record(q).Epoch, Node: "b", Incarnation: b.id.Incarnation})
		w.synced(q, 1)
		wantEqual(t, "the loss is unknown", w.figures(q).LostMore, true)
		w.restart(1)
		w.synced(q, 1)
		w.restart(0)
		w.synced(q, 2)
		wantEqual(t, "the loss is still unknown", w.figures(q).LostMore, false)
	})
}
