package queuehost

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"warren/dataplane/broker/brokertest"
	"warren/dataplane/message"
	"warren/dataplane/origin"
	"warren/dataplane/storage/backingqueue"
	"warren/metadata/state"
)

var errBroken = errors.New("broken")

// break has a node's copy fail.
func (n *node) breakCopy(id backingqueue.ID) {
	n.host.copy(id).do(func() error { return errBroken })
}

// fill publishes so many messages, and waits until all are confirmed.
func (w *world) fill(n *node, id backingqueue.ID, messages int) {
	w.t.Helper()
	last := uint64(0)
	for i := range messages {
		last = n.publish(id, fmt.Sprint(i))
	}
	w.until("all is confirmed", func() bool { return n.confirmed(id, last) })
}

// A master whose copy fails is succeeded by a whole mirror, comes back, and is repaired. Other queues do not notice.
func TestFailedMasterIsRepaired(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		a, c := w.nodes[0], w.nodes[2]
		w.SetPolicy("^q$", mirrored)
		q, neighbour := w.declare(a, "q"), w.declare(a, "neighbour")
		w.synced(q, 3)
		w.fill(c, q, 20)
		a.breakCopy(q)
		w.until("another copy is master", func() bool { n := w.isActingMaster(q); return n != nil && n != a })
		w.fill(c, q, 20)
		w.fill(a, neighbour, 1)
		w.synced(q, 3)
		for _, n := range w.nodes {
			if got := n.messages(q); got != 40 {
				t.Errorf("%s holds %d messages of 40", n.id.Name, got)
			}
		}
		if node, epoch := w.master(neighbour); node != brokertest.Self || epoch != 1 {
			t.Errorf("the master of another queue is %s in epoch %d", node, epoch)
		}
	})
}

// A mirror whose copy fails holds up nobody, and comes back.
func TestFailedMirrorIsRepaired(t *testing.T) {
	inWorld(t, 2, func(t *testing.T, w *world) {
		a, b := w.nodes[0], w.nodes[1]
		w.SetPolicy("^q$", mirrored)
		q := w.declare(a, "q")
		w.synced(q, 2)
		b.breakCopy(q)
		w.until("it has left", func() bool { return proposed[*state.DropMirror](w) > 0 })
		w.fill(a, q, 20)
		w.synced(q, 2)
		if got := b.messages(q); got != 20 {
			t.Errorf("it holds %d messages of 20", got)
		}
		if node, epoch := w.master(q); node != brokertest.Self || epoch != 1 {
			t.Errorf("the master is %s in epoch %d", node, epoch)
		}
	})
}

// A copy that is alone goes on from its own disk.
func TestFailedSingleCopy(t *testing.T) {
	inWorld(t, 1, func(t *testing.T, w *world) {
		a := w.nodes[0]
		q := w.declare(a, "q")
		w.fill(a, q, 20)
		a.breakCopy(q)
		w.fill(a, q, 20)
		if got := a.messages(q); got != 40 {
			t.Errorf("it holds %d messages of 40", got)
		}
	})
}

// A copy that is opened again has what a restart leaves.
func TestFailedSingleCopyKeepsOnlyPersistentMessages(t *testing.T) {
	inWorld(t, 1, func(t *testing.T, w *world) {
		a := w.nodes[0]
		q := w.declare(a, "q")
		a.attachment(q).do(func(core *origin.Attachment) {
			_, err := core.Publish(channel, message.Message{Body: []byte("transient")})
			w.must(err)
		})
		w.fill(a, q, 1)
		if got := a.messages(q); got != 2 {
			t.Fatalf("it holds %d messages of 2", got)
		}
		a.breakCopy(q)
		w.fill(a, q, 1)
		if got := a.messages(q); got != 2 {
			t.Errorf("it holds %d messages, want the 2 persistent ones", got)
		}
	})
}

// The only member of a mirrored queue's view becomes master of that same view again, each time its copy fails.
func TestFailedMasterThatIsAlone(t *testing.T) {
	inWorld(t, 2, func(t *testing.T, w *world) {
		a := w.nodes[0]
		w.SetPolicy("^q$", mirrored)
		q := w.declare(a, "q")
		w.synced(q, 2)
		w.kill(w.nodes[1])
		for range 2 {
			w.fill(a, q, 10)
			a.breakCopy(q)
		}
		w.fill(a, q, 10)
		if got := a.messages(q); got != 30 {
			t.Errorf("it holds %d messages of 30", got)
		}
	})
}

// A copy whose state cannot be read is set aside, and filled from another one.
func TestUnreadableCopy(t *testing.T) {
	inWorld(t, 2, func(t *testing.T, w *world) {
		a, b := w.nodes[0], w.nodes[1]
		w.SetPolicy("^q$", mirrored)
		q := w.declare(a, "q")
		w.synced(q, 2)
		w.fill(a, q, 20)
		c := b.host.copy(q)
		c.do(func() error {
			_, err := c.store.SetMeta([]byte{0x9d, 200})
			return errors.Join(err, errBroken)
		})
		w.until("it is set aside", func() bool { sets, err := b.store.QuarantineSets(); w.must(err); return len(sets) == 1 })
		w.synced(q, 2)
		if got := b.messages(q); got != 20 {
			t.Errorf("it holds %d messages of 20", got)
		}
	})
}

// A queue whose copy has failed can be deleted.
func TestFailedCopyIsDeleted(t *testing.T) {
	inWorld(t, 1, func(t *testing.T, w *world) {
		a := w.nodes[0]
		q := w.declare(a, "q")
		w.fill(a, q, 1)
		a.breakCopy(q)
		w.Must(&state.DeleteQueue{Vhost: "/", Name: "q"})
		w.until("no copy is left", func() bool { return len(a.host.all())+len(a.store.IDs()) == 0 })
	})
}

