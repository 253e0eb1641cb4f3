package session

import (
	"context"
	"maps"
	"testing"

	"warren/dataplane/base/info"
	"warren/dataplane/broker/brokertest"
	"warren/dataplane/door"
	"warren/dataplane/message"
)

// counts are the deeds that were counted at least once.
func counts(m info.Messages) map[info.Operation]uint64 {
	all := map[info.Operation]uint64{}
	for d := range info.NumOperations {
		if n := m.Count(d); n > 0 {
			all[d] = n
		}
	}
	return all
}

// busy has a client do everything that is counted with the queues q and r, which amq.fanout leads to.
func busy(c *client) {
	ctx := context.Background()
	for i, body := range []string{"1", "2", "3", "4"} {
		c.publish(uint64(i+1), "", "q", body)
	}
	c.publish(0, "amq.fanout", "", "5") // to both
	c.publish(5, "", "nosuch", "dropped")
	if _, err := c.Publish(door.Publish{Mandatory: true, Message: message.Message{RoutingKey: "nosuch", Body: []byte("back")}}); err != nil {
		c.t.Fatal(err)
	}
	c.Flush()
	c.expect("1 true", "2 true", "3 true", "4 true", "5 true", "returned 312 NO_ROUTE back")
	get := func(queue string, noAck bool) door.GetResult {
		c.t.Helper()
		got, _, err := c.Get(ctx, queue, noAck)
		if err != nil {
			c.t.Fatal(err)
		}
		return got
	}
	c.Settle(door.Requeued, []door.Token{get("q", false).Token})
	c.Flush()
	get("q", true) // the same again
	get("r", true)
	get("r", true) // it is empty
	c.consume("q", "t", 2)
	c.expect("t: 2", "t: 3")
	c.settle(door.Acked, "2")
	c.settle(door.Rejected, "3")
	c.expect("t: 4", "t: 5")
	if err := c.Consume(ctx, door.Consume{Queue: "r", Tag: "u", NoAck: true}); err != nil {
		c.t.Fatal(err)
	}
	c.publish(0, "", "r", "6")
	c.Flush()
	c.expect("u: 6")
}

// Operators see what each channel did, and what came through each exchange, also after the channel's end.
func TestMeters(t *testing.T) {
	brokertest.Run(t, func(t *testing.T) {
		r := newRig(t)
		ctx := context.Background()
		c := r.client()
		c.declare("q", nil)
		c.declare("r", nil)
		if err := c.QueueBind(ctx, door.Binding{Source: "amq.fanout", Destination: "q"}); err != nil {
			t.Fatal(err)
		}
		if err := c.QueueBind(ctx, door.Binding{Source: "amq.fanout", Destination: "r"}); err != nil {
			t.Fatal(err)
		}
		busy(c)
		want := map[info.Operation]uint64{
			info.Published: 8, info.Confirmed: 5, info.ToConfirm: 5, info.Enqueued: 7, info.Returned: 1, info.Dropped: 1, info.Acked: 1, info.Delivered: 4, info.DeliveredNoAck: 1,
			info.GetOK: 1, info.GetEmpty: 1, info.GetNoAck: 2, info.Redelivered: 1,
		}
		if got := counts(c.sess.MessageStats(c.info.ID)); !maps.Equal(got, want) {
			t.Errorf("the channel: %v, want %v", got, want)
		}
		c.Close(ctx)
		if got := c.sess.MessageStats(c.info.ID); got.Any() {
			t.Errorf("a channel that is closed: %v", counts(got))
		}
		for _, sum := range r.service.cfg.Traffic.Sums() {
			wanted := want
			if sum.OfExchange {
				wanted = map[string]map[info.Operation]uint64{
					"":           {info.PublishedIn: 7, info.Routed: 5, info.Returned: 1, info.Dropped: 1},
					"amq.fanout": {info.PublishedIn: 1, info.Routed: 2},
				}[sum.Exchange]
			}
			if got := counts(sum.Messages); !maps.Equal(got, wanted) {
				t.Errorf("exchange %q: %v, want %v", sum.Exchange, got, wanted)
			}
		}
		if n := r.service.cfg.Traffic.Messages(r.service.cfg.Traffic.Node).Count(info.ChannelClosed); n != 1 {
			t.Errorf("%d channels were closed", n)
		}
	})
}

// The client acknowledges nothing, so deliveries that were counted as waiting for it would never be settled in the statistics.
func TestDeliveriesThatTheNodeAcknowledgesCountAsAutomatic(t *testing.T) {
	brokertest.Run(t, func(t *testing.T) {
		c := newRig(t).client()
		c.declare("q", nil)
		if err := c.Consume(t.Context(), door.Consume{Queue: "q", Tag: "t", NoAck: true, KeepsUnwritten: true}); err != nil {
			t.Fatal(err)
		}
		c.publish(0, "", "q", "1")
		c.Flush()
		c.expect("t: 1")
		if got := counts(c.sess.MessageStats(c.info.ID)); got[info.DeliveredNoAck] != 1 || got[info.Delivered] != 0 {
			t.Errorf("the channel counts %v", got)
		}
	})
}
