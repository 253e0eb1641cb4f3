package queuehost

import (
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"warren/dataplane/broker/queues/copyaccess"
	"warren/dataplane/message"
	"warren/dataplane/mirror/snapshot"
	"warren/dataplane/storage/backingqueue"
)

// patientlyMirrored is a policy under which a mirror whose disk hangs stays in the view.
const patientlyMirrored = `{"ha-mode":"all","ha-sync-mode":"automatic","ha-mirror-timeout":3600000}`

// A step of a restore waits for at most restoreWait, and has up to restoreSteps writes of restoreStep bytes in flight.
const restoreWait, restoreSteps, restoreStep = 2 * time.Second, 2, 512 << 10

// backups serves the backups and restores of a node that has no resource alarm.
func (n *node) backups() copyaccess.Backups {
	return copyaccess.Backups{Copies: n.host.Copies(), Sessions: &snapshot.Sessions{}, Blocked: func() bool { return false }}
}

// restoreRun plays the tool that restores one queue.
type restoreRun struct {
	copyaccess.Backups
	w       *world
	queue   backingqueue.ID
	session uint64
}

// restoreInto begins a run of the tool at the queue's master.
func (w *world) restoreInto(id backingqueue.ID, session uint64) *restoreRun {
	w.t.Helper()
	w.until("the master serves", func() bool {
		master := w.isActingMaster(id)
		if master == nil {
			return false
		}
		_, err := master.backups().Restore(w.t.Context(), snapshot.RestoreRequest{Queue: uint64(id), Step: snapshot.StepStatus})
		return err == nil
	})
	return &restoreRun{w.isActingMaster(id).backups(), w, id, session}
}

func (r *restoreRun) try(request snapshot.RestoreRequest) (snapshot.Progress, error) {
	request.Session, request.Queue, request.Source = r.session, uint64(r.queue), 1
	return r.Restore(r.w.t.Context(), request)
}

func (r *restoreRun) send(request snapshot.RestoreRequest) snapshot.Progress {
	r.w.t.Helper()
	p, err := r.try(request)
	r.w.must(err)
	return p
}

func (r *restoreRun) step(step snapshot.Step) snapshot.Progress {
	r.w.t.Helper()
	return r.send(snapshot.RestoreRequest{Step: step})
}

// blockOf is the request that writes messages under the numbers from first on, which are also their positions in the backup.
func blockOf(first uint64, bodies ...string) snapshot.RestoreRequest {
	r := snapshot.RestoreRequest{Step: snapshot.StepWrite, First: first, After: first - 1}
	for i, body := range bodies {
		r.Positions.Add(first + uint64(i))
		r.Data = snapshot.AppendRecord(r.Data, first+uint64(i), &message.Message{Body: []byte(body), Persistent: true})
	}
	r.Size = len(r.Data)
	return r
}

// wantBodies empties a queue, and fails unless it held these messages in this order.
func (w *world) wantBodies(id backingqueue.ID, want ...string) {
	w.t.Helper()
	if got := w.bodies(id); !slices.Equal(got, want) {
		w.t.Errorf("queue %s holds %.40q, want %.40q", w.record(id).Name, got, want)
	}
}

func wantProgress(t *testing.T, when string, got, want snapshot.Progress) {
	t.Helper()
	if got != want {
		t.Errorf("%s: progress %+v, want %+v", when, got, want)
	}
}

// The tool repeats blocks whose answers it has missed, also at the next master. Each message arrives once.
func TestRestoreContinuesAfterAFailover(t *testing.T) {
	inWorld(t, 2, func(t *testing.T, w *world) {
		w.SetPolicy("^q$", mirrored)
		q := w.declare(w.nodes[0], "q")
		w.synced(q, 2)
		run := w.restoreInto(q, 7)
		wantProgress(t, "begin", run.step(snapshot.StepBegin), snapshot.Progress{Begun: true})
		two := snapshot.Progress{Begun: true, Number: 2, Messages: 2}
		began := time.Now()
		wantProgress(t, "the first block", run.send(blockOf(1, "one", "two")), two)
		wantProgress(t, "the same block again", run.send(blockOf(1, "one", "two")), two)
		if waited := time.Since(began); waited > 0 {
			t.Errorf("a queue with room has made the tool wait for %v", waited)
		}
		wantProgress(t, "settle", run.step(snapshot.StepSettle), two)

		w.kill(w.nodes[0])
		run = w.restoreInto(q, 7)
		wantProgress(t, "a repeated beginning", run.step(snapshot.StepReplace), two)
		wantProgress(t, "an overlapping block", run.send(blockOf(2, "two", "three")), snapshot.Progress{Begun: true, Number: 3, Messages: 3})
		if p := run.step(snapshot.StepEnd); !p.Begun || p.Account.Held != 3 || p.Newest != 3 {
			t.Errorf("at the end: %+v", p)
		}
		if p := run.step(snapshot.StepStatus); p.Begun || p.Others != 3 {
			t.Errorf("after the end: %+v", p)
		}
		w.wantBodies(q, "one", "two", "three")
	})
}

