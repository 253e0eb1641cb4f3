package queueproxy

import (
	"context"
	"testing"
	"testing/synctest"

	"warren/dataplane/message"
	"warren/dataplane/origin"
)

// postponeRetries hands each retry of held publishes to the test, which decides when the retry runs.
func (r *rig) postponeRetries() <-chan func() {
	retries := make(chan func(), 10)
	r.table.cfg.Go = func(retry func()) { retries <- retry }
	return retries
}

// A connection that has ended still publishes what it has read, and no longer waits for room in between.
func TestPublishDoesNotOvertakeAHeldOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		slow, q := r.queue("q")
		retries := r.postponeRetries()
		r.queues.Hold(slow)
		ch := r.table.NewChannel(origin.Channel{Connection: 1, Channel: 1}, newClient())
		published := 0
		publish := func() (wait <-chan struct{}) {
			body := make([]byte, 1<<20)
			body[0] = byte(published)
			published++
			defer ch.Flush()
			return ch.Publish([]*Proxy{q}, 0, message.Message{Body: body})
		}
		for publish() == nil {
		}
		r.queues.Release(slow)
		retry := <-retries
		wait := publish()
		retry()
		if wait != nil {
			<-wait
		}
		synctest.Wait()
		reader := r.table.NewChannel(origin.Channel{Connection: 2, Channel: 1}, newClient())
		for want := range published {
			d, _, err := reader.Get(t.Context(), q, true)
			if err != nil || d == nil {
				t.Fatal(d, err)
			}
			if got := int(d.Message.Body[0]); got != want {
				t.Fatalf("message %d has the place of message %d", got, want)
			}
		}
	})
}

// A channel that stops waiting for room may close after the queue has made room, and before the held publish is tried again.
func TestLateRetryLeavesAClosedChannelClosed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		slow, q := r.queue("q")
		retries := r.postponeRetries()
		r.queues.Hold(slow)
		ch := r.table.NewChannel(origin.Channel{Connection: 1, Channel: 1}, newClient())
		for ch.Publish([]*Proxy{q}, 0, message.Message{Body: make([]byte, 1<<20)}) == nil {
			ch.Flush()
		}
		r.queues.Release(slow)
		retry := <-retries
		ended, cancel := context.WithCancel(t.Context())
		cancel()
		ch.Close(ended)
		retry()
		q.do(func(*origin.Attachment) {
			if len(q.channels) > 0 {
				t.Error("the proxy keeps the closed channel")
			}
		})
	})
}
