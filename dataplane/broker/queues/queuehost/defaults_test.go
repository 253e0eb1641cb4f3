package queuehost

import (
	"slices"
	"strings"
	"testing"
	"time"

	"warren/dataplane/origin"
	"warren/dataplane/storage/backingqueue"
	"warren/metadata/state"
)

const (
	plainAll = `{"ha-mode":"all"}`
	plainTwo = `{"ha-mode":"exactly","ha-params":2}`
)

// withoutBacklog returns a queue whose unsynchronised mirror b has taken over. The dead master had seven more messages than b's two.
func (w *world) withoutBacklog() backingqueue.ID {
	a, b := w.nodes[0], w.nodes[1]
	q := w.declare(a, "q")
	w.fill(a, q, 7)
	w.SetPolicy("^q$", plainAll)
	w.until("b follows", func() bool { return len(w.record(q).View()) == 2 })
	w.fill(a, q, 2)
	w.kill(a)
	w.until("b continues", func() bool { return w.isActingMaster(q) == b })
	return q
}

func TestBacklogReturnsAfterAPromotion(t *testing.T) {
	for name, policy := range map[string]string{"under the same policy": plainAll, "without mirrors": `{"max-length":100}`} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, 2, func(t *testing.T, w *world) {
				q := w.withoutBacklog()
				w.SetPolicy("^q$", policy)
				a := w.restart(0)
				w.until("the backlog is back", func() bool { return len(w.record(q).Holders()) == 0 })
				if got := strings.Join(w.bodies(q), ""); got != "012345601" || a.quarantined() > 0 {
					t.Errorf("the queue holds %s, and %d messages are in quarantine", got, a.quarantined())
				}
			})
		})
	}
}

func TestPurgedBacklogDoesNotReturn(t *testing.T) {
	inWorld(t, 2, func(t *testing.T, w *world) {
		q := w.withoutBacklog()
		w.holdBack(func(cmd state.Command) bool { _, is := cmd.(*state.NotePurge); return is })
		answer := w.nodes[1].call(q, func(a *origin.Attachment) (uint64, error) { return a.Purge(origin.Channel{Channel: 1}) })
		time.Sleep(time.Second)
		if answer() != nil {
			t.Error("the purge is answered before the record has it")
		}
		w.holdBack(nil)
		w.until("the purge is answered", func() bool { return answer() != nil })
		w.restart(0)
		w.synced(q, 2)
		if got := w.bodies(q); len(got) > 0 {
			t.Errorf("the queue holds %q", got)
		}
	})
}

func TestCopyWithoutAPlaceBringsADamagedMessageBack(t *testing.T) {
	inWorld(t, 2, func(t *testing.T, w *world) {
		a := w.nodes[0]
		w.SetPolicy("^q$", mirrored)
		q := w.declare(a, "q")
		w.synced(q, 2)
		w.withRottenMessage(a, q)
		w.kill(w.nodes[1])
		w.SetPolicy("^q$", `{"max-length":100}`)
		time.Sleep(5 * time.Second)
		w.kill(a)
		a.rot()
		w.restart(0)
		time.Sleep(5 * time.Second)
		b := w.restart(1)
		w.until("b has deleted its copy", func() bool { return len(b.store.IDs()) == 0 })
		if got := w.bodies(q); len(got) != 7 || b.quarantined() > 0 {
			t.Errorf("the queue holds %q, and %d messages are in quarantine", got, b.quarantined())
		}
	})
}

func TestMirrorOnAnEmptyDiskIsFilledAgain(t *testing.T) {
	inWorld(t, 2, func(t *testing.T, w *world) {
		w.SetPolicy("^q$", plainAll)
		q := w.declare(w.nodes[0], "q")
		w.synced(q, 2)
		w.fill(w.nodes[0], q, 3)
		w.kill(w.nodes[1])
		w.nodes[1].disk = newDisk()
		w.restart(1)
		w.synced(q, 2)
	})
}

func TestConfirmWaitsForAStandIn(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		a, c := w.nodes[0], w.nodes[2]
		w.SetPolicy("^q$", plainTwo)
		q := w.declare(a, "q")
		w.synced(q, 2)
		w.fill(a, q, 3)
		w.kill(w.nodes[1])
		time.Sleep(10 * time.Second)
		if _, moved := w.record(q).Member(c.id.Name); moved {
			t.Error("an idle queue has got a stand-in")
		}
		heal := c.disk.hang()
		number := a.publish(q, "new")
		time.Sleep(2 * time.Second)
		early := a.confirmed(q, number)
		heal()
		w.until("the publish is confirmed", func() bool { return a.confirmed(q, number) })
		w.kill(a)
		w.until("the stand-in continues", func() bool { return w.isActingMaster(q) == c })
		if got := w.bodies(q); early || !slices.Equal(got, []string{"new"}) {
			t.Errorf("confirmed before the stand-in had stored it: %t; the stand-in holds %q", early, got)
		}
	})
}

func TestLoneMasterConfirmsIfNoStandInComes(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		a := w.nodes[0]
		w.SetPolicy("^q$", plainTwo)
		q := w.declare(a, "q")
		w.synced(q, 2)
		w.holdBack(func(cmd state.Command) bool { _, is := cmd.(*state.AddStandIn); return is })
		w.kill(w.nodes[1])
		began, number := time.Now(), a.publish(q, "new")
		w.until("the publish is confirmed", func() bool { return a.confirmed(q, number) })
		if waited := time.Since(began); waited < 5*time.Second || waited > 6*time.Second {
			t.Errorf("the confirm has waited for %v", waited)
		}
		w.holdBack(nil)
	})
}

func TestConfirmOnOneDiskIsCopiedToTheFirstNodeThatReturns(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		a := w.nodes[0]
		w.SetPolicy("^q$", plainTwo)
		q := w.declare(a, "q")
		w.synced(q, 2)
		w.kill(w.nodes[1], w.nodes[2])
		w.fill(a, q, 3)
		c := w.restart(2)
		time.Sleep(time.Second)
		if held := c.messages(q); held != 3 {
			t.Errorf("a second after its return, the node holds %d messages of 3", held)
		}
	})
}

// The promoted mirror has restarted, so it cannot know what the queue has taken meanwhile. The old master can.
func TestUnknownLossEndsWhenTheOldMasterReturnsComplete(t *testing.T) {
	for _, diskLost := range []bool{false, true} {
		inWorld(t, 3, func(t *testing.T, w *world) {
			a := w.nodes[0]
			q := w.declare(a, "q")
			w.fill(a, q, 3)
			w.SetPolicy("^q$", `{"ha-mode":"all"}`)
			w.until("all follow", func() bool { return len(w.record(q).View()) == 3 })
			w.fill(a, q, 2)
			w.kill(w.nodes...)
			w.restart(1)
			w.restart(2)
			w.until("the queue runs", func() bool {
				_, _ = w.Metadata.Propose(t.Context(), &state.PromoteMirror{Queue: uint64(q), Epoch: 1, Node: "b", Incarnation: 2}) // refused once it runs
				return w.isActingMaster(q) != nil
			})
			if !w.figures(q).LostMore {
				t.Fatal("the loss is known")
			}
			if diskLost {
				a.disk = newDisk()
			}
			w.restart(0)
			w.synced(q, 3)
			time.Sleep(time.Second)
			if f := w.figures(q); f.LostMore != diskLost || !diskLost && (f.Lost > 0 || f.Messages != 5) {
				t.Errorf("with the disk lost: %t, the queue has %d messages, has lost %d, and perhaps more: %t", diskLost, f.Messages, f.Lost, f.LostMore)
			}
		})
	}
}
