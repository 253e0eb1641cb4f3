package queuehost

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"warren/dataplane/broker/queues/copyaccess"
	"warren/dataplane/mirror/snapshot"
	"warren/dataplane/origin"
	"warren/dataplane/queue/selection"
	"warren/dataplane/storage/backingqueue"
	"warren/metadata/state"
)

// deletion is an operator's request to delete messages of a queue's first epoch.
func deletion(id backingqueue.ID, positions ...uint64) *selection.Batch {
	return &selection.Batch{Queue: uint64(id), Seqs: positions, Epochs: slices.Repeat([]uint64{1}, len(positions))}
}

// move is an operator's request to move the first messages of a queue, each to its target.
func move(id backingqueue.ID, targets ...backingqueue.ID) *selection.Batch {
	b := deletion(id)
	b.Destination = &selection.Destination{To: "target"}
	for i, target := range targets {
		b.Seqs, b.Epochs, b.Targets = append(b.Seqs, uint64(i+1)), append(b.Epochs, 1), append(b.Targets, uint64(target))
	}
	return b
}

// settle has a node carry out an operator's request.
func (n *node) settle(b *selection.Batch) (selection.BatchResult, error) {
	return Remote{Caller: n.links}.Settle(n.w.t.Context(), n.id.Name, b)
}

// wantFates carries out a request, and fails unless its messages meet these fates.
func (n *node) wantFates(b *selection.Batch, want ...selection.Outcome) {
	n.w.t.Helper()
	if got, err := n.settle(b); err != nil || got.RetryReason != "" || !slices.Equal(got.Outcomes, want) {
		n.w.t.Errorf("fates %v, want %v (later: %q, error: %v)", got.Outcomes, want, got.RetryReason, err)
	}
}

// wantLater carries out a request, and fails unless it is put off for this reason.
func (n *node) wantLater(b *selection.Batch, why error) {
	n.w.t.Helper()
	if got, err := n.settle(b); err != nil || len(got.Outcomes) > 0 || got.RetryReason != why.Error() {
		n.w.t.Errorf("answer %+v, error %v, want later: %v", got, err, why)
	}
}

// inBackground runs f, and returns when f has ended or waits. The channel is closed when f has ended.
func inBackground(f func()) <-chan struct{} {
	done := make(chan struct{})
	go func() {
		defer close(done)
		f()
	}()
	synctest.Wait()
	return done
}

func hasEnded(done <-chan struct{}) bool {
	synctest.Wait()
	select {
	case <-done:
		return true
	default:
		return false
	}
}

func TestOperatorDeletesOnlyReadyMessages(t *testing.T) {
	inWorld(t, 2, func(t *testing.T, w *world) {
		a := w.nodes[0]
		w.SetPolicy("^q$", mirrored)
		q := w.declare(a, "q")
		w.synced(q, 2)
		w.fill(a, q, 6)
		a.get(q)
		a.consume(q, origin.Consume{Tag: "c", Prefetch: 1})
		request := deletion(q, 1, 2, 3, 3, 4, 5)
		request.Epochs[4] = 2
		a.wantFates(request, selection.WasGone, selection.WasHeld, selection.Removed, selection.WasGone, selection.WasGone, selection.Removed)
		a.wantFates(deletion(q))
		w.kill(a)
		w.wantBodies(q, "1", "3", "5")
	})
}

func TestOperatorMovesEachMessageToItsTarget(t *testing.T) {
	inWorld(t, 2, func(t *testing.T, w *world) {
		a, b := w.nodes[0], w.nodes[1]
		q, near, far := w.declare(a, "q"), w.declare(a, "near"), w.declare(b, "far")
		w.fill(a, q, 7)
		a.wantFates(deletion(q, 2), selection.Removed)
		a.wantFates(move(q, near, near, near, near, far, near),
			selection.Removed, selection.WasGone, selection.Removed, selection.Removed, selection.Removed, selection.Removed)
		synctest.Wait()
		if remembered, err := (letterQueues{b.host}).Sources(t.Context(), far); err != nil || len(remembered) > 0 {
			t.Errorf("after the move, a target remembers %v: %v", remembered, err)
		}
		w.wantBodies(near, "0", "2", "3", "5")
		w.wantBodies(far, "4")
		w.wantBodies(q, "6")
	})
}

func TestMoveOfSeveralBatchesKeepsTheOrder(t *testing.T) {
	inWorld(t, 1, func(t *testing.T, w *world) {
		a := w.nodes[0]
		q, first, last := w.declare(a, "q"), w.declare(a, "first"), w.declare(a, "last")
		const n = batchMessages + 2
		w.fill(a, q, n)
		a.wantFates(move(q, append(slices.Repeat([]backingqueue.ID{first}, n-1), last)...), slices.Repeat([]selection.Outcome{selection.Removed}, n)...)
		var want []string
		for i := range n {
			want = append(want, fmt.Sprint(i))
		}
		w.wantBodies(first, want[:n-1]...)
		w.wantBodies(last, want[n-1])
		w.wantBodies(q)
	})
}

