package session

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"warren/dataplane/base/memory"
	"warren/dataplane/broker/brokertest"
	"warren/dataplane/door"
	"warren/dataplane/door/outgoing"
	"warren/dataplane/message"
	"warren/dataplane/origin"
	"warren/metadata/base/must"
)

// A consumer asks its queue for no more than its channel may have.
func TestGlobalPrefetchShare(t *testing.T) {
	for _, c := range []struct {
		limit     int
		own, want uint32
	}{{0, 0, 0}, {0, 5, 5}, {3, 0, 3}, {3, 5, 3}, {5, 3, 3}} {
		if got := (&globalPrefetch{limit: c.limit}).share(c.own); got != c.want {
			t.Errorf("limit %d, own %d: %d, want %d", c.limit, c.own, got, c.want)
		}
	}
}

// deliverTo is a sink that takes only deliveries.
type deliverTo struct {
	door.Sink
	see func([]door.Delivery)
}

func (d deliverTo) Deliver(ds []door.Delivery) { d.see(ds) }

// Whatever a client does: it never has more than the limit unsettled, gets everything once and in order, and what waits does so for a reason.
func TestGlobalPrefetchAtRandom(t *testing.T) {
	for seed := range uint64(200) {
		r := rand.New(rand.NewPCG(seed, 1))
		pool := memory.NewPool(1 << 20)
		pager := outgoing.NewPager(outgoing.Config{Pools: memory.Pools{Small: pool}})
		c := &channel{global: globalPrefetch{limit: 1 + r.IntN(4), pager: pager}}
		g := &c.global
		var arrived, seen, open, dropped []door.Token
		acks := map[door.Token]bool{}
		see := func(ds []door.Delivery) {
			for _, d := range ds {
				seen = append(seen, d.Token)
				if acks[d.Token] {
					open = append(open, d.Token)
				}
			}
			if g.limit > 0 && len(open) > g.limit {
				t.Fatalf("seed %d: %d messages unsettled of %d", seed, len(open), g.limit)
			}
		}
		c.sink = deliverTo{see: see}
		for i := range 200 {
			switch r.IntN(7) {
			case 0, 1, 2:
				d := door.Delivery{ConsumerTag: fmt.Sprint(r.IntN(3)), Token: door.Token{Pos: uint64(i)}, Message: message.Message{}}
				arrived, acks[d.Token] = append(arrived, d.Token), r.IntN(4) > 0
				if g.admit(d, !acks[d.Token]) {
					see([]door.Delivery{d})
				}
			case 3, 4, 5:
				if len(open) > 0 {
					n := 1 + r.IntN(len(open))
					settled := slices.Clone(open[:n])
					open = open[n:]
					g.settled(settled)
					c.deliverWaiting()
				}
			case 6:
				for _, d := range g.drop(nil, fmt.Sprint(r.IntN(3))) {
					dropped = append(dropped, d.Token)
				}
			}
			if len(g.waiting) > 0 && len(open) < g.limit {
				t.Fatalf("seed %d: %d messages wait though %d of %d are unsettled", seed, len(g.waiting), len(open), g.limit)
			}
		}
		g.set(0)
		c.deliverWaiting()
		if pool.Used() != 0 {
			t.Fatalf("seed %d: %d bytes are still counted", seed, pool.Used())
		}
		want := slices.DeleteFunc(arrived, func(t door.Token) bool { return slices.Contains(dropped, t) })
		if !slices.Equal(seen, want) {
			t.Fatalf("seed %d: %d messages came to the client of %d, or in another order", seed, len(seen), len(want))
		}
	}
}

