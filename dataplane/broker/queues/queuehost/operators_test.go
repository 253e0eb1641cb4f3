package queuehost

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"warren/dataplane/base/info"
	"warren/dataplane/origin"
	"warren/dataplane/storage/backingqueue"
	"warren/metadata/state"
)

// A look into a queue shows what consumers hold, cuts bodies, and changes nothing. Only the master answers.
func TestPeek(t *testing.T) {
	inWorld(t, 2, func(t *testing.T, w *world) {
		a, b := w.nodes[0], w.nodes[1]
		w.SetPolicy("^q$", mirrored)
		q := w.declare(a, "q")
		w.synced(q, 2)
		a.publish(q, "held")
		a.publish(q, "ready")
		w.fill(a, q, 1)
		b.consume(q, origin.Consume{Tag: "c", Prefetch: 1})
		remote, request := Remote{Caller: b.links}, PeekRequest{Queue: uint64(q), Count: 2, Truncate: 3}
		answer, err := remote.Peek(t.Context(), a.id.Name, request)
		w.must(err)
		var got []string
		for _, m := range answer.Messages {
			got = append(got, fmt.Sprintf("%s %d %v", m.Body, m.Size, m.Unacked))
		}
		if !slices.Equal(got, []string{"hel 4 true", "rea 5 false"}) || answer.Next != 3 {
			t.Errorf("%q, next %d", got, answer.Next)
		}
		if d := a.get(q); string(d.Message.Body) != "ready" || d.Redelivered {
			t.Errorf("afterwards a client gets %+v", d)
		}
		if _, err := remote.Peek(t.Context(), "b", request); err == nil {
			t.Error("a mirror answers")
		}
	})
}

// A synchronisation keeps to the throughput that is set, and tells truly how long it will take.
func TestProgressOfASynchronisation(t *testing.T) {
	inWorld(t, 2, func(t *testing.T, w *world) {
		a := w.nodes[0]
		q := w.declare(a, "q")
		for range 199 {
			a.publish(q, strings.Repeat("x", 1000))
		}
		w.fill(a, q, 1)
		w.SetPolicy("^q$", mirrored)
		look := func() info.Figures { return figures(t.Context(), a.host, []uint64{uint64(q)})[0] }
		time.Sleep(5 * time.Second)
		f, lastCheckAt := look(), time.Now()
		if !f.Syncing || f.SyncMessages+f.SyncToGo != 200 || f.SyncMessages < 70 || f.SyncMessages > 130 {
			t.Fatalf("half way: %+v", f)
		}
		w.synced(q, 2)
		if took := time.Since(lastCheckAt).Seconds(); math.Abs(took-f.SyncTimeToGo) > 2 || look().Syncing {
			t.Errorf("it took %.1f s more, and had said %.1f", took, f.SyncTimeToGo)
		}
	}, func(c *Config) { c.SyncMaxThroughput, c.SyncBatch = 20_000, 5 })
}

// Operators are told of a promotion that loses messages, with their number, and of no other.
func TestLossIsAnEvent(t *testing.T) {
	told := make(chan string, 10)
	inWorld(t, 2, func(t *testing.T, w *world) {
		a, b := w.nodes[0], w.nodes[1]
		whole, lossy := w.declare(a, "whole"), w.declare(a, "lossy")
		w.fill(a, whole, 3)
		w.fill(a, lossy, 7)
		w.SetPolicy("^whole$", mirrored)
		w.SetPolicy("^lossy$", `{"ha-mode":"all"}`)
		time.Sleep(5 * time.Second)
		w.kill(a)
		w.until("b has both", func() bool { return w.isActingMaster(whole) == b && w.isActingMaster(lossy) == b })
	}, func(c *Config) { c.Event = func(name string, fields ...any) { told <- fmt.Sprint(name, fields) } })
	close(told)
	if <-told != "queue.messages.lost[name lossy vhost / node b messages 7]" || len(told) > 0 {
		t.Error("not exactly this one loss was told")
	}
}