func TestMessagesStayIfTheirTargetRefusesOrIsDeleted(t *testing.T) {
	inWorld(t, 1, func(t *testing.T, w *world) {
		a := w.nodes[0]
		w.SetPolicy("^small$", `{"max-length":1,"overflow":"reject-publish"}`)
		q, small, deleted := w.declare(a, "q"), w.declare(a, "small"), w.declare(a, "deleted")
		w.fill(a, q, 4)
		a.attachment(deleted).slowDown()
		done := inBackground(func() {
			a.wantFates(move(q, small, small, deleted), selection.Removed, selection.Refused, selection.TargetDeleted)
		})
		time.Sleep(time.Second)
		w.Must(&state.DeleteQueue{Vhost: "/", Name: "deleted"})
		<-done
		w.wantBodies(small, "0")
		w.wantBodies(q, "1", "2", "3")
	})
}

// The mirror that is away has a message which the master has lost. A full queue would drop that message when it returns.
func TestMoveAndRestoreLeaveRoomForAMessageThatMayReturn(t *testing.T) {
	inWorld(t, 2, func(t *testing.T, w *world) {
		a := w.nodes[0]
		w.SetPolicy("^q$", `{"ha-mode":"all","ha-sync-mode":"automatic","max-length":8}`)
		source, q := w.declare(a, "source"), w.declare(a, "q")
		a = w.loseMessageThatAbsentMirrorHas(q)
		w.fill(a, source, 1)
		time.Sleep(5 * time.Second)
		returning := func() uint64 { return figures(t.Context(), a.host, []uint64{uint64(q)})[0].RoomReserved }
		wantEqual(t, "messages that may return", returning(), 1)

		batch := move(source, q)
		batch.NoEviction, batch.Epochs = true, []uint64{w.record(source).Epoch}
		a.wantFates(batch, selection.Refused)
		run, block := w.restoreInto(q, 7), blockOf(1, "restored")
		run.step(snapshot.StepAppend)
		block.NoEviction = true
		wantEqual(t, "why the restore waits", strings.HasPrefix(run.send(block).Waiting, "it keeps room for lost messages"), true)

		w.restart(1)
		w.synced(q, 2)
		wantEqual(t, "messages that may return after the synchronisation", returning(), 0)
		w.wantBodies(q, "0", "1", "2", "damaged here", "0", "1", "2", "last")
	})
}

// While a message is being moved, neither a consumer nor a second operator gets it. A second attempt does not double it.
func TestMoveToATargetThatDoesNotAnswer(t *testing.T) {
	inWorld(t, 1, func(t *testing.T, w *world) {
		a := w.nodes[0]
		q, target := w.declare(a, "q"), w.declare(a, "target")
		w.fill(a, q, 2)
		w.store(a, target, "old")
		arrive := a.attachment(target).slowDown()
		began := time.Now()
		done := inBackground(func() { a.wantFates(move(q, target), selection.Unanswered) })
		a.wantLater(deletion(q, 1), errBeingMoved)
		w.wantBodies(q, "1")
		<-done
		if waited := time.Since(began); waited < TargetTimeout || waited > TargetTimeout+time.Second {
			t.Errorf("the operator was answered after %v", waited)
		}
		arrive()
		again := move(q, target)
		again.IsRetry = true
		a.wantFates(again, selection.Removed)
		w.wantBodies(target, "old", "0")
		w.wantBodies(q)
	})
}

// A message that a mirror has not stored could get another position after a failover, and would then be moved twice.
func TestNothingIsMovedBeforeAllCopiesHaveStoredIt(t *testing.T) {
	inWorld(t, 2, func(t *testing.T, w *world) {
		a := w.nodes[0]
		w.SetPolicy("^q$", patientlyMirrored)
		q, target := w.declare(a, "q"), w.declare(a, "target")
		w.synced(q, 2)
		heal := w.nodes[1].disk.hang()
		a.publish(q, "unconfirmed")
		synctest.Wait()
		if got, err := a.settle(move(q, target)); err == nil || !strings.Contains(err.Error(), errUnsettled.Error()) {
			t.Errorf("answer %+v, error %v", got, err)
		}
		heal()
		w.wantBodies(target)
		w.wantBodies(q, "unconfirmed")
	})
}

func TestMoveIsAnsweredWhenAllCopiesHaveStoredTheRemoval(t *testing.T) {
	inWorld(t, 2, func(t *testing.T, w *world) {
		a := w.nodes[0]
		w.SetPolicy("^q$", patientlyMirrored)
		q, target := w.declare(a, "q"), w.declare(a, "target")
		w.synced(q, 2)
		w.fill(a, q, 1)
		w.store(a, target, "old")
		arrive := a.attachment(target).slowDown()
		done := inBackground(func() { a.wantFates(move(q, target), selection.Removed) })
		w.until("the target has the message", func() bool { return a.messages(target) == 2 })
		heal := w.nodes[1].disk.hang()
		arrive()
		time.Sleep(TargetTimeout + time.Second)
		if hasEnded(done) {
			t.Error("the operator was answered while a mirror's disk had the message")
		}
		heal()
		<-done
		w.wantBodies(q)
	})
}