// A master whose copy fails keeps the queue where no mirror has everything: the others leave, and come back when it works again.
func TestFailedMasterWithoutASuccessor(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		a := w.nodes[0]
		q := w.declare(a, "q")
		w.fill(a, q, 20)
		w.SetPolicy("^q$", `{"ha-mode":"all"}`)
		w.until("the mirrors follow", func() bool { return len(w.record(q).View()) == 3 })
		a.breakCopy(q)
		w.fill(w.nodes[2], q, 1)
		w.until("the mirrors are back", func() bool { return len(w.record(q).View()) == 3 && w.isActingMaster(q) == a })
		if got := w.bodies(q); len(got) != 21 || w.record(q).LastLossEpoch != 0 {
			t.Errorf("the queue holds %d messages of 21; loss in epoch %d", len(got), w.record(q).LastLossEpoch)
		}
	})
}

// Publishers everywhere may wait for what a copy on a full disk has to remove, so its pauses stay short.
func TestPausesOnAFullDisk(t *testing.T) {
	inWorld(t, 1, func(t *testing.T, w *world) {
		a := w.nodes[0]
		q := w.declare(a, "q")
		w.fill(a, q, 1)
		for range 10 {
			a.host.copy(q).do(func() error { return backingqueue.ErrFull })
			began := time.Now()
			w.fill(a, q, 1)
			if time.Since(began) > 2*repairMaxOnFullDisk {
				t.Fatalf("repaired after %v", time.Since(began))
			}
		}
	})
}

// A failure of the whole store is not repaired copy by copy. The node is told once, and the copy confirms nothing more.
func TestFatalErrorEndsTheIncarnation(t *testing.T) {
	failures := make(chan error, 10)
	inWorld(t, 1, func(t *testing.T, w *world) {
		a := w.nodes[0]
		q := w.declare(a, "q")
		w.fill(a, q, 1)
		for range 2 {
			a.host.copy(q).do(func() error { return backingqueue.ErrFatal })
		}
		number := a.publish(q, "late")
		time.Sleep(10 * time.Second)
		if a.confirmed(q, number) {
			t.Error("confirmed after the failure")
		}
		if len(failures) != 1 || !errors.Is(<-failures, backingqueue.ErrFatal) {
			t.Error("the node was not told exactly once")
		}
	}, func(c *Config) { c.Fail = func(err error) { failures <- err } })
}

// Any two copies, or all three, fail at the same moment with publishes under way. Each message is there once in the end, in its place.
func TestCopiesFailTogether(t *testing.T) {
	for _, failing := range [][]int{{0, 1}, {0, 2}, {1, 2}, {0, 1, 2}} {
		t.Run(fmt.Sprint(failing), func(t *testing.T) {
			inWorld(t, 3, func(t *testing.T, w *world) {
				client := w.nodes[2]
				w.SetPolicy("^q$", mirrored)
				q := w.declare(w.nodes[0], "q")
				w.synced(q, 3)
				w.fill(client, q, 3)
				client.publish(q, "3")
				for _, i := range failing {
					w.nodes[i].breakCopy(q)
				}
				last := client.publish(q, "4")
				w.until("all is confirmed", func() bool { return client.confirmed(q, last) })
				w.synced(q, 3)
				for i := range 5 {
					if d := client.get(q); d == nil || string(d.Message.Body) != fmt.Sprint(i) {
						t.Fatalf("message %d is %+v", i, d)
					}
				}
				if d := client.get(q); d != nil {
					t.Errorf("%q came twice", d.Message.Body)
				}
			})
		})
	}
}

// A policy takes a copy's place away while the copy waits for its repair. Its messages leave the disk all the same.
func TestFailedCopyLosesItsPlace(t *testing.T) {
	inWorld(t, 2, func(t *testing.T, w *world) {
		a, b := w.nodes[0], w.nodes[1]
		w.SetPolicy("^q$", mirrored)
		q := w.declare(a, "q")
		w.synced(q, 2)
		w.fill(a, q, 3)
		b.breakCopy(q)
		w.SetPolicy("^q$", `{"max-length":10}`)
		w.until("the copy is gone", func() bool { return b.host.copy(q) == nil && len(b.host.cfg.Store.IDs()) == 0 })
		w.fill(b, q, 1)
		if a.messages(q) != 4 {
			t.Errorf("%d messages of 4", a.messages(q))
		}
	})
}

// A message expires while its only copy waits for repair. The copy notices without a client's help, and still keeps later times.
func TestExpiryOverARepair(t *testing.T) {
	for _, ttl := range []time.Duration{repairMin / 2, 20 * repairMin} {
		inWorld(t, 1, func(t *testing.T, w *world) {
			a := w.nodes[0]
			w.SetPolicy("^q$", fmt.Sprintf(`{"message-ttl":%d,"dead-letter-exchange":"","dead-letter-routing-key":"d"}`, ttl.Milliseconds()))
			q, dead := w.declare(a, "q"), w.declare(a, "d")
			w.fill(a, q, 1)
			a.breakCopy(q)
			time.Sleep(ttl + 3*repairMin)
			if got := a.messages(dead); got != 1 {
				t.Errorf("time to live %v: %d dead letters", ttl, got)
			}
			if got := a.messages(q); got != 0 {
				t.Errorf("time to live %v: %d messages are left", ttl, got)
			}
		})
	}
}
