package queuehost

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"warren/dataplane/broker/cluster/removals"
	"warren/dataplane/door"
	"warren/dataplane/origin"
	"warren/dataplane/queue/protocol"
	"warren/dataplane/storage/backingqueue"
	"warren/metadata/base/clock"
	"warren/metadata/state"
)

// keep deletes the queue q into a tombstone that lasts an hour.
func (w *world) keep() {
	w.Must(&state.DeleteQueue{Vhost: "/", Name: "q", Keep: &state.Deletion{Until: clock.Exact(time.Now().Add(time.Hour)).Even}})
}

// keepForAnHour is the Config.DeletionRecord of the tests.
func keepForAnHour(_ *state.Queue, r *removals.Removal) *state.Deletion {
	if !r.MayReturn() {
		return nil
	}
	until := clock.Exact(time.Now().Add(time.Hour)).Even
	return &state.Deletion{Cause: r.Cause, Until: until, Messages: r.Persistent(), Counted: !r.Incomplete}
}

func (w *world) tombstone(id backingqueue.ID) (t *state.Tombstone) {
	w.View(func(s *state.State) { t, _ = s.TombstoneOf(uint64(id)) })
	return t
}

func (w *world) undelete(id backingqueue.ID) {
	t := w.tombstone(id)
	cmd := &state.UndeleteQueue{
		Deleted: state.KeptCopy{Tombstone: t.ID, Queue: uint64(id)}, Vhost: "/", Name: "q", As: t.Queues[0].Queue.Declaration(),
	}
	w.View(func(s *state.State) {
		v, _ := s.Vhost("/")
		cmd.SeenPolicies = v.PolicyVersion
	})
	w.undeletions.Add(1)
	w.Must(cmd)
}

// withTwoMessages returns a queue with a copy on each node.
func (w *world) withTwoMessages() backingqueue.ID {
	w.SetPolicy("^q$", mirrored)
	q := w.declare(w.nodes[0], "q")
	w.synced(q, len(w.nodes))
	w.store(w.nodes[0], q, "1")
	w.store(w.nodes[0], q, "2")
	return q
}

func (w *world) copiesOnDisk() (n int) {
	for _, node := range w.all() {
		n += len(node.store.IDs())
	}
	return n
}

// The channel outlives the deletion, and numbers its publishes from 1 again.
func TestUndeletedQueueHasItsMessagesAndTakesNewOnes(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		q := w.withTwoMessages()
		w.keep()
		synctest.Wait()
		w.holdBack(func(cmd state.Command) bool { _, recovers := cmd.(*state.RecoverQueue); return recovers })
		w.undelete(q)
		w.nodes[0].attachment(q).do(func(core *origin.Attachment) { core.Await(w.record(q).Epoch) })
		number := w.nodes[0].publish(q, "3")
		w.holdBack(nil)
		w.until("the queue confirms", func() bool { return w.nodes[0].confirmed(q, number) })
		w.synced(q, 3)
		w.wantBodies(q, "1", "2", "3")
	})
}

// A target must remember the letters of a kept queue, which sends them again after its undeletion.
func TestLettersOfAKeptQueueAreNotForgotten(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		q := w.withTwoMessages()
		w.keep()
		if gone, err := (letterQueues{w.nodes[0].host}).Forgotten(t.Context(), q, []protocol.Position{{Epoch: 1, Seq: 1}}); err != nil || len(gone) > 0 {
			t.Errorf("the letters %v will not come again, %v", gone, err)
		}
	})
}

func TestDeletionAndUndeletionDoNotWaitForAHangingDisk(t *testing.T) {
	inWorld(t, 1, func(t *testing.T, w *world) {
		q, a := w.withTwoMessages(), w.nodes[0]
		heal := a.disk.hang()
		a.publish(q, "unconfirmed")
		synctest.Wait()
		w.keep()
		w.undelete(q)
		w.keep()
		w.undelete(q)
		synctest.Wait()
		heal()
		w.synced(q, 1)
		w.wantBodies(q, "1", "2", "unconfirmed")
	})
}

func TestKeptCopiesAreDeletedWithTheirTombstone(t *testing.T) {
	for name, end := range map[string]func(*world, backingqueue.ID){
		"when their time is over": func(w *world, _ backingqueue.ID) {
			w.nodes[1].set(func(n *node) { n.leader = true })
			time.Sleep(time.Hour - time.Minute)
			if n := w.copiesOnDisk(); n != 2 {
				w.t.Errorf("%d copies are left before their time", n)
			}
		},
		"while they are closing": func(w *world, q backingqueue.ID) { w.Must(&state.ForgetDeleted{Queues: []uint64{uint64(q)}}) },
		"when the queue has returned, and is deleted for good": func(w *world, q backingqueue.ID) {
			w.undelete(q)
			w.Must(&state.DeleteQueue{Vhost: "/", Name: "q", Permanent: true})
		},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, 2, func(t *testing.T, w *world) {
				q := w.withTwoMessages()
				w.keep()
				end(w, q)
				w.until("the copies are deleted", func() bool { return w.copiesOnDisk() == 0 && w.tombstone(q) == nil })
			})
		})
	}
}