// A tag that belonged to a consumer without acknowledgements says nothing of the next one: its messages are the client's to settle.
func TestTagOfAConsumerWithoutAcks(t *testing.T) {
	brokertest.Run(t, func(t *testing.T) {
		r := newRig(t)
		c := r.client()
		ctx := context.Background()
		for _, q := range []string{"a", "b"} {
			c.declare(q, nil)
			c.publish(0, "", q, q)
		}
		c.Flush()
		held := func(name string) int {
			q, _ := r.service.cfg.Routes.Queue("/", name)
			return r.queues.Len(q.ID)
		}
		if err := c.Consume(ctx, door.Consume{Queue: "a", Tag: "before", NoAck: true}); err != nil {
			t.Fatal(err)
		}
		c.expect("before: a")
		if n := held("a"); n != 0 {
			t.Errorf("without a limit for the channel, the queue keeps %d messages until the client has read them", n)
		}
		if err := c.Qos(ctx, 5); err != nil {
			t.Fatal(err)
		}
		if err := c.Consume(ctx, door.Consume{Queue: "a", Tag: "t", NoAck: true}); err != nil {
			t.Fatal(err)
		}
		if err := c.Cancel(ctx, "t"); err != nil {
			t.Fatal(err)
		}
		c.consume("b", "t", 0)
		c.expect("t: b")
		c.Drained("t", 1, 1)
		c.expect()
		if n := held("b"); n != 1 {
			t.Errorf("the queue holds %d messages that the client has not acknowledged, want 1", n)
		}
	})
}

func TestRepeatedQosDoesNotVisitTheConsumers(t *testing.T) {
	brokertest.Run(t, func(t *testing.T) {
		c := newRig(t).client()
		c.declare("q", nil)
		for i := range 100 {
			c.consume("q", fmt.Sprint(i), 1)
		}
		if n := testing.AllocsPerRun(100, func() { must.Succeed(c.t, c.Qos(t.Context(), 0)) }); n > 1 {
			t.Errorf("a basic.qos that changes nothing allocates %v times", n)
		}
	})
}

// A batch of deliveries is cut by the channel's prefetch. An acknowledgement that arrives at that moment must not let the rest overtake.
func TestGlobalPrefetchKeepsTheOrderOfABatch(t *testing.T) {
	withQueue(t, func(t *testing.T, r *rig, c *client) {
		q, _ := r.service.cfg.Routes.Queue("/", "q")
		from, ch := r.service.proxy(q), c.sess.openChannels()[0]
		must.Succeed(c.t, c.Qos(t.Context(), 2))
		var seen []uint64
		ch.sink = deliverTo{see: func(ds []door.Delivery) {
			if ds[0].Token.Pos == 2 && ch.mu.TryLock() { // what Settle does on the channel's goroutine, if it gets the lock
				ch.global.settled([]door.Token{{Ref: from, Pos: 1}})
				ch.deliverWaiting()
				ch.mu.Unlock()
			}
			for _, d := range ds {
				seen = append(seen, d.Token.Pos)
			}
		}}
		ch.Deliver(from, []origin.Delivery{{Tag: "t", ID: 1}})
		ch.Deliver(from, []origin.Delivery{{Tag: "t", ID: 2}, {Tag: "t", ID: 3}})
		must.Succeed(c.t, c.Qos(t.Context(), 0))
		if !slices.Equal(seen, []uint64{1, 2, 3}) {
			t.Errorf("the client got the deliveries in the order %v", seen)
		}
	})
}

// The queue removes a message when it sends the message to a consumer without acknowledgements. A channel that held such a delivery
// back would lose the message when the consumer ends.
func TestLateGlobalPrefetchHoldsNoRemovedMessage(t *testing.T) {
	withQueue(t, func(t *testing.T, _ *rig, c *client) {
		c.declare("notices", nil)
		must.Succeed(c.t, c.Consume(t.Context(), door.Consume{Queue: "notices", Tag: "n", NoAck: true}))
		must.Succeed(c.t, c.Qos(t.Context(), 1))
		c.consume("q", "jobs", 0)
		c.publish(0, "", "q", "job")
		c.Flush()
		c.expect("jobs: job")
		c.publish(0, "", "notices", "notice")
		c.Flush()
		c.expect("n: notice")
	})
}
