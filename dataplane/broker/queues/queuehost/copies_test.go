package queuehost

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"warren/dataplane/base/info"
	"warren/dataplane/storage/backingqueue"
	"warren/metadata/state"
)

// Faults in the placement of copies, and in what a queue does after an outage.

const onAAndB = `{"ha-mode":"nodes","ha-params":["rabbit@a","b"]`

// quarantined is how many messages the node has set aside.
func (n *node) quarantined() (total int) {
	sets, err := n.store.QuarantineSets()
	n.w.must(err)
	for _, s := range sets {
		total += s.Messages
	}
	return total
}

// store publishes a message, and waits for its confirm.
func (w *world) store(n *node, id backingqueue.ID, body string) {
	w.t.Helper()
	number := n.publish(id, body)
	w.until("the message is confirmed", func() bool { return n.confirmed(id, number) })
}

// figures are those of the queue's acting master.
func (w *world) figures(id backingqueue.ID) info.Figures {
	w.t.Helper()
	w.until("a master acts", func() bool { return w.isActingMaster(id) != nil })
	return figures(w.t.Context(), w.isActingMaster(id).host, []uint64{uint64(id)})[0]
}

// intact fails unless the queue holds that many messages, has lost none, and no running node has set any aside.
func (w *world) intact(id backingqueue.ID, messages int) {
	w.t.Helper()
	if f := w.figures(id); int(f.Messages) != messages || f.Lost > 0 || f.LostMore {
		w.t.Errorf("the queue holds %d messages of %d, and has lost %d (perhaps more: %t)", f.Messages, messages, f.Lost, f.LostMore)
	}
	for _, n := range w.all() {
		if !n.isClosed() && n.quarantined() > 0 {
			w.t.Errorf("%s has set %d messages aside", n.id.Name, n.quarantined())
		}
	}
}

// withRottenMessage fills a queue with seven messages, of which node.rot damages the fourth.
func (w *world) withRottenMessage(n *node, id backingqueue.ID) {
	w.fill(n, id, 3)
	w.store(n, id, "damaged here")
	w.fill(n, id, 3)
}

// loseMessageThatAbsentMirrorHas stores eight messages in a queue on two nodes, and stops the second node. The first node then loses one
// of the messages in a restart, and is returned.
func (w *world) loseMessageThatAbsentMirrorHas(id backingqueue.ID) *node {
	master := w.nodes[0]
	w.synced(id, 2)
	w.withRottenMessage(master, id)
	w.kill(w.nodes[1])
	w.store(master, id, "last")
	w.kill(master)
	master.rot()
	master = w.restart(0)
	w.synced(id, 1)
	return master
}

func everyCommand(state.Command) bool { return true }

func TestOldMirrorStaysWhileAListedNodeIsDown(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		a := w.nodes[0]
		w.SetPolicy("^q$", onAAndB+`}`)
		q := w.declare(a, "q")
		w.synced(q, 2)
		w.fill(a, q, 5)
		w.SetPolicy("^q$", `{"ha-mode":"nodes","ha-params":["rabbit@a","c"]}`)
		w.until("c follows", func() bool { return len(w.record(q).View()) == 3 })
		w.restart(2)
		w.kill(a)
		w.intact(q, 5)
	})
}

func TestPolicyMovesNoMasterToADrainedNode(t *testing.T) {
	inWorld(t, 2, func(t *testing.T, w *world) {
		a, b := w.nodes[0], w.nodes[1]
		w.SetPolicy("^q$", mirrored)
		q := w.declare(a, "q")
		w.synced(q, 2)
		w.Must(&state.SetDraining{Node: "b", On: true})
		w.SetPolicy("^q$", `{"ha-mode":"nodes","ha-params":["b"]}`)
		time.Sleep(time.Minute)
		if w.isActingMaster(q) != a {
			t.Fatal("the master has moved to a drained node")
		}
		w.Must(&state.SetDraining{Node: "b"})
		w.until("the master is on the revived node", func() bool { return w.isActingMaster(q) == b })
	})
}

// d stands in for b and becomes complete, while c is missing, too.
func TestCompleteStandInKeepsItsPlace(t *testing.T) {
	for name, outage := range map[string]func(w *world){
		"its original returns": func(w *world) {
			w.kill(w.nodes[3])
			w.holdBack(everyCommand)
			w.restart(1)
			w.kill(w.nodes[0])
			w.holdBack(nil)
			w.restart(3)
		},
		"it restarts twice": func(w *world) {
			w.kill(w.nodes[0], w.nodes[3])
			w.holdBack(everyCommand)
			w.restart(3)
			w.restart(3)
			w.holdBack(nil)
		},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, 5, func(t *testing.T, w *world) {
				a := w.nodes[0]
				w.SetPolicy("^q$", `{"ha-mode":"exactly","ha-params":3,"ha-sync-mode":"automatic","ha-min-in-sync":2,"ha-promote-on-failure":"when-synced"}`)
				q := w.declare(a, "q")
				w.synced(q, 3)
				w.fill(a, q, 5)
				w.kill(w.nodes[1])
				w.kill(w.nodes[2])
				w.Must(&state.ReplaceMirror{Queue: uint64(q), Node: "b"})
				w.synced(q, 2)
				w.fill(a, q, 5)
				outage(w)
				w.intact(q, 10)
			})
		})
	}
}

