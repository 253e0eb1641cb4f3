package queuehost

import (
	"context"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"warren/dataplane/broker/brokertest"
	"warren/dataplane/broker/queues/copyaccess"
	"warren/dataplane/mirror"
	"warren/dataplane/origin"
	"warren/dataplane/queue/protocol"
	"warren/dataplane/storage/backingqueue"
	"warren/metadata/state"
)

// master is the node that a queue's record names, with the epoch.
func (w *world) master(id backingqueue.ID) (string, uint64) {
	q := w.record(id)
	return q.Master, q.Epoch
}

func TestPlannedMove(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		a, c := w.nodes[0], w.nodes[2]
		w.SetPolicy("^q$", `{"ha-mode":"nodes","ha-params":["rabbit@a","b"]}`)
		q := w.declare(a, "q")
		w.synced(q, 2)
		first := c.publish(q, "1")
		remote := Remote{Caller: c.links}
		for node, want := range map[string]string{brokertest.Self: "no synchronised mirror", "c": "no synchronised mirror"} {
			if err := remote.Move(t.Context(), brokertest.Self, uint64(q), node); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("a move from a to %s: %v", node, err)
			}
		}
		if err := remote.Move(t.Context(), "b", uint64(q), brokertest.Self); err == nil || !strings.Contains(err.Error(), copyaccess.ErrNotMaster.Error()) {
			t.Errorf("a move that a mirror is asked for: %v", err)
		}
		w.must(remote.Move(t.Context(), brokertest.Self, uint64(q), "b"))
		w.until("b is master", func() bool { node, epoch := w.master(q); return node == "b" && epoch == 2 })
		second := c.publish(q, "2")
		w.until("clients continue", func() bool { return c.confirmed(q, first) && c.confirmed(q, second) })
		if n := w.nodes[1].messages(q); n != 2 {
			t.Errorf("the new master holds %d messages of 2", n)
		}
	})
}

// A move that is not committed in time is taken back, and a commit that comes later changes nothing.
func TestMoveIsTakenBack(t *testing.T) {
	inWorld(t, 2, func(t *testing.T, w *world) {
		a := w.nodes[0]
		w.SetPolicy("^q$", mirrored)
		q := w.declare(a, "q")
		w.synced(q, 2)
		w.holdBack(func(cmd state.Command) bool { _, transfer := cmd.(*state.TransferMaster); return transfer })
		remote := Remote{Caller: a.links}
		w.must(remote.Move(t.Context(), brokertest.Self, uint64(q), "b"))
		if err := remote.Move(t.Context(), brokertest.Self, uint64(q), "b"); err == nil || !strings.Contains(err.Error(), errMoving.Error()) {
			t.Errorf("a second move: %v", err)
		}
		number := a.publish(q, "1")
		w.until("a continues", func() bool { return a.confirmed(q, number) })
		w.holdBack(nil)
		w.until("the transfer was tried", func() bool { return proposed[*state.TransferMaster](w) > 0 })
		if node, epoch := w.master(q); node != brokertest.Self || epoch != 2 {
			t.Errorf("%s is master in epoch %d", node, epoch)
		}
	})
}

// Policies and a node that stops move masters without being asked.
func TestMastersMoveByThemselves(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		a := w.nodes[0]
		w.SetPolicy("^q$", mirrored)
		w.SetPolicy("^r$", mirrored)
		q, r, alone := w.declare(a, "q"), w.declare(a, "r"), w.declare(a, "alone")
		w.synced(q, 3)
		w.synced(r, 3)
		w.SetPolicy("^q$", `{"ha-mode":"nodes","ha-params":["c"]}`)
		w.until("q is where its policy wants it", func() bool { node, _ := w.master(q); return node == "c" })
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		if left := a.host.HandOverMasters(ctx); left != 0 {
			t.Errorf("%d masters are left", left)
		}
		if node, _ := w.master(r); node != "b" {
			t.Errorf("r is on %s, not on its oldest mirror", node)
		}
		if node, _ := w.master(alone); node != brokertest.Self {
			t.Errorf("a queue without a mirror moved to %s", node)
		}
	})
}

