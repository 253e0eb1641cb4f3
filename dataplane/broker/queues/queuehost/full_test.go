package queuehost

import (
	"strings"
	"testing"
	"time"

	"warren/dataplane/origin"
	"warren/dataplane/storage/backingqueue"
	"warren/metadata/state"
)

// leave has so many bytes free on the node's disk.
func (n *node) leave(free int64) {
	n.w.t.Helper()
	n.disk.Limit(0)
	space, err := n.disk.Space("")
	n.w.must(err)
	n.disk.Limit(int64(space.Total-space.Free) + free)
	_, err = n.store.Usage()
	n.w.must(err)
}

// A mirror whose disk has less room than its master's takes what the queue has taken, and reaches the removals behind it.
func TestMirrorHasLessRoom(t *testing.T) {
	inWorld(t, 2, func(t *testing.T, w *world) {
		a, b := w.nodes[0], w.nodes[1]
		w.SetPolicy("^q$", mirrored)
		q := w.declare(a, "q")
		w.synced(q, 2)
		b.leave(12 << 20)
		last := uint64(0)
		for range 20 {
			last = a.publish(q, strings.Repeat("x", 100_000))
		}
		w.until("all is confirmed", func() bool { return a.confirmed(q, last) })
		if got := b.messages(q); got != 20 || proposed[*state.DropMirror](w) > 0 {
			t.Errorf("the mirror holds %d messages of 20, and was dropped %d times", got, proposed[*state.DropMirror](w))
		}
		a.purge(q)
		w.until("the mirror has removed them", func() bool { return b.messages(q) == 0 })
	})
}

// A mirror whose disk is full is set aside, and is back soon, however often that happens: what it has to remove takes the room that
// publishers wait for.
func TestMirrorOnAFullDisk(t *testing.T) {
	inWorld(t, 2, func(t *testing.T, w *world) {
		a, b := w.nodes[0], w.nodes[1]
		w.SetPolicy("^q$", mirrored)
		q := w.declare(a, "q")
		w.synced(q, 2)
		for round := range 15 {
			b.leave(0)
			dropped := proposed[*state.DropMirror](w)
			last := a.publish(q, strings.Repeat("x", 100_000))
			w.until("the others confirm", func() bool { return a.confirmed(q, last) })
			w.until("the mirror has left", func() bool { return proposed[*state.DropMirror](w) > dropped })
			began := time.Now()
			a.purge(q)
			b.leave(64 << 20)
			w.synced(q, 2)
			if took := time.Since(began); took > 20*time.Second {
				t.Fatalf("round %d: the mirror was back after %v", round, took)
			}
		}
	})
}

// A mirror whose disk has no room for a synchronisation stays in the queue and removes what the queue removes; it is synchronised once there
// is room.
func TestSynchronisationWithoutRoom(t *testing.T) {
	inWorld(t, 2, func(t *testing.T, w *world) {
		a, b := w.nodes[0], w.nodes[1]
		q := w.declare(a, "q")
		w.fill(a, q, 20)
		b.leave(12 << 20)
		w.SetPolicy("^q$", mirrored)
		w.until("the mirror follows", func() bool { return len(w.record(q).View()) == 2 })
		w.fill(a, q, 20)
		time.Sleep(30 * time.Second)
		if got := b.messages(q); got != 20 || proposed[*state.DropMirror](w) > 0 {
			t.Errorf("the mirror holds %d messages of 20, and was dropped %d times", got, proposed[*state.DropMirror](w))
		}
		b.leave(128 << 20)
		w.synced(q, 2)
		if got := b.messages(q); got != 40 {
			t.Errorf("the mirror holds %d messages of 40", got)
		}
	})
}

// purge removes all messages.
func (n *node) purge(id backingqueue.ID) {
	n.w.t.Helper()
	reply := n.call(id, func(core *origin.Attachment) (uint64, error) { return core.Purge(channel) })
	n.w.until("the queue is purged", func() bool { return reply() != nil })
}