func TestRestoreIntoAQueueThatHasMessages(t *testing.T) {
	for step, want := range map[snapshot.Step][]string{
		snapshot.StepBegin: {"old"}, snapshot.StepAppend: {"old", "new"}, snapshot.StepReplace: {"new"},
	} {
		inWorld(t, 1, func(t *testing.T, w *world) {
			q := w.declare(w.nodes[0], "q")
			w.store(w.nodes[0], q, "old")
			run := w.restoreInto(q, 7)
			if p := run.step(step); p.Begun != (step != snapshot.StepBegin) {
				t.Errorf("%s: %+v", step, p)
			}
			if p := run.send(blockOf(1, "new")); p.Waiting != "" || p.Messages != len(want) {
				t.Errorf("a block after %s: %+v", step, p)
			}
			w.wantBodies(q, want...)
		})
	}
}

// A tool that has planned for itself alone does not begin if another restore has begun or ended since it looked.
func TestRestoreThatWasPlannedAloneKeepsItsTurn(t *testing.T) {
	inWorld(t, 1, func(t *testing.T, w *world) {
		q := w.declare(w.nodes[0], "q")
		first, second := w.restoreInto(q, 1), w.restoreInto(q, 2)
		begins := func(run *restoreRun, turn uint64) bool {
			return run.send(snapshot.RestoreRequest{Step: snapshot.StepAppend, IfTurnUnchanged: true, Turn: turn}).Begun
		}
		if !begins(first, 5) {
			t.Error("a master that has seen no restore refuses the turn of its predecessor")
		}
		if begins(second, 0) {
			t.Error("a restore begins although another has begun since it looked")
		}
		turn := second.step(snapshot.StepStatus).Turn
		first.step(snapshot.StepEnd)
		if begins(second, turn) {
			t.Error("a restore begins although another has ended since it looked")
		}
		if !begins(second, second.step(snapshot.StepStatus).Turn) {
			t.Error("a restore does not begin in its turn")
		}
		if !first.step(snapshot.StepAppend).Begun {
			t.Error("a restore that need not be alone does not begin")
		}
	})
}

func TestRestoreLeavesNoGapUnlessTheToolSkips(t *testing.T) {
	inWorld(t, 1, func(t *testing.T, w *world) {
		q := w.declare(w.nodes[0], "q")
		run := w.restoreInto(q, 7)
		run.step(snapshot.StepBegin)
		run.send(blockOf(1, "one"))
		late := blockOf(3, "three")
		wantProgress(t, "a block after a gap", run.send(late), snapshot.Progress{Begun: true, Number: 1, Messages: 1})
		late.After = 1
		wantProgress(t, "a block after a skipped one", run.send(late), snapshot.Progress{Begun: true, Number: 3, Messages: 2})
		w.wantBodies(q, "one", "three")
	})
}

func TestRestoredBlockMayComeInPieces(t *testing.T) {
	inWorld(t, 1, func(t *testing.T, w *world) {
		a := w.nodes[0]
		q := w.declare(a, "q")
		run := w.restoreInto(q, 7)
		run.step(snapshot.StepBegin)
		head := blockOf(1, "fresh", "delivered")
		head.Redelivered.Add(2)
		tail := head
		head.Data, tail.Data, tail.Offset = head.Data[:5], head.Data[5:], 5
		wantProgress(t, "the first piece", run.send(head), snapshot.Progress{})
		wantProgress(t, "the last piece", run.send(tail), snapshot.Progress{Begun: true, Number: 2, Messages: 2})
		if first, second := a.get(q), a.get(q); first.Redelivered || !second.Redelivered {
			t.Errorf("redelivered: %t and %t, want the second message only", first.Redelivered, second.Redelivered)
		}
	})
}

