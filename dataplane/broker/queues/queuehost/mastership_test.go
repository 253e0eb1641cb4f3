package queuehost

import (
	"testing"
	"testing/synctest"
	"time"

	"warren/dataplane/link"
	"warren/dataplane/origin"
	"warren/dataplane/storage/backingqueue"
	"warren/metadata/state"
)

const mirrored = `{"ha-mode":"all","ha-sync-mode":"automatic"}`

// A master says nothing to clients while it misses the lease of a member, however safe the messages are, and everything once it has it.
func TestMasterNeedsItsLeases(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		a, b, c := w.nodes[0], w.nodes[1], w.nodes[2]
		w.SetPolicy("^q$", mirrored)
		q := w.declare(a, "q")
		w.synced(q, 3)
		first := a.publish(q, "1")
		w.until("a publish is confirmed", func() bool { return a.confirmed(q, first) })

		a.lease(c, false)
		second := a.publish(q, "2")
		w.until("every copy holds both messages", func() bool { return a.messages(q)+b.messages(q)+c.messages(q) == 6 })
		w.until("they are safe", func() bool { return a.safe(q) })
		got := a.call(q, func(core *origin.Attachment) (uint64, error) { return core.Get(channel, true) })
		synctest.Wait()
		if a.confirmed(q, second) {
			t.Error("confirmed without a lease of c, which may be master by now")
		}
		if got() != nil {
			t.Error("delivered without a lease of c, which may be master by now")
		}

		a.lease(c, true)
		back := time.Now()
		w.until("the publish is confirmed with the lease", func() bool { return a.confirmed(q, second) })
		w.until("the message is delivered with the lease", func() bool { return got() != nil && got().Get != nil })
		if took := time.Since(back); took > 2*leasePause {
			t.Errorf("the master went on %v after it had its leases again", took)
		}
	})
}

// A mirror is let into the view only by a master that holds a lease of its node: else the master would have to pause at once.
func TestJoinerGrantsALeaseFirst(t *testing.T) {
	inWorld(t, 2, func(t *testing.T, w *world) {
		a, b := w.nodes[0], w.nodes[1]
		q := w.declare(a, "q")
		a.lease(b, false)
		w.SetPolicy("^q$", mirrored)
		w.until("the mirror has offered itself", func() bool { return b.messages(q) == 0 })
		offer := func() error {
			body, err := link.Marshal([]uint64{uint64(q)})
			w.must(err)
			_, err = Server{Host: func() *Host { return a.host }}.offers(t.Context(), link.PeerID{Node: "b", Incarnation: 1}, body)
			return err
		}
		w.must(offer())
		if n := proposed[*state.MirrorReady](w); n != 0 {
			t.Errorf("MirrorReady was proposed %d times without a lease", n)
		}
		a.lease(b, true)
		w.synced(q, 2)
		if n := proposed[*state.MirrorReady](w); n != 1 {
			t.Errorf("MirrorReady was proposed %d times", n)
		}
	})
}

// From when a mirror's entry is proposed, the master needs its lease: the view may be there, and another master in it, before this node
// hears of it.
func TestMasterNeedsTheLeaseOfAJoiner(t *testing.T) {
	inWorld(t, 2, func(t *testing.T, w *world) {
		a, b := w.nodes[0], w.nodes[1]
		q := w.declare(a, "q")
		first := a.publish(q, "1")
		w.until("a publish is confirmed", func() bool { return a.confirmed(q, first) })
		asked := make(chan struct{}, 100)
		w.holdBack(func(cmd state.Command) bool {
			_, ready := cmd.(*state.MirrorReady)
			if ready {
				asked <- struct{}{}
			}
			return ready
		})
		w.SetPolicy("^q$", mirrored)
		<-asked
		a.lease(b, false)
		second := a.publish(q, "2")
		w.until("the message is safe", func() bool { return a.messages(q) == 2 && a.safe(q) })
		synctest.Wait()
		if a.confirmed(q, second) {
			t.Error("confirmed without a lease of the joiner, which may be master by now")
		}
		a.lease(b, true)
		w.until("the publish is confirmed with the lease", func() bool { return a.confirmed(q, second) })
		w.holdBack(nil)
		w.synced(q, 2)
	})
}

// A dead letter stays in its queue until every target has it.
func TestLetterWithTwoTargets(t *testing.T) {
	inWorld(t, 2, func(t *testing.T, w *world) {
		a, b := w.nodes[0], w.nodes[1]
		w.SetPolicy("^[tu]$", mirrored)
		w.SetPolicy("^s$", `{"ha-mode":"all","dead-letter-exchange":"x","dead-letter-routing-key":"tu"}`)
		s, first, second := w.declare(a, "s"), w.declare(a, "t"), w.declare(b, "u")
		for _, q := range []backingqueue.ID{s, first, second} {
			w.synced(q, 2)
		}
		depth := a.call(second, func(core *origin.Attachment) (uint64, error) { return core.Depth(channel) })
		w.until("a is attached to u", func() bool { return depth() != nil })
		b.lease(a, false) // the master of u can confirm nothing
		a.publish(s, "1")
		a.reject(s)
		w.until("both targets hold the letter", func() bool { return a.messages(first) == 1 && a.messages(second) == 1 })
		w.until("the first target has answered", func() bool { return a.letters(first) == 1 })
		synctest.Wait()
		if n := a.messages(s); n != 1 {
			t.Errorf("the source holds %d messages while one of two targets has not confirmed the letter", n)
		}
		b.lease(a, true)
		w.until("the source has dropped the message", func() bool { return a.messages(s) == 0 && b.messages(s) == 0 })
		if x, y := a.messages(first), a.messages(second); x != 1 || y != 1 {
			t.Errorf("the targets hold %d and %d letters", x, y)
		}
	})
}

// A promoted master begins when no member has a lease left that it granted to the dead one.
func TestPromotedMasterWaitsForGrants(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		a, b, c := w.nodes[0], w.nodes[1], w.nodes[2]
		w.SetPolicy("^q$", mirrored)
		w.SetPolicy("^r$", `{"ha-mode":"nodes","ha-params":["rabbit@a","b"]}`)
		q, r := w.declare(a, "q"), w.declare(a, "r")
		w.synced(q, 3)
		w.synced(r, 2)
		last := time.Now().Add(5 * time.Second)
		c.set(func(c *node) { c.granted = last })
		w.kill(a)
		w.until("b acts where c is no member", func() bool { return b.host.copy(r).master.Load() })
		number := b.publish(q, "1")
		w.until("b acts", func() bool { return b.confirmed(q, number) })
		if early := time.Until(last); early > 0 {
			t.Errorf("b acts %v before the last lease that c granted has ended", early)
		}
	})
}