// The policy stops mirroring a queue that is down. The copy that is chosen restarts with a damaged message before it acts.
func TestCopiesStayUntilARevivedMasterActs(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		w.SetPolicy("^q$", mirrored)
		q := w.declare(w.nodes[0], "q")
		w.synced(q, 3)
		w.withRottenMessage(w.nodes[0], q)
		w.kill(w.nodes...)
		w.SetPolicy("^q$", `{"max-length":100}`)
		w.holdBack(func(c state.Command) bool { _, is := c.(*state.MasterActing); return is })
		w.restart(1)
		w.restart(2)
		w.until("b is chosen", func() bool { return w.record(q).Master == "b" })
		w.kill(w.nodes[1])
		w.holdBack(nil)
		w.nodes[1].rot()
		w.restart(0)
		w.restart(1)
		w.intact(q, 7)
		time.Sleep(10 * time.Second) // the late copies are compared before they leave
		if members := w.record(q).Members; len(members) != 1 {
			t.Errorf("the unmirrored queue keeps the members %+v", members)
		}
	})
}

func TestPolicyThatAllowsALossRevivesAQueue(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		a := w.nodes[0]
		q := w.declare(a, "q")
		w.fill(a, q, 7)
		w.SetPolicy("^q$", onAAndB+`,"ha-promote-on-failure":"when-synced"}`)
		w.until("b follows", func() bool { return len(w.record(q).View()) == 2 })
		w.fill(a, q, 20)
		w.kill(a)
		w.Must(&state.ForgetNode{Node: a.id.Name})
		w.SetPolicy("^q$", onAAndB+`,"ha-promote-on-failure":"always"}`)
		if f := w.figures(q); f.Messages != 20 || f.Lost != 7 {
			t.Errorf("the queue holds %d messages, and has lost %d", f.Messages, f.Lost)
		}
	})
}

// a and b lack a message, and c brings it back. The master's first report that b lacks it fails.
func TestMirrorWithoutAFoundMessageIsSynchronisedAgain(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		w.SetPolicy("^q$", mirrored)
		q := w.declare(w.nodes[0], "q")
		w.synced(q, 3)
		w.withRottenMessage(w.nodes[0], q)
		for _, n := range slices.Backward(w.all()) {
			w.kill(n)
		}
		w.nodes[0].rot()
		w.nodes[1].rot()
		a, b := w.restart(0), w.restart(1)
		w.synced(q, 2)
		var failures atomic.Int32
		w.Fail(func(c state.Command) error {
			if _, is := c.(*state.MirrorUnsynchronised); is && failures.Add(1) <= 4 {
				return errors.New("no leader")
			}
			return nil
		})
		w.restart(2)
		w.until("b has the message", func() bool { return b.messages(q) == 7 })
		w.synced(q, 3)
		if failures.Load() <= 4 {
			t.Errorf("only %d reports were made", failures.Load())
		}
		w.kill(a)
		w.intact(q, 7)
	})
}

// c is in the reserve, and lacks five unconfirmed messages when the queue goes down. It must not win over a whole copy.
func TestPartialCopyIsKnownAfterARestart(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		a := w.nodes[0]
		w.SetPolicy("^q$", `{"ha-mode":"all","ha-sync-mode":"automatic","ha-min-in-sync":3,"ha-promote-on-failure":"when-synced"}`)
		q := w.declare(a, "q")
		w.synced(q, 3)
		w.fill(a, q, 5)
		w.nodes[2].close()
		for i := range 5 {
			a.publish(q, fmt.Sprint("pending ", i))
		}
		w.until("a has stored them", func() bool { return a.messages(q) == 10 })
		w.kill(w.nodes[2])
		a.muted.Store(true) // so it synchronises nobody
		w.restart(2)
		w.until("c follows", func() bool { return len(w.record(q).View()) == 3 })
		time.Sleep(time.Second)
		w.kill(a, w.nodes[1])
		time.Sleep(time.Second)
		w.restart(2)
		w.restart(0)
		w.restart(1)
		w.synced(q, 3)
		w.intact(q, 10)
	})
}