// A mirror that hangs is taken out of the view, the publishers continue, and it does not come back at once.
func TestHangingMirrorIsDropped(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		a, b := w.nodes[0], w.nodes[1]
		w.SetPolicy("^q$", `{"ha-mode":"all","ha-sync-mode":"automatic","ha-mirror-timeout":300}`)
		q := w.declare(a, "q")
		w.synced(q, 3)
		gate := make(chan struct{})
		defer close(gate)
		b.host.copy(q).do(func() error { <-gate; return nil })
		number := a.publish(q, "1")
		w.until("the publisher continues", func() bool { return a.confirmed(q, number) })
		if m, _ := w.record(q).Member("b"); m.State != state.MemberJoining {
			t.Errorf("b is %v", m.State)
		}
		_, err := ask(t.Context(), a.host.copy(q), func() (struct{}, error) { return struct{}{}, a.host.copy(q).leases.admit(b.id) })
		if err == nil || !strings.Contains(err.Error(), "kept out") {
			t.Errorf("b comes back at once: %v", err)
		}
	})
}

// A synchronisation by hand, with a message that needs several frames; nothing is copied while a node is short of memory.
func TestSynchronisation(t *testing.T) {
	inWorld(t, 2, func(t *testing.T, w *world) {
		a, b := w.nodes[0], w.nodes[1]
		q := w.declare(a, "q")
		large := strings.Repeat("0123456789", 3*mirror.DefaultLimits().FrameBytes/10)
		last := a.publish(q, large)
		w.until("it is confirmed", func() bool { return a.confirmed(q, last) })
		w.SetPolicy("^q$", `{"ha-mode":"all"}`)
		w.until("b follows", func() bool { m, _ := w.record(q).Member("b"); return m.State == state.MemberUp })
		remote := Remote{Caller: b.links}
		if _, err := remote.Sync(t.Context(), "b", uint64(q), SyncBegin); err == nil {
			t.Error("a mirror took the wish for a synchronisation")
		}
		a.muted.Store(true)
		if s, err := remote.Sync(t.Context(), brokertest.Self, uint64(q), SyncBegin); err != nil || s.Waiting != 1 {
			t.Errorf("%d mirrors wait for their synchronisation: %v", s.Waiting, err)
		}
		time.Sleep(time.Minute)
		synctest.Wait()
		if n := b.messages(q); n != 0 {
			t.Errorf("%d messages were copied although all batches were lost", n)
		}
		if s, err := remote.Sync(t.Context(), brokertest.Self, uint64(q), SyncCancel); err != nil || !s.Cancelled {
			t.Errorf("cancelled %v: %v", s.Cancelled, err)
		}
		a.muted.Store(false)
		_, err := remote.Sync(t.Context(), brokertest.Self, uint64(q), SyncBegin)
		w.must(err)
		w.synced(q, 2)
		w.must(remote.Move(t.Context(), brokertest.Self, uint64(q), "b"))
		got := b.call(q, func(core *origin.Attachment) (uint64, error) { return core.Get(channel, true) })
		w.until("b delivers", func() bool { return got() != nil })
		if g := got().Get; g == nil || string(g.Message.Body) != large {
			t.Error("b delivers something else than was published to a")
		}
	})
}

