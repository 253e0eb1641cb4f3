package queuehost

import (
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"warren/dataplane/base/memory"
	"warren/dataplane/origin"
	"warren/dataplane/storage/backingqueue"
	"warren/metadata/state"
)

const poolSize = 1 << 20

func deliveryPools() memory.Pools {
	return memory.Pools{Small: memory.NewPool(poolSize), Large: memory.NewPool(poolSize), Forwarded: memory.NewPool(poolSize), UnackedThrottle: memory.NewUnackedThrottle()}
}

func (n *node) wantDeliveries(when string, id backingqueue.ID, want int) {
	n.w.t.Helper()
	if got := len(n.deliveries(id)); got != want {
		n.w.t.Errorf("%s: %d deliveries, want %d", when, got, want)
	}
}

func TestDeliveryWaitsForRoomInItsPool(t *testing.T) {
	for name, c := range map[string]struct {
		consumer, size int
		pool           func(memory.Pools) *memory.Pool
	}{
		"small":                  {0, memory.MaxSmallBody, func(p memory.Pools) *memory.Pool { return p.Small }},
		"large":                  {0, memory.MaxSmallBody + 1, func(p memory.Pools) *memory.Pool { return p.Large }},
		"large, to another node": {1, memory.MaxSmallBody + 1, func(p memory.Pools) *memory.Pool { return p.Forwarded }},
	} {
		for _, deleted := range []bool{false, true} {
			pools := deliveryPools()
			inWorld(t, 2, func(t *testing.T, w *world) {
				q, consumer, pool := w.declare(w.nodes[0], "q"), w.nodes[c.consumer], c.pool(pools)
				w.store(w.nodes[0], q, strings.Repeat("x", c.size))
				pool.Add(poolSize)
				consumer.consume(q, origin.Consume{Tag: "c"})
				consumer.wantDeliveries(name+", without room", q, 0)
				want := 1
				if deleted {
					w.Must(&state.DeleteQueue{Vhost: "/", Name: "q"})
					synctest.Wait()
					want = 0
				}
				pool.Release(poolSize)
				consumer.wantDeliveries(name+", with room", q, want)
				if pool.Used() != 0 {
					t.Errorf("%s: the queue keeps %d bytes (deleted: %t)", name, pool.Used(), deleted)
				}
			}, func(c *Config) { c.Pools = pools })
		}
	}
}

func TestLargeDeliveryCountsUntilTheLinkHasTakenIt(t *testing.T) {
	for name, end := range map[string]func(*world, backingqueue.ID){
		"the link has room":    func(w *world, q backingqueue.ID) { w.nodes[0].host.LinkRoom(w.nodes[1].id, q, poolSize) },
		"the link ends":        func(w *world, _ backingqueue.ID) { w.kill(w.nodes[1]) },
		"the queue is deleted": func(w *world, _ backingqueue.ID) { w.Must(&state.DeleteQueue{Vhost: "/", Name: "q"}) },
	} {
		pools := deliveryPools()
		inWorld(t, 2, func(t *testing.T, w *world) {
			a, b := w.nodes[0], w.nodes[1]
			q := w.declare(a, "q")
			b.consume(q, origin.Consume{Tag: "c"})
			const size = 2 * memory.MaxSmallBody
			a.set(func(a *node) { a.full = true })
			a.publish(q, strings.Repeat("x", size))
			b.wantDeliveries("into a link that it fills", q, 1)
			if used := pools.Forwarded.Used(); used < size || used > size+1024 {
				t.Errorf("a message of %d bytes that waits in the link counts for %d", size, used)
			}
			a.set(func(a *node) { a.full = false })
			end(w, q)
			synctest.Wait()
			if used := pools.Forwarded.Used(); used != 0 {
				t.Errorf("%s, and the message counts for %d bytes", name, used)
			}
		}, func(c *Config) { c.Pools = pools })
	}
}

func TestNodeWithoutRoomIsSentNoLargeMessages(t *testing.T) {
	var short atomic.Bool
	short.Store(true)
	inWorld(t, 2, func(t *testing.T, w *world) {
		a, b := w.nodes[0], w.nodes[1]
		q := w.declare(a, "q")
		w.store(a, q, strings.Repeat("x", memory.MaxSmallBody))
		w.store(a, q, strings.Repeat("x", memory.MaxSmallBody+1))
		b.consume(q, origin.Consume{Tag: "c"})
		b.wantDeliveries("during the shortage", q, 1)
		short.Store(false)
		a.host.Resume(q)
		b.wantDeliveries("afterwards", q, 1)
	}, func(c *Config) {
		c.IsBackpressured = func(node string, _ backingqueue.ID, s memory.Shortage) bool {
			return node == "b" && s == memory.NoRoomForLarge && short.Load()
		}
	})
}

func TestUnackedThrottleOfEitherNodeStopsAConsumerThatHoards(t *testing.T) {
	for _, atMaster := range []bool{true, false} {
		pools := deliveryPools()
		var atConsumer atomic.Bool
		inWorld(t, 2, func(t *testing.T, w *world) {
			a, b := w.nodes[0], w.nodes[1]
			q := w.declare(a, "q")
			w.fill(a, q, memory.UnackedLimit+5)
			pools.UnackedThrottle.Set(atMaster)
			atConsumer.Store(!atMaster)
			b.consume(q, origin.Consume{Tag: "c"})
			b.wantDeliveries("with the throttle on", q, memory.UnackedLimit)
			if !pools.UnackedThrottle.Set(false) {
				atConsumer.Store(false)
				a.host.Resume(q)
			}
			b.wantDeliveries("with the throttle off", q, 5)
		}, func(c *Config) {
			c.Pools, c.QueueLimits.ConsumerCount = pools, 2*memory.UnackedLimit
			c.IsBackpressured = func(_ string, _ backingqueue.ID, s memory.Shortage) bool {
				return s == memory.NoMoreUnacked && atConsumer.Load()
			}
		})
	}
}
