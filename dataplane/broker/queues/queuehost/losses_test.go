package queuehost

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"warren/dataplane/origin"
)

// rot flips a bit in each stored message that begins with "damaged here".
func (n *node) rot() {
	n.w.t.Helper()
	names, err := n.disk.ReadDir("/data/journal")
	n.w.must(err)
	for _, name := range names {
		f, err := n.disk.Open("/data/journal/" + name)
		n.w.must(err)
		buf := make([]byte, 1<<20)
		size, _ := f.ReadAt(buf, 0)
		n.w.must(f.Close())
		for _, at := range regexp.MustCompile("damaged here").FindAllIndex(buf[:size], -1) {
			n.w.must(n.disk.FlipBit("/data/journal/"+name, int64(at[0]), 3))
		}
	}
}

// A node whose disk has lost a message gets it back from another copy. Where there is no other, that message is lost, alone, and is counted.
func TestDiskLosesAMessage(t *testing.T) {
	for _, nodes := range []int{1, 2} {
		inWorld(t, nodes, func(t *testing.T, w *world) {
			a := w.nodes[0]
			w.SetPolicy("^q$", mirrored)
			q := w.declare(a, "q")
			w.synced(q, nodes)
			w.fill(a, q, 5)
			number := a.publish(q, "damaged here")
			w.until("it is confirmed", func() bool { return a.confirmed(q, number) })
			w.fill(a, q, 5)
			w.kill(a)
			a.rot()
			a = w.restart(0)
			w.synced(q, nodes)
			if nodes == 2 {
				w.kill(w.nodes[1])
				w.until("a is master", func() bool { return w.isActingMaster(q) == a })
			}
			f, err := (Remote{Caller: a.links}).Figures(t.Context(), a.id.Name, []uint64{uint64(q)})
			w.must(err)
			if lost := f[0].Lost > 0; lost != (nodes == 1) {
				t.Errorf("%d nodes: %d messages count as lost", nodes, f[0].Lost)
			}
			if got := w.bodies(q); len(got) != 9+nodes {
				t.Errorf("%d nodes: the queue holds %q", nodes, got)
			}
		})
	}
}

// A node whose link is full gets nothing more until it has room, and then everything.
func TestLinkOfAConsumerIsFull(t *testing.T) {
	inWorld(t, 2, func(t *testing.T, w *world) {
		a, b := w.nodes[0], w.nodes[1]
		q := w.declare(a, "q")
		b.consume(q, origin.Consume{Tag: "t"})
		a.set(func(a *node) { a.full = true })
		w.fill(a, q, 1) // after this one the master knows
		if n := len(b.deliveries(q)); n != 1 {
			t.Errorf("%d messages arrived of 1", n)
		}
		w.fill(a, q, 50)
		time.Sleep(time.Minute)
		if n := len(b.deliveries(q)); n != 0 {
			t.Errorf("%d messages went to a link that is full", n)
		}
		a.set(func(a *node) { a.full = false })
		a.host.LinkRoom(b.id, q, 1<<20)
		if n := len(b.deliveries(q)); n != 50 {
			t.Errorf("%d messages of 50 arrived", n)
		}
	})
}

// A source of dead letters moves while its letter is not confirmed: the new master sends it again, and it comes once.
func TestLetterFromAMovedSource(t *testing.T) {
	inWorld(t, 2, func(t *testing.T, w *world) {
		a, b := w.nodes[0], w.nodes[1]
		w.SetPolicy("^t$", mirrored)
		w.SetPolicy("^s$", `{"ha-mode":"all","ha-sync-mode":"automatic","dead-letter-exchange":"x","dead-letter-routing-key":"t"}`)
		source, target := w.declare(a, "s"), w.declare(b, "t")
		w.synced(source, 2)
		w.synced(target, 2)
		w.fill(a, source, 1)
		b.lease(a, false) // the target can confirm nothing
		a.reject(source)
		w.until("the target holds the letter", func() bool { return b.messages(target) == 1 })
		w.must(Remote{Caller: a.links}.Move(t.Context(), a.id.Name, uint64(source), "b"))
		w.until("the source has moved", func() bool { return w.isActingMaster(source) == b || w.record(source).Master == "b" })
		b.lease(a, true)
		w.until("the source is empty", func() bool { return a.messages(source) == 0 && b.messages(source) == 0 })
		if got := w.bodies(target); len(got) != 1 {
			t.Errorf("the target holds %d letters", len(got))
		}
	})
}

// Large messages of a synchronisation wait for room on the link, and nothing else does.
func TestLargeMessagesAreSynchronised(t *testing.T) {
	inWorld(t, 2, func(t *testing.T, w *world) {
		a := w.nodes[0]
		q := w.declare(a, "q")
		for i := range 6 {
			number := a.publish(q, fmt.Sprint(i, strings.Repeat("x", 3<<20)))
			w.until("it is confirmed", func() bool { return a.confirmed(q, number) })
		}
		w.fill(a, q, 1)
		w.SetPolicy("^q$", mirrored)
		w.synced(q, 2)
		w.kill(a)
		if got := w.bodies(q); len(got) != 7 || number(got[5]) != 5 {
			t.Errorf("the mirror holds %d messages of 7", len(got))
		}
	})
}
