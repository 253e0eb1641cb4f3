package queuehost

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"warren/dataplane/base/files/vfs/memfs"
	"warren/dataplane/base/info"
	"warren/dataplane/broker/brokertest"
	"warren/dataplane/link"
	"warren/dataplane/storage/backingqueue"
	"warren/metadata/state"
)

// When all copies are gone at once and the last master stays away, another one that has everything continues, after it was waited for. One
// that came back without its content is not waited for.
func TestTakeOver(t *testing.T) {
	for _, lost := range []bool{false, true} {
		inWorld(t, 2, func(t *testing.T, w *world) {
			w.SetPolicy("^q$", mirrored)
			q := w.declare(w.nodes[0], "q")
			w.synced(q, 2)
			w.fill(w.nodes[0], q, 3)
			w.kill(w.nodes...)
			if lost {
				w.nodes[0].disk = newDisk()
				w.restart(0)
			}
			b, began := w.restart(1), time.Now()
			w.until("b continues", func() bool { return w.isActingMaster(q) == b })
			if waited := time.Since(began) >= time.Minute; waited == lost {
				t.Errorf("content of the last master lost: %t, continued after %v", lost, time.Since(began))
			}
			if got := w.bodies(q); len(got) != 3 {
				t.Errorf("the queue holds %q", got)
			}
		})
	}
}

// A member that stays away is replaced, after its node had time to come back. Where no node is left, the queue goes on, and the question
// comes up now and then.
func TestMemberStaysAway(t *testing.T) {
	for _, nodes := range []int{3, 2} {
		inWorld(t, nodes, func(t *testing.T, w *world) {
			a := w.nodes[0]
			a.set(func(a *node) { a.leader = true })
			w.SetPolicy("^q$", `{"ha-mode":"exactly","ha-params":2,"ha-sync-mode":"automatic"}`)
			q := w.declare(a, "q")
			w.synced(q, 2)
			w.fill(a, q, 5)
			mirror := w.all()[slices.IndexFunc(w.all(), func(n *node) bool { return n != a && n.messages(q) >= 0 })]
			w.kill(mirror)
			time.Sleep(59 * time.Second)
			if proposed[*state.ReplaceMirror](w) > 0 {
				t.Error("replaced too early")
			}
			if nodes == 3 {
				w.synced(q, 2)
				return
			}
			time.Sleep(time.Hour)
			if n := proposed[*state.ReplaceMirror](w); n == 0 || n > 61 {
				t.Errorf("asked for a replacement %d times in an hour", n)
			}
			w.fill(a, q, 1)
		})
	}
}

// A master whose disk hangs gives the queue to a mirror, and its publishers go on.
func TestDiskOfMasterHangs(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		a, c := w.nodes[0], w.nodes[2]
		w.SetPolicy("^q$", `{"ha-mode":"all","ha-sync-mode":"automatic","ha-mirror-timeout":1000}`)
		q := w.declare(a, "q")
		w.synced(q, 3)
		w.fill(c, q, 1)
		heal := a.disk.hang()
		number := c.publish(q, "1")
		w.until("another node is master", func() bool { return w.record(q).Master != a.id.Name })
		heal()
		w.until("the publisher continues", func() bool { return c.confirmed(q, number) })
		if got := w.bodies(q); len(got) != 2 {
			t.Errorf("the queue holds %q", got)
		}
	})
}

// A disk that fails ends the node's part in the cluster: what it vouched for is in doubt.
func TestDiskFails(t *testing.T) {
	inWorld(t, 1, func(t *testing.T, w *world) {
		a := w.nodes[0]
		q := w.declare(a, "q")
		w.fill(a, q, 1)
		a.disk.Fault(func(op memfs.Op) error {
			if op.Kind == memfs.OpWrite || op.Kind == memfs.OpSync {
				return errBroken
			}
			return nil
		})
		number := a.publish(q, "2")
		if err := <-a.fails; !errors.Is(err, errBroken) {
			t.Errorf("the node is told %v", err)
		}
		synctest.Wait()
		if a.confirmed(q, number) {
			t.Error("confirmed what is on no disk")
		}
		a.set(func(a *node) { a.broken = true })
	})
}

