package queueproxy

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"warren/dataplane/message"
)

const poolBytes = 64 << 20

// fanOut publishes a message of a quarter of poolBytes to queues that do not answer, and returns how many have it.
func (r *rig) fanOut(to *client, prefix string, queues int) (ids []uint64, reached func() int) {
	r.table.cfg.Pools.FanOut.SetLimit(poolBytes)
	var targets []*Proxy
	for i := range queues {
		id, p := r.queue(fmt.Sprint(prefix, i))
		r.queues.Hold(id)
		ids, targets = append(ids, id), append(targets, p)
	}
	c := r.table.NewInternalChannel(to)
	c.Publish(targets, 1, message.Message{Body: make([]byte, poolBytes/4), Persistent: true})
	c.Flush()
	return ids, func() int {
		synctest.Wait()
		return len(slices.DeleteFunc(slices.Clone(ids), func(id uint64) bool { return r.queues.Len(id) == 0 }))
	}
}

func TestQueuesTakeTurnsWithALargeMessage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, publisher := newRig(t), newClient()
		ids, reached := r.fanOut(publisher, "q", 10)
		for answered, id := range ids {
			if got, want := reached(), min(answered+4, len(ids)); got != want {
				t.Fatalf("%d queues have it after %d answers, want %d", got, answered, want)
			}
			publisher.silent(t, "a queue has not answered")
			r.queues.Release(id)
		}
		publisher.await(t, "1 true")
	})
}

func TestSilentQueuesKeepTheirTurnsOnlyForAWhile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, other := newRig(t), newClient()
		began := time.Now()
		_, reached := r.fanOut(newClient(), "silent", 4)
		if got := reached(); got != 4 {
			t.Fatalf("%d queues have it", got)
		}
		ids, _ := r.fanOut(other, "healthy", 3)
		for _, id := range ids {
			r.queues.Release(id)
		}
		_, plain := r.queue("plain")
		c := r.table.NewInternalChannel(other)
		c.Publish([]*Proxy{plain}, 2, message.Message{Body: make([]byte, poolBytes)})
		c.Flush()
		other.await(t, "2 true")
		if time.Since(began) > 0 {
			t.Errorf("a message for one queue has waited for %v", time.Since(began))
		}
		other.await(t, "1 true")
		if time.Since(began).Round(time.Second) != longestPermit {
			t.Errorf("the healthy queues have waited for %v", time.Since(began))
		}
	})
}