func TestNodeReportsTheCopyThatItHasGivenUp(t *testing.T) {
	inWorld(t, 2, func(t *testing.T, w *world) {
		q := w.withTwoMessages()
		w.keep()
		synctest.Wait()
		w.nodes[0].store.CanSpare(1 << 60)
		w.until("the tombstone has one copy", func() bool { return len(w.tombstone(q).Queues[0].Queue.Members) == 1 })
		w.undelete(q)
		w.synced(q, 2)
		w.wantBodies(q, "1", "2")
	})
}

func TestCopyThatWasGivenUpDoesNotPassForAnEmptyQueue(t *testing.T) {
	inWorld(t, 2, func(t *testing.T, w *world) {
		q := w.withTwoMessages()
		w.keep()
		synctest.Wait()
		for _, n := range w.nodes {
			n.store.CanSpare(1 << 60)
		}
		w.undelete(q) // before the nodes have reported
		w.synced(q, 2)
		if w.record(q).LastLossEpoch == 0 {
			t.Error("the queue continues without its messages, and reports no loss")
		}
	})
}

func TestUndeletedQueueIsNotGivenUp(t *testing.T) {
	inWorld(t, 1, func(t *testing.T, w *world) {
		q, a := w.withTwoMessages(), w.nodes[0]
		w.keep()
		synctest.Wait()
		w.undelete(q)
		a.store.CanSpare(1 << 60) // the copy's actor may not have opened the store yet
		if !slices.Contains(a.store.IDs(), q) {
			t.Fatal("the store has deleted the copy")
		}
		w.synced(q, 1)
		w.wantBodies(q, "1", "2")
	})
}

func TestQueueThatWasNeverUsedReturnsWithoutALoss(t *testing.T) {
	inWorld(t, 2, func(t *testing.T, w *world) {
		w.SetPolicy("^q$", `{"ha-mode":"all","ha-promote-on-failure":"when-synced"}`)
		q := w.declare(w.nodes[0], "q")
		w.synced(q, 2)
		w.keep()
		w.undelete(q)
		w.synced(q, 2)
		if w.record(q).LastLossEpoch != 0 {
			t.Error("the queue reports a loss")
		}
	})
}

func TestDeadLetterInFlightStaysInTheKeptQueueOfADeletedVhost(t *testing.T) {
	inWorld(t, 1, func(t *testing.T, w *world) {
		n := w.nodes[0]
		target := w.declare(n, "a") // the first by name is deleted first
		source := w.declareWith(n, "q", door.Table{"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "a"})
		w.synced(target, 1)
		w.store(n, source, "1")
		n.attachment(target).slowDown()
		n.reject(source)
		synctest.Wait()
		deletion := n.call(source, func(core *origin.Attachment) (uint64, error) { return core.PrepareDelete(channel, false, false) })
		w.until("the master has counted its messages", func() bool { return deletion() != nil })
		if r := deletion(); r.Messages+r.Unacked != 1 {
			t.Errorf("a deletion would take the queue for empty: %+v", r)
		}
		w.Must(&state.DeleteVhost{Name: "/", Keep: &state.Deletion{}})
		w.until("the copy is closed", func() bool { return n.host.copy(source) == nil })
		kept, _, err := n.store.Open(source, backingqueue.Options{Durable: true})
		w.must(err)
		if left := kept.Stats().Messages; left != 1 {
			t.Errorf("the kept copy has %d messages", left)
		}
	})
}

func TestAutoDeleteQueueIsKeptWithItsMessages(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		a := w.nodes[0]
		w.SetPolicy("^q$", mirrored)
		q := backingqueue.ID(w.Must(&state.DeclareQueue{Vhost: "/", Name: "q", Durable: true, AutoDelete: true, Node: a.id.Name}).Queue)
		w.synced(q, 3)
		w.store(a, q, "1")
		a.consume(q, origin.Consume{Tag: "t"})
		w.until("the metadata know of the consumer", func() bool { return w.record(q).HadConsumers })
		w.kill(a)
		w.until("the queue is gone", func() bool { return w.record(q) == nil })
		if kept := w.tombstone(q); kept == nil || kept.Deletion.Cause != state.CauseAutoDelete || kept.Deletion.Messages != 1 {
			t.Fatalf("the tombstone is %+v", kept)
		}
		w.undelete(q)
		w.synced(q, 2)
		w.wantBodies(q, "1")
	})
}

func TestLeaderDatesADeletionThatNoMasterHasDescribed(t *testing.T) {
	inWorld(t, 1, func(t *testing.T, w *world) {
		q := w.withTwoMessages()
		w.Must(&state.DeleteQueue{Vhost: "/", Name: "q", Keep: &state.Deletion{Cause: state.CauseExchange}})
		w.nodes[0].set(func(n *node) { n.leader = true })
		time.Sleep(time.Minute)
		if kept := w.tombstone(q); kept == nil || kept.Deletion.IsUndated() || kept.Deletion.Counted {
			t.Errorf("the tombstone is %+v", kept)
		}
	})
}
