package queuehost

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"warren/dataplane/backingqueue"
	"warren/dataplane/broker/mastership"
	"warren/dataplane/broker/tasks"
	"warren/dataplane/queue/protocol"
	"warren/metadata/state"
)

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

// One member that missed something is enough. All are asked at once, so that a failover waits for one answer's time.
func TestUnheard(t *testing.T) {
	members := []protocol.NodeID{{Name: "a"}, {Name: "b"}}
	gone := mastership.Departures{{Of: state.Place{Node: "x"}, Epoch: 2}, {Of: state.Place{Node: "y"}, Epoch: 3}}
	for missed, want := range map[string]uint64{"": 0, "ax": 2, "bx": 2, "by": 3, "bx ay": 3} {
		synctest.Test(t, func(t *testing.T) {
			h := hearing{ctx: t.Context(), tasks: &tasks.Group{}, heardAll: func(_ context.Context, by string, of state.Place) bool {
				time.Sleep(time.Second)
				return !strings.Contains(missed, by+of.Node)
			}}
			impatient, cancel := context.WithCancel(t.Context())
			cancel()
			began := time.Now()
			h.unheard(impatient, members, gone) // another queue's, which must not spoil the answers
			if got := h.unheard(t.Context(), members, gone); got != want || time.Since(began) != time.Second {
				t.Errorf("missed %q: epoch %d after %v", missed, got, time.Since(began))
			}
		})
	}
}

func TestAnswersHaveALimit(t *testing.T) {
	h := hearing{tasks: &tasks.Group{}, heardAll: func(context.Context, string, state.Place) bool { return true }}
	for i := range uint64(maxHeard + 1) {
		<-h.ask(hearingOf{of: state.Place{Incarnation: i}}).done
	}
	if len(h.answers) > maxHeard {
		t.Errorf("%d answers are remembered", len(h.answers))
	}
}

// A host that has ended asks nobody. A promotion that still waits for an answer ends with its context.
func TestHearingAfterTheEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := hearing{tasks: &tasks.Group{}}
		h.tasks.Wait()
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if epoch := h.unheard(ctx, []protocol.NodeID{{Name: "a"}}, mastership.Departures{{Epoch: 2}}); epoch != 0 {
			t.Errorf("epoch %d", epoch)
		}
	})
}