// b was stopped as a synchronised mirror. It is promoted with a loss, and restarts before it acts.
func TestCopyPromotedWithALossKeepsItsMessagesOverARestart(t *testing.T) {
	inWorld(t, 2, func(t *testing.T, w *world) {
		a := w.nodes[0]
		w.SetPolicy("^q$", onAAndB+`}`)
		q := w.declare(a, "q")
		w.synced(q, 2)
		w.fill(a, q, 20)
		w.kill(w.nodes[1])
		w.fill(a, q, 7)
		w.kill(a)
		b := w.restart(1)
		b.set(func(n *node) { n.granted = time.Now().Add(time.Minute) })
		w.Must(&state.PromoteMirror{Queue: uint64(q), Epoch: w.record(q).Epoch, Node: "b", Incarnation: b.id.Incarnation})
		time.Sleep(time.Second)
		if w.isActingMaster(q) != nil || w.record(q).Master != "b" {
			t.Fatal("b is not waiting to act")
		}
		b = w.restart(1)
		if f := w.figures(q); f.Messages != 20 || !f.LostMore || b.quarantined() > 0 {
			t.Errorf("it holds %d messages, has set %d aside, and calls its loss unknown: %t", f.Messages, b.quarantined(), f.LostMore)
		}
	})
}

// b may have missed deliveries of the master, whether or not its copy is complete.
func TestSuccessorOfAForgottenMasterFlagsItsMessages(t *testing.T) {
	for name, stop := range map[string]func(w *world){
		"with a loss":    func(w *world) { w.kill(w.nodes[1]); w.kill(w.nodes[0]) },
		"without a loss": func(w *world) { w.kill(w.nodes[0], w.nodes[1]) },
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, 3, func(t *testing.T, w *world) {
				a := w.nodes[0]
				w.SetPolicy("^q$", onAAndB+`}`)
				q := w.declare(a, "q")
				w.synced(q, 2)
				w.fill(a, q, 1)
				stop(w)
				w.Must(&state.ForgetNode{Node: a.id.Name})
				b := w.restart(1)
				w.until("b acts", func() bool { return w.isActingMaster(q) == b })
				if d := b.get(q); d == nil || !d.Redelivered {
					t.Errorf("the delivery is %+v", d)
				}
			})
		})
	}
}

// More runs of messages are damaged than the meta can name, and the master restarts before the mirror returns.
func TestScatteredDamageIsRepaired(t *testing.T) {
	const messages = 1200
	inWorld(t, 2, func(t *testing.T, w *world) {
		a := w.nodes[0]
		w.SetPolicy("^q$", mirrored)
		q := w.declare(a, "q")
		w.synced(q, 2)
		for i := range messages - 1 {
			a.publish(q, []string{"damaged here", "sound"}[i%2])
		}
		w.store(a, q, "sound")
		w.kill(w.nodes[1])
		w.kill(a)
		a.rot()
		w.restart(0)
		if f := w.figures(q); f.Lost != messages/2 || f.LostMore {
			t.Fatalf("%d messages count as lost (perhaps more: %t)", f.Lost, f.LostMore)
		}
		if sound := w.bodies(q); len(sound) != messages/2 {
			t.Fatalf("%d messages are left", len(sound))
		}
		w.restart(0)
		w.until("a acts", func() bool { return w.isActingMaster(q) != nil })
		w.restart(1)
		w.synced(q, 2)
		w.until("all is fetched", func() bool { return !w.figures(q).Syncing })
		w.intact(q, messages/2)
		for range messages / 2 {
			if d := w.nodes[0].get(q); !d.Redelivered || !strings.HasPrefix(string(d.Message.Body), "damaged") {
				t.Fatalf("the delivery is %+v", d)
			}
		}
	})
}

// The meta of the only copy cannot be decoded, so the copy is set aside and the queue begins empty. A copy that waits for
// an operator is opened again, and then knows only that the size of its loss is unknown.
func TestUnreadableOnlyCopyCountsAsALoss(t *testing.T) {
	for promotion, atLeast := range map[string]int{"always": 20, "when-synced": 0} {
		t.Run(promotion, func(t *testing.T) {
			inWorld(t, 1, func(t *testing.T, w *world) {
				a := w.nodes[0]
				w.SetPolicy("^q$", `{"ha-mode":"all","ha-promote-on-failure":"`+promotion+`"}`)
				q := w.declare(a, "q")
				w.fill(a, q, 20)
				c := a.host.copy(q)
				c.do(func() error {
					_, err := c.store.SetMeta([]byte{0x9d, 200})
					return errors.Join(err, errBroken)
				})
				w.until("the copy is set aside", func() bool { return a.quarantined() == 20 })
				if promotion == "when-synced" {
					w.until("the queue waits", func() bool { return w.record(q).Status == state.QueueDown })
					w.Must(&state.PromoteMirror{Queue: uint64(q), Epoch: w.record(q).Epoch, Node: a.id.Name, Incarnation: a.id.Incarnation})
				}
				if f := w.figures(q); f.Messages != 0 || int(f.Lost) < atLeast || !f.LostMore {
					t.Errorf("the queue holds %d messages, and has lost %d (perhaps more: %t)", f.Messages, f.Lost, f.LostMore)
				}
			})
		})
	}
}
