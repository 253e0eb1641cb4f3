package queuehost

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"

	"warren/dataplane/backingqueue"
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