func TestBadRequestsOfARestoreChangeNothing(t *testing.T) {
	inWorld(t, 2, func(t *testing.T, w *world) {
		w.SetPolicy("^q$", mirrored)
		q := w.declare(w.nodes[0], "q")
		w.synced(q, 2)
		run := w.restoreInto(q, 7)
		run.step(snapshot.StepBegin)
		backwards, incomplete, oversized := blockOf(1, "one"), blockOf(1, "one"), blockOf(1, "one")
		backwards.After = 1
		incomplete.Positions.Add(2)
		oversized.Size--
		for want, request := range map[string]snapshot.RestoreRequest{
			"which is not after": backwards, "1 of 2 messages": incomplete, "does not fit": oversized, "unknown step": {Step: "guess"},
		} {
			if _, err := run.try(request); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("error %v, want %q", err, want)
			}
		}
		atMirror := &restoreRun{w.nodes[1].backups(), w, q, 7}
		for _, request := range []snapshot.RestoreRequest{{Step: snapshot.StepStatus}, {Step: snapshot.StepBegin}, {Step: snapshot.StepEnd}, blockOf(1, "one")} {
			if _, err := atMirror.try(request); !errors.Is(err, copyaccess.ErrNotMaster) {
				t.Errorf("%s at a mirror: %v", request.Step, err)
			}
		}
		run.queue = 999
		if _, err := run.try(blockOf(1, "one")); !errors.Is(err, copyaccess.ErrNoCopy) {
			t.Errorf("a queue that does not exist: %v", err)
		}
		w.wantBodies(q)
	})
}

func TestRestoreAccountsForItsMessagesAndRewindsOnlyThose(t *testing.T) {
	inWorld(t, 1, func(t *testing.T, w *world) {
		a := w.nodes[0]
		q := w.declare(a, "q")
		run := w.restoreInto(q, 7)
		run.step(snapshot.StepBegin)
		run.send(blockOf(1, "a", "bb", "ccc"))
		w.store(a, q, "other")
		a.get(q)
		account := snapshot.RestoreCounts{Held: 2, Consumed: 1}
		wantProgress(t, "look", run.step(snapshot.StepStatus),
			snapshot.Progress{Begun: true, Number: 3, Messages: 3, Others: 1, Bytes: 10, Next: 5, Turn: 1, Account: account})
		wantProgress(t, "count", run.step(snapshot.StepCount), snapshot.Progress{Begun: true, Number: 3, Messages: 3, Newest: 3, Account: account})
		wantProgress(t, "rewind", run.step(snapshot.StepRewind), snapshot.Progress{Begun: true, Messages: 1})
		w.wantBodies(q, "other")
	})
}

func TestRestoreHoldsDeadLettersUntilItForwardsThem(t *testing.T) {
	inWorld(t, 1, func(t *testing.T, w *world) {
		a := w.nodes[0]
		w.SetPolicy("^q$", `{"max-length":1,"dead-letter-exchange":"x","dead-letter-routing-key":"t"}`)
		q, target := w.declare(a, "q"), w.declare(a, "t")
		run := w.restoreInto(q, 7)
		run.send(snapshot.RestoreRequest{Step: snapshot.StepBegin, Hold: true})
		run.send(blockOf(1, "one", "two"))
		time.Sleep(time.Second)
		w.wantBodies(target)
		run.step(snapshot.StepForward)
		time.Sleep(time.Second)
		w.wantBodies(target, "one")
	})
}

func TestRestoreWaitsDuringAnAlarm(t *testing.T) {
	inWorld(t, 1, func(t *testing.T, w *world) {
		run := w.restoreInto(w.declare(w.nodes[0], "q"), 7)
		var alarm atomic.Bool
		run.Blocked = alarm.Load
		run.step(snapshot.StepBegin)
		alarm.Store(true)
		began := time.Now()
		wantProgress(t, "during the alarm", run.send(blockOf(1, "one")), snapshot.Progress{Begun: true, Waiting: "a memory or disk alarm blocks publishers"})
		if waited := time.Since(began); waited < restoreWait || waited > restoreWait*5/4 {
			t.Errorf("the tool was told of the alarm after %v", waited)
		}
		time.AfterFunc(restoreWait/2, func() { alarm.Store(false) })
		wantProgress(t, "when the alarm ends", run.send(blockOf(1, "one")), snapshot.Progress{Begun: true, Number: 1, Messages: 1})
	})
}