// A queue whose copy hangs hides nobody else's figures.
func TestOneCopyHangs(t *testing.T) {
	inWorld(t, 1, func(t *testing.T, w *world) {
		a := w.nodes[0]
		hangs, works := w.declare(a, "hangs"), w.declare(a, "works")
		ids := []uint64{uint64(hangs), 999, uint64(works)}
		w.until("all are masters", func() bool {
			return !slices.ContainsFunc([]backingqueue.ID{hangs, works}, func(id backingqueue.ID) bool { return !a.host.copy(id).master.Load() })
		})
		number := a.publish(works, "1")
		w.until("it is confirmed", func() bool { return a.confirmed(works, number) })
		gate := make(chan struct{})
		defer close(gate)
		a.host.copy(hangs).do(func() error { <-gate; return nil })
		ctx, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
		defer cancel()
		got := figures(ctx, a.host, ids)
		for i, f := range got {
			if f.ID != ids[i] || f.Known != (i == 2) {
				t.Errorf("figures of queue %d: %+v", ids[i], f)
			}
		}
		if got[2].MessagesReady != 1 || got[2].MessagesPersistent != 1 || got[2].MessageBytes != 1 {
			t.Errorf("figures of the queue that works: %+v", got[2])
		}
	})
}

func TestDeletedQueueLeavesNothing(t *testing.T) {
	inWorld(t, 2, func(t *testing.T, w *world) {
		a, b := w.nodes[0], w.nodes[1]
		w.SetPolicy("^q$", mirrored)
		q := w.declare(a, "q")
		w.synced(q, 2)
		number := a.publish(q, "1")
		w.until("it is confirmed", func() bool { return a.confirmed(q, number) })
		w.Must(&state.DeleteQueue{Vhost: "/", Name: "q"})
		w.until("no copy is left", func() bool {
			return len(a.host.all())+len(b.host.all())+len(a.store.IDs())+len(b.store.IDs()) == 0
		})
		if err := (Remote{Caller: a.links}).Move(t.Context(), brokertest.Self, uint64(q), "b"); err == nil || !strings.Contains(err.Error(), copyaccess.ErrNoCopy.Error()) {
			t.Errorf("a move of a queue that is gone: %v", err)
		}
	})
}

// A target asks the source's master which letters will not come again.
func TestForgottenLetters(t *testing.T) {
	inWorld(t, 2, func(t *testing.T, w *world) {
		a, b := w.nodes[0], w.nodes[1]
		w.SetPolicy("^s$", `{"dead-letter-exchange":"x","dead-letter-routing-key":"t"}`)
		s, target := w.declare(a, "s"), w.declare(b, "t")
		a.publish(s, "1")
		a.reject(s)
		w.until("the letter has arrived and its source is gone", func() bool { return b.messages(target) == 1 && a.messages(s) == 0 })
		here := letterQueues{b.host}
		if got := here.Masters(); !slices.Equal(got, []backingqueue.ID{target}) {
			t.Errorf("masters of b: %v", got)
		}
		w.until("the source says that the letter will not come again", func() bool {
			gone, err := here.Forgotten(t.Context(), s, []protocol.Position{{Epoch: 1, Seq: 1}})
			return err == nil && len(gone) == 1
		})
		kept := a.publish(s, "2")
		w.until("another message is there", func() bool { return a.confirmed(s, kept) })
		if gone, _ := here.Forgotten(t.Context(), s, []protocol.Position{{Epoch: 1, Seq: 2}}); len(gone) != 0 {
			t.Error("the source says that a message will not come again that it holds")
		}
		// A master that misses a lease may have a successor, which sends them again; so may one that is down.
		w.SetPolicy("^s$", `{"ha-mode":"all","ha-sync-mode":"automatic"}`)
		w.synced(s, 2)
		a.lease(b, false)
		if gone, _ := here.Forgotten(t.Context(), s, []protocol.Position{{Epoch: 1, Seq: 1}}); len(gone) != 0 {
			t.Error("a master without its leases says that a message will not come again")
		}
		a.lease(b, true)
		w.Must(&state.DeleteQueue{Vhost: "/", Name: "s"})
		if gone, err := here.Forgotten(t.Context(), s, []protocol.Position{{Epoch: 1, Seq: 2}}); err != nil || len(gone) != 1 {
			t.Errorf("a deleted source: %v, %v", gone, err)
		}
	})
}
