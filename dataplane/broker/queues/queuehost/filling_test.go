package queuehost

import (
	"testing"
	"time"

	"warren/dataplane/origin"
	"warren/metadata/state"
)

// Under the plain policies, these copies get the backlog without sync_queue.

func TestQueueDeclaredInAnOutageIsFilled(t *testing.T) {
	for _, policy := range []string{plainAll, plainTwo} {
		inWorld(t, 2, func(t *testing.T, w *world) {
			w.SetPolicy("^q$", policy)
			w.kill(w.nodes[1])
			q := w.declare(w.nodes[0], "q")
			w.fill(w.nodes[0], q, 7)
			w.restart(1)
			w.synced(q, 2)
			w.kill(w.nodes[0])
			w.intact(q, 7)
		})
	}
}

func TestNodesThatWereDownOrDrainedAtTheDeclarationAreFilled(t *testing.T) {
	inWorld(t, 4, func(t *testing.T, w *world) {
		w.SetPolicy("^q$", plainAll)
		w.kill(w.nodes[2])
		w.Must(&state.SetDraining{Node: "b", On: true})
		q := w.declare(w.nodes[0], "q")
		w.fill(w.nodes[0], q, 5)
		w.Must(&state.SetDraining{Node: "b"})
		w.restart(2)
		w.synced(q, 4)
	})
}

func TestMessagesThatWereConfirmedOnOneDiskAreCopied(t *testing.T) {
	for _, policyFirst := range []bool{true, false} {
		inWorld(t, 2, func(t *testing.T, w *world) {
			a := w.nodes[0]
			q := w.declare(a, "q")
			w.fill(a, q, 1)
			if policyFirst {
				w.SetPolicy("^q$", plainAll)
				w.until("b follows", func() bool { return len(w.record(q).View()) == 2 })
				time.Sleep(time.Minute)
				if held := w.nodes[1].messages(q); held > 0 {
					t.Fatalf("the mirror of a new policy was sent %d messages", held)
				}
			}
			w.kill(w.nodes[1])
			w.SetPolicy("^q$", plainAll)
			w.fill(a, q, 7)
			w.restart(1)
			w.synced(q, 2)
		})
	}
}

func TestSuccessorOfAForgottenNodeIsFilled(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		w.SetPolicy("^q$", plainAll)
		q := w.declare(w.nodes[0], "q")
		w.synced(q, 3)
		w.fill(w.nodes[0], q, 5)
		for _, i := range []int{1, 2} {
			w.kill(w.nodes[i])
			w.Must(&state.ForgetNode{Node: w.nodes[i].id.Name})
			w.nodes[i].disk = newDisk()
			w.restart(i)
			w.synced(q, 3)
		}
		if vacancies := w.record(q).PendingAutoSyncMirrors; vacancies != 0 {
			t.Errorf("%d further new nodes would be filled unasked", vacancies)
		}
	})
}

// A consumer holds the first and the last message. The purged ones between them stay away, also when an absent copy continues the queue.
func TestPurgeBetweenHeldMessagesHolds(t *testing.T) {
	inWorld(t, 2, func(t *testing.T, w *world) {
		a := w.nodes[0]
		w.SetPolicy("^q$", plainAll)
		q := w.declare(a, "q")
		w.synced(q, 2)
		w.fill(a, q, 7)
		w.kill(w.nodes[1])
		getAndPurge := func() {
			got := a.call(q, func(c *origin.Attachment) (uint64, error) { return c.Get(channel, false) })
			purged := a.call(q, func(c *origin.Attachment) (uint64, error) { return c.Purge(channel) })
			w.until("both are answered", func() bool { return got() != nil && purged() != nil })
		}
		getAndPurge()
		w.fill(a, q, 1)
		getAndPurge()
		w.kill(a)
		b := w.restart(1)
		time.Sleep(time.Second)
		w.Must(&state.PromoteMirror{Queue: uint64(q), Epoch: w.record(q).Epoch, Node: b.id.Name, Incarnation: b.id.Incarnation})
		w.until("b continues", func() bool { return w.isActingMaster(q) == b })
		if got := w.bodies(q); len(got) != 1 {
			t.Errorf("the queue delivers %q", got)
		}
	})
}