// A dead letter to a queue that is down waits for it, and comes once. One that goes nowhere is dropped.
func TestLettersWait(t *testing.T) {
	inWorld(t, 2, func(t *testing.T, w *world) {
		a, b := w.nodes[0], w.nodes[1]
		w.SetPolicy("^s$", `{"dead-letter-exchange":"x","dead-letter-routing-key":"t"}`)
		w.SetPolicy("^n$", `{"dead-letter-exchange":"x","dead-letter-routing-key":"-"}`)
		source, unrouted, target := w.declare(a, "s"), w.declare(a, "n"), w.declare(b, "t")
		w.kill(b)
		w.fill(a, source, 1)
		w.fill(a, unrouted, 1)
		a.reject(source)
		a.reject(unrouted)
		time.Sleep(time.Minute)
		if n, m := a.messages(source), a.messages(unrouted); n != 1 || m != 0 {
			t.Errorf("%d letters wait for their queue, want 1; %d for none", n, m)
		}
		b = w.restart(1)
		w.until("the letter has arrived", func() bool { return b.messages(target) == 1 && a.messages(source) == 0 })
	})
}

// A node that stops hands over what it can, and says how much is left when its time is over.
func TestHandOverEndsInTime(t *testing.T) {
	inWorld(t, 2, func(t *testing.T, w *world) {
		a := w.nodes[0]
		w.SetPolicy("^q$", mirrored)
		q := w.declare(a, "q")
		w.synced(q, 2)
		w.holdBack(func(cmd state.Command) bool { _, transfer := cmd.(*state.TransferMaster); return transfer })
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		if left := a.host.HandOverMasters(ctx); left != 1 {
			t.Errorf("%d masters are left, want 1", left)
		}
		w.holdBack(nil)
		w.until("a master acts", func() bool { return w.isActingMaster(q) != nil }) // on the stopping node, it takes no more publishes
		w.must(a.host.Close(t.Context()))
		a.host.QueueChanged(w.record(q))
		if ids := a.host.all(); a.host.copy(q) != nil && len(ids) > 1 {
			t.Errorf("a host that is closed made copies of %v", ids)
		}
	})
}

// answers is a node that answers calls with what the test says.
type answers map[string]any

func (a answers) Call(_ context.Context, _, method string, _ []byte) ([]byte, error) {
	v, known := a[method]
	if !known {
		return nil, &link.CallError{Code: link.CodeUnknownMethod}
	}
	return link.Marshal(v)
}

// An answer that does not fit is an error.
func TestRemoteFigures(t *testing.T) {
	now := []info.Figures{{ID: 1, Known: true, Messages: 2}}
	for name, c := range map[string]struct {
		node  answers
		fault string
	}{
		"fitting":        {answers{callQueues: now}, ""},
		"none":           {answers{}, "(code 2)"},
		"too few":        {answers{callQueues: []info.Figures{}}, "answered for 0 queues of 1"},
		"something else": {answers{callQueues: "x"}, "read the answer of b to queue.info"},
	} {
		f, err := Remote{Caller: c.node}.Figures(t.Context(), "b", []uint64{1})
		if c.fault != "" {
			if err == nil || !strings.Contains(err.Error(), c.fault) {
				t.Errorf("%s: %v, want %q", name, err, c.fault)
			}
		} else if err != nil || len(f) != 1 || f[0].Messages != 2 {
			t.Errorf("%s: %+v, %v", name, f, err)
		}
	}
}

// A copy that hears of its death in the middle of something is gone without a trace, whatever it was about to do.
func TestDeletedAtAnyTime(t *testing.T) {
	for step, before := range map[string]func(w *world, q backingqueue.ID){
		"synchronising": func(w *world, _ backingqueue.ID) { w.SetPolicy("^q$", mirrored) },
		"moving": func(w *world, q backingqueue.ID) {
			w.SetPolicy("^q$", mirrored)
			w.synced(q, 2)
			_ = Remote{Caller: w.nodes[0].links}.Move(w.t.Context(), brokertest.Self, uint64(q), "b")
		},
		"failing": func(w *world, q backingqueue.ID) { w.nodes[0].breakCopy(q) },
		"down":    func(w *world, _ backingqueue.ID) { w.kill(w.nodes[0]); w.restart(0) },
	} {
		t.Run(step, func(t *testing.T) {
			inWorld(t, 2, func(t *testing.T, w *world) {
				q := w.declare(w.nodes[0], "q")
				w.fill(w.nodes[0], q, 10)
				before(w, q)
				w.Must(&state.DeleteQueue{Vhost: "/", Name: "q"})
				w.until("no copy is left", func() bool {
					return !slices.ContainsFunc(w.all(), func(n *node) bool { return len(n.host.all())+len(n.store.IDs()) > 0 })
				})
			})
		})
	}
}