// Little is on its way to a slow disk at a time, so that the confirms of other queues do not wait behind a restore.
func TestRestoreKeepsPaceWithTheSlowestCopy(t *testing.T) {
	inWorld(t, 2, func(t *testing.T, w *world) {
		w.SetPolicy("^q$", patientlyMirrored)
		q := w.declare(w.nodes[0], "q")
		w.synced(q, 2)
		run := w.restoreInto(q, 7)
		run.step(snapshot.StepBegin)
		const underWay = 2 * restoreSteps
		block := blockOf(1, slices.Repeat([]string{strings.Repeat("x", restoreStep/2)}, underWay+1)...)
		heal := w.nodes[1].disk.hang()
		waiting := snapshot.Progress{Begun: true, Number: underWay, Messages: underWay, Waiting: "a copy of the queue is slow or has no room"}
		wantProgress(t, "write while a disk hangs", run.send(block), waiting)
		wantProgress(t, "settle while a disk hangs", run.step(snapshot.StepSettle), waiting)
		heal()
		wantProgress(t, "afterwards", run.send(block), snapshot.Progress{Begun: true, Number: underWay + 1, Messages: underWay + 1})
	})
}

func TestRestoreWaitsOnlyForCopiesThatTheQueueCanGet(t *testing.T) {
	inWorld(t, 2, func(t *testing.T, w *world) {
		a := w.nodes[0]
		w.SetPolicy("^q$", `{"ha-mode":"all","ha-sync-mode":"automatic","ha-min-in-sync":2}`)
		w.SetPolicy("^greedy$", `{"ha-mode":"all","ha-sync-mode":"automatic","ha-min-in-sync":3}`)
		q, greedy := w.declare(a, "q"), w.declare(a, "greedy")
		w.synced(q, 2)
		w.synced(greedy, 2)
		run := w.restoreInto(greedy, 7)
		run.step(snapshot.StepBegin)
		wantProgress(t, "with too few nodes", run.send(blockOf(1, "one")), snapshot.Progress{Begun: true, Number: 1, Messages: 1})

		run, second := w.restoreInto(q, 7), w.restoreInto(q, 8)
		run.step(snapshot.StepBegin)
		w.kill(w.nodes[1])
		time.Sleep(5 * time.Second)
		began := time.Now()
		wantProgress(t, "write", run.send(blockOf(1, "one")), snapshot.Progress{Begun: true, Waiting: snapshot.WaitingForSync})
		wantProgress(t, "begin", second.step(snapshot.StepBegin), snapshot.Progress{Waiting: snapshot.WaitingForSync})
		if waited := time.Since(began); waited > 0 {
			t.Errorf("the tool was told of the missing copy after %v", waited)
		}
	})
}

func TestRestoreIntoABoundedQueue(t *testing.T) {
	for name, c := range map[string]struct {
		spare, exempt bool
		waiting       string
		want          []string
	}{
		"pushes others out": {want: []string{"one", "two"}},
		"spares others":     {spare: true, waiting: snapshot.WaitingForRoom, want: []string{"old", "one"}},
		"exceeds the limit": {exempt: true, want: []string{"old", "one", "two"}},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, 1, func(t *testing.T, w *world) {
				w.SetPolicy("^q$", `{"max-length":2}`)
				q := w.declare(w.nodes[0], "q")
				w.store(w.nodes[0], q, "old")
				run := w.restoreInto(q, 7)
				run.step(snapshot.StepAppend)
				block := blockOf(1, "one", "two")
				block.NoEviction, block.ExceedLimit = c.spare, c.exempt
				if p := run.send(block); p.Waiting != c.waiting {
					t.Errorf("the restore waits for %q, want %q", p.Waiting, c.waiting)
				}
				w.wantBodies(q, c.want...)
			})
		})
	}
}

func TestRestoreWaitsForABlockingSynchronisation(t *testing.T) {
	const size = 10 << 10
	inWorld(t, 2, func(t *testing.T, w *world) {
		q := w.declare(w.nodes[0], "q")
		run := w.restoreInto(q, 7)
		run.step(snapshot.StepBegin)
		run.send(blockOf(1, slices.Repeat([]string{strings.Repeat("x", size)}, 20)...))
		run.step(snapshot.StepSettle) // a new mirror gets messages that are not on disk yet at once, without a synchronisation
		w.SetPolicy("^q$", `{"ha-mode":"all","ha-sync-mode":"automatic","ha-sync-strategy":"blocking"}`)
		w.until("the copy has begun", func() bool { return w.nodes[1].messages(q) > 0 })
		waiting := snapshot.Progress{Begun: true, Number: 20, Messages: 20, Waiting: "the queue is being synchronised"}
		for _, request := range []snapshot.RestoreRequest{blockOf(21, "more"), {Step: snapshot.StepSettle}, {Step: snapshot.StepEnd}} {
			wantProgress(t, string(request.Step), run.send(request), waiting)
		}
		if p := run.step(snapshot.StepStatus); p.Waiting != "" || p.Account.Held != 20 {
			t.Errorf("look: %+v", p)
		}
	}, func(c *Config) { c.SyncMaxThroughput, c.SyncBatch = size, 1 })
}
