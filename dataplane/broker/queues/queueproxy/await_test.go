package queueproxy

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"warren/dataplane/origin"
)

// pauseCounter counts how often somebody begins to wait for its end.
type pauseCounter struct {
	context.Context
	pauses atomic.Int64
}

func (c *pauseCounter) Done() <-chan struct{} {
	c.pauses.Add(1)
	return c.Context.Done()
}

// After the loss of a node, thousands of devices subscribe while the table of retained messages has no master.
func TestLongWaitForPublishesSeldomTakesTheLock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		slow, q := r.queue("q")
		r.queues.Hold(slow)
		ch := r.table.NewChannel(origin.Channel{Connection: 1, Channel: 1}, newClient())
		ch.Publish([]*Proxy{q}, 0, text("x"))
		ch.Flush()
		time.AfterFunc(5*time.Second, func() { r.queues.Release(slow) })
		ctx, began := &pauseCounter{Context: t.Context()}, time.Now()
		q.AwaitPublishes(ctx)
		if took := time.Since(began); took < 5*time.Second || took > 6*time.Second || ctx.pauses.Load() > 100 {
			t.Errorf("the wait has taken %v and %d pauses", took, ctx.pauses.Load())
		}
	})
}
