package queuehost

import (
	"strings"
	"testing"
	"time"

	"warren/dataplane/origin"
	"warren/dataplane/queue/protocol"
	"warren/dataplane/storage/backingqueue"
	"warren/metadata/state"
)

// onePlace lets one synchronisation with each node run at a time, and one of its messages be on the way to the mirror's disk.
func onePlace(cfg *Config) {
	l := &cfg.MirrorLimits
	l.LargeTransfers, l.SmallTransferBytes, l.BatchBytes, l.UnstoredBytes = 1, 1, 1, 1
}

// A synchronisation keeps the only place, since the mirror's disk hangs, and then ends. The next queue must get its turn.
func TestEndedSynchronisationReturnsItsPlace(t *testing.T) {
	for name, end := range map[string]func(w *world, q backingqueue.ID){
		"it completes":         func(*world, backingqueue.ID) {},
		"consumers drain it":   func(w *world, q backingqueue.ID) { w.nodes[0].consume(q, origin.Consume{Tag: "t", NoAck: true}) },
		"its policy goes":      func(w *world, _ backingqueue.ID) { w.SetPolicy("^first$", `{"max-length":100}`) },
		"its queue is deleted": func(w *world, _ backingqueue.ID) { w.Must(&state.DeleteQueue{Vhost: "/", Name: "first"}) },
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, 2, func(t *testing.T, w *world) {
				a, b := w.nodes[0], w.nodes[1]
				first, second := w.declare(a, "first"), w.declare(a, "second")
				w.fill(a, first, 5)
				w.fill(a, second, 5)
				heal := b.disk.hang()
				w.SetPolicy("^first$", mirrored)
				w.until("a batch is under way", func() bool { return w.figures(first).SyncBytes > 0 })
				end(w, first)
				time.Sleep(100 * time.Millisecond)
				heal()
				began := time.Now()
				w.SetPolicy("^second$", mirrored)
				w.synced(second, 2)
				if took := time.Since(began); took > time.Second {
					t.Errorf("the second queue took %v", took)
				}
			}, onePlace)
		})
	}
}

func TestStalledSynchronisationIsReported(t *testing.T) {
	inWorld(t, 2, func(t *testing.T, w *world) {
		a, b := w.nodes[0], w.nodes[1]
		q := w.declare(a, "q")
		w.fill(a, q, 5)
		w.SetPolicy("^q$", `{"ha-mode":"all"}`)
		time.Sleep(2 * syncStalledAfter)
		if stall := w.figures(q).SyncStall; stall != nil {
			t.Errorf("nobody has asked for a synchronisation, and yet: %+v", stall)
		}
		for _, muted := range []*node{a, b} {
			const cause = "the mirror"
			muted.muted.Store(true)
			w.SetPolicy("^q$", mirrored)
			time.Sleep(syncStalledAfter / 2)
			if stall := w.figures(q).SyncStall; stall != nil {
				t.Errorf("reported too early: %+v", stall)
			}
			time.Sleep(syncStalledAfter)
			if stall := w.figures(q).SyncStall; stall == nil || stall.Node != "b" || !strings.Contains(stall.Cause, cause) {
				t.Errorf("want the cause %q, got %+v", cause, stall)
			}
			muted.muted.Store(false)
			w.synced(q, 2)
			if stall := w.figures(q).SyncStall; stall != nil {
				t.Errorf("still reported: %+v", stall)
			}
			w.SetPolicy("^q$", `{"max-length":100}`)
			time.Sleep(2 * syncTick)
		}
	})
}

// b was taken out of the view and is filled again by itself. c has never been asked for.
func TestReturningMirrorAloneIsFilledUnderManual(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		a := w.nodes[0]
		w.SetPolicy("^q$", onAAndB+`}`)
		q := w.declare(a, "q")
		w.synced(q, 2)
		w.fill(a, q, 5)
		w.SetPolicy("^q$", `{"ha-mode":"all"}`)
		w.until("c follows", func() bool { return len(w.record(q).View()) == 3 })
		record := w.record(q)
		b, _ := record.Member("b")
		w.Must(&state.DropMirror{Queue: record.ID, Node: "b", JoinIndex: b.JoinIndex, View: record.ViewVersion})
		time.Sleep(10 * time.Minute)
		w.synced(q, 2)
		if held := w.nodes[2].messages(q); held != 0 {
			t.Errorf("c was sent %d messages", held)
		}
	})
}

// No copy takes part in this, so one that is replaced between two frames cannot read half a message.
func TestPartsOfASynchronisationMessage(t *testing.T) {
	var parts syncParts
	from := syncSender{protocol.NodeID{Name: "b"}, 1}
	add := func(part string, more bool) string {
		whole, err := parts.add(from, []byte(part), more)
		if err != nil {
			t.Fatal(err)
		}
		return string(whole)
	}
	if got := add("be", true) + add("gi", true) + add("n", false); got != "begin" {
		t.Errorf("three frames give %q", got)
	}
	add("lost", true)
	parts.forget(from.node)
	if got := add("next", false); got != "next" {
		t.Errorf("the first message of the next link is %q", got)
	}
}

// The copy fails while it carries out sync_queue. The operator gets the error, and the copy is repaired.
func TestCopyFailsDuringARequestToSynchronise(t *testing.T) {
	inWorld(t, 2, func(t *testing.T, w *world) {
		a := w.nodes[0]
		q := w.declare(a, "q")
		w.fill(a, q, 5)
		w.SetPolicy("^q$", `{"ha-mode":"all"}`)
		w.until("b follows", func() bool { return len(w.record(q).View()) == 2 })
		time.Sleep(time.Second)
		c := a.host.copy(q)
		c.do(func() error { c.ring.Leave(); return nil }) // the next broadcast fails
		if _, err := (Remote{Caller: a.links}).Sync(t.Context(), a.id.Name, uint64(q), SyncBegin); err == nil {
			t.Error("the request has succeeded")
		}
		w.fill(a, q, 1)
		if got := a.messages(q); got != 6 {
			t.Errorf("the queue holds %d messages of 6", got)
		}
	})
}