// One timer serves all queues. Each is woken at its own time, whichever others come, change or go.
func TestQueuesShareATimer(t *testing.T) {
	inWorld(t, 1, func(t *testing.T, w *world) {
		a, queues := w.nodes[0], map[int]backingqueue.ID{}
		for _, seconds := range []int{5, 2, 7, 1, 4, 6, 3} {
			name := fmt.Sprint(seconds)
			w.SetPolicy(name, `{"expires":60000}`)
			queues[seconds] = w.declare(a, name)
			synctest.Wait()
			w.SetPolicy(name, fmt.Sprintf(`{"expires":%d}`, 1000*seconds))
		}
		synctest.Wait()
		w.SetPolicy("4", `{"max-length":1}`)
		time.Sleep(time.Second / 2)
		for now := range 8 {
			for seconds, q := range queues {
				if there := w.record(q) != nil; there != (seconds > now || seconds == 4) {
					t.Errorf("after %d.5 s, the queue of %d s is there: %v", now, seconds, there)
				}
			}
			time.Sleep(time.Second)
		}
	})
}

// No numbers in a request for messages harm the queue or its node.
func TestPeekWithImpossibleNumbers(t *testing.T) {
	inWorld(t, 1, func(t *testing.T, w *world) {
		a := w.nodes[0]
		q := w.declare(a, "q")
		w.fill(a, q, 3)
		numbers := []int{math.MinInt, -1, 0, 2, math.MaxInt}
		for _, skip := range numbers {
			for _, count := range numbers {
				for _, truncate := range numbers {
					r := PeekRequest{Queue: uint64(q), Skip: skip, Count: count, Truncate: truncate}
					if got, _ := (Remote{Caller: a.host.cfg.Peers}).Peek(t.Context(), a.id.Name, r); len(got.Messages) > max(count, 0) {
						t.Errorf("%+v: %d messages", r, len(got.Messages))
					}
				}
			}
		}
		if got := a.messages(q); got != 3 {
			t.Errorf("%d messages of 3 are left", got)
		}
	})
}

// An operator lifts the limit on the throughput in the middle of a synchronisation. That applies at once, however low it was.
func TestThroughputIsLifted(t *testing.T) {
	var throughput atomic.Uint64
	throughput.Store(1)
	inWorld(t, 2, func(t *testing.T, w *world) {
		q := w.declare(w.nodes[0], "q")
		w.fill(w.nodes[0], q, 100)
		w.SetPolicy("^q$", `{"ha-mode":"all","ha-sync-mode":"automatic","ha-sync-batch-size":10}`)
		time.Sleep(5 * time.Second)
		if _, synchronised := w.record(q).Mirrors(); len(synchronised) > 0 {
			t.Fatal("synchronised at one byte a second")
		}
		w.fill(w.nodes[0], q, 1) // clients do not wait for it
		throughput.Store(0)
		began := time.Now()
		w.synced(q, 2)
		if time.Since(began) > 2*time.Second {
			t.Errorf("synchronised after %v", time.Since(began))
		}
	}, func(c *Config) { c.SyncThroughput = throughput.Load })
}

// Masters are handed only to nodes that will stay.
func TestWhoTakesMasters(t *testing.T) {
	h := &Host{
		nodes: map[string]*state.Node{},
		cfg:   Config{IsStopping: func(_ string, incarnation uint64) bool { return incarnation == 2 }},
	}
	for _, step := range []struct {
		status      state.NodeStatus
		incarnation uint64
		want        bool
	}{
		{state.NodeRunning, 1, true}, {state.NodeDraining, 1, false}, {state.NodeDown, 1, false}, {state.NodeRunning, 2, false}, {state.NodeRunning, 3, true},
	} {
		h.NodeChanged(&state.Node{Name: "b", Status: step.status, Incarnation: step.incarnation})
		if h.takesMasters("b") != step.want {
			t.Errorf("%+v", step)
		}
	}
	h.initPeers()
	h.NodeForgotten("b")
	if h.takesMasters("b") {
		t.Error("a node that was forgotten takes masters")
	}
}