func TestOnlyAMasterWithItsLeasesSettlesMessages(t *testing.T) {
	inWorld(t, 2, func(t *testing.T, w *world) {
		a, b := w.nodes[0], w.nodes[1]
		w.SetPolicy("^q$", mirrored)
		q := w.declare(a, "q")
		w.synced(q, 2)
		w.fill(a, q, 1)
		if got, err := b.settle(deletion(q, 1)); err != nil || got.RetryReason == "" {
			t.Errorf("a mirror answers %+v, %v", got, err)
		}
		a.wantLater(deletion(999, 1), copyaccess.ErrNoCopy)
		a.lease(b, false)
		time.Sleep(2 * time.Second)
		a.wantLater(deletion(q, 1), errUnsettled)
		a.lease(b, true)
		w.wantBodies(q, "0")
	})
}

func TestMalformedRequestToSettleChangesNothing(t *testing.T) {
	inWorld(t, 1, func(t *testing.T, w *world) {
		a := w.nodes[0]
		q := w.declare(a, "q")
		w.fill(a, q, 1)
		noEpochs, noTargets := deletion(q, 1), move(q, q)
		noEpochs.Epochs, noTargets.Targets = nil, nil
		for name, request := range map[string]*selection.Batch{
			"no epochs": noEpochs, "no targets": noTargets, "too long": deletion(q, slices.Repeat([]uint64{1}, selection.StepMessages+1)...),
		} {
			if got, err := a.settle(request); err == nil {
				t.Errorf("%s: answer %+v", name, got)
			}
		}
		w.wantBodies(q, "0")
	})
}

// A copy that is away still has the message. It loses its right to continue the queue.
func TestMoveWhileACopyIsInTheReserve(t *testing.T) {
	inWorld(t, 2, func(t *testing.T, w *world) {
		a := w.nodes[0]
		w.SetPolicy("^q$", `{"ha-mode":"all","ha-sync-mode":"automatic","ha-min-in-sync":2}`)
		q, target := w.declare(a, "q"), w.declare(a, "target")
		w.synced(q, 2)
		w.fill(a, q, 2)
		w.kill(w.nodes[1])
		time.Sleep(5 * time.Second)
		a.wantFates(deletion(q, 9), selection.WasGone)
		if !w.record(q).InReserve("b") {
			t.Fatal("b is not in the reserve, although nothing was removed")
		}
		a.wantFates(move(q, target), selection.Removed)
		if w.record(q).InReserve("b") {
			t.Error("b is still in the reserve")
		}
		synctest.Wait()
		a.wantFates(move(q, target, target), selection.WasGone, selection.Removed)
		w.wantBodies(target, "0", "1")
	})
}

// The old master's node stops sending the message, and the operator's second attempt at the successor does not double it.
func TestMasterChangesDuringAMove(t *testing.T) {
	inWorld(t, 2, func(t *testing.T, w *world) {
		a, b := w.nodes[0], w.nodes[1]
		w.SetPolicy("^q$", mirrored)
		q, target := w.declare(a, "q"), w.declare(a, "target")
		w.synced(q, 2)
		w.fill(a, q, 1)
		w.store(b, target, "old")
		arrive := a.attachment(target).slowDown()
		done := inBackground(func() {
			if got, err := a.settle(move(q, target)); err == nil {
				t.Errorf("the old master answers %+v", got)
			}
		})
		w.until("the target has the message", func() bool { return a.messages(target) == 2 })
		w.must(Remote{Caller: a.links}.Move(t.Context(), a.id.Name, uint64(q), "b"))
		<-done
		w.until("b is master", func() bool { return w.isActingMaster(q) == b })
		a.attachment(target).do(func(core *origin.Attachment) {
			if !core.Idle() {
				t.Error("the old master's node goes on sending the message")
			}
		})
		arrive()
		again := move(q, target)
		again.IsRetry = true
		b.wantFates(again, selection.Removed)
		w.wantBodies(target, "old", "0")
	})
}

func TestMoveHasOnlySoManyBytesUnderWay(t *testing.T) {
	inWorld(t, 1, func(t *testing.T, w *world) {
		a := w.nodes[0]
		q, target := w.declare(a, "q"), w.declare(a, "target")
		const fit = selection.StepBytes / batchBytes
		for range fit + 1 {
			w.store(a, q, strings.Repeat("x", batchBytes))
		}
		a.attachment(target).slowDown()
		a.wantFates(move(q, slices.Repeat([]backingqueue.ID{target}, fit+1)...), slices.Repeat([]selection.Outcome{selection.Unanswered}, fit)...)
	})
}
