package queuehost

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"

	"warren/dataplane/backingqueue"
	"warren/metadata/state"
)

// Only those who leave with the master may have known of deliveries that nobody else does.
func TestDepartures(t *testing.T) {
	view := func(epoch uint64, nodes ...string) *state.Queue {
		q := &state.Queue{Epoch: epoch, Master: nodes[0]}
		for _, node := range nodes {
			q.Members = append(q.Members, state.Member{Node: node, Incarnation: 1, State: state.MemberUp})
		}
		return q
	}
	was, restarted := view(1, "a", "b", "c"), view(2, "b", "c", "a")
	restarted.Members[2].Incarnation++
	for _, tc := range []struct {
		name string
		now  *state.Queue
		want string
	}{
		{"a mirror leaves", view(1, "a", "c"), "[]"},
		{"a planned move", view(2, "b", "a"), "[]"},
		{"the master and a mirror", view(2, "c"), "[{{a 1} 2} {{b 1} 2}]"},
		{"the master is back already", restarted, "[{{a 1} 2}]"},
	} {
		var d departures
		if d.note(was, tc.now); fmt.Sprint(d) != tc.want {
			t.Errorf("%s: %v", tc.name, d)
		}
	}
	var d departures
	for epoch := range uint64(100) {
		d.note(was, view(epoch, "c"))
	}
	if len(d) != maxDepartures || d[len(d)-1].epoch != 99 {
		t.Errorf("after many failures: %v", d)
	}
}

// The death of a node costs one question, however many masters it had.
func TestOneQuestionForAllQueues(t *testing.T) {
	var asked atomic.Int32
	inWorld(t, 2, func(t *testing.T, w *world) {
		w.SetPolicy("^q", mirrored)
		var queues []backingqueue.ID
		for i := range 5 {
			queues = append(queues, w.declare(w.nodes[0], fmt.Sprint("q", i)))
			w.synced(queues[i], 2)
		}
		w.kill(w.nodes[0])
		for _, q := range queues {
			w.synced(q, 1)
		}
		if asked.Load() != 1 {
			t.Errorf("asked %d times", asked.Load())
		}
	}, func(c *Config) {
		c.HeardAll = func(context.Context, string, state.Place) bool { asked.Add(1); return true }
	})
}
