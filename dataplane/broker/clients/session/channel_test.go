package session

import (
	"context"
	"testing"
	"time"

	"warren/dataplane/broker/brokertest"
	"warren/dataplane/door"
	"warren/dataplane/message"
	"warren/dataplane/message/property"
	"warren/metadata/state"
)

// A publisher may forget a message when it is confirmed: so every queue that it is routed to must have it by then.
func TestPublishToSeveralQueues(t *testing.T) {
	brokertest.Run(t, func(t *testing.T) {
		r := newRig(t)
		c := r.client()
		for _, name := range []string{"a", "b"} {
			c.declare(name, nil)
			if err := c.QueueBind(context.Background(), door.Binding{Source: "amq.fanout", Destination: name}); err != nil {
				t.Fatal(err)
			}
		}
		slow, err := c.sess.queue("b")
		if err != nil {
			t.Fatal(err)
		}
		r.queues.Hold(slow.ID)
		c.publish(1, "amq.fanout", "", "to both")
		c.publish(2, "", "a", "to one")
		c.Flush()
		c.expect("2 true") // a has answered for the first as well
		r.queues.Release(slow.ID)
		c.expect("1 true")
	})
}

func TestPublishNowhere(t *testing.T) {
	brokertest.Run(t, func(t *testing.T) {
		r := newRig(t)
		c := r.client()
		c.publish(1, "", "nosuch", "x")
		c.expect("1 true")
		if _, err := c.Publish(door.Publish{Seq: 2, Mandatory: true, Message: message.Message{RoutingKey: "nosuch", Body: []byte("y")}}); err != nil {
			t.Fatal(err)
		}
		c.expect("returned 312 NO_ROUTE y", "2 true")

		r.meta.Must(&state.DeclareExchange{Vhost: "/", Name: "inner", Type: "direct", Internal: true})
		for exchange, want := range map[string]struct {
			code uint16
			text string
		}{
			"nosuch": {door.NotFound, "no exchange 'nosuch' in vhost '/'"},
			"inner":  {door.AccessRefused, "cannot publish to internal exchange 'inner' in vhost '/'"},
		} {
			p := door.Publish{Message: message.Message{Exchange: exchange}}
			_, err := c.Publish(p)
			refused(t, "publish to "+exchange, err, want.code, want.text)
			refused(t, "check "+exchange, c.Check(p), want.code, want.text)
		}
	})
}

// While the store is short of memory, publishers wait for it.
func TestPublishWaitsForTheStore(t *testing.T) {
	brokertest.Run(t, func(t *testing.T) {
		r := newRig(t)
		c := r.client()
		c.declare("q", nil)
		if wait := c.publish(0, "", "q", "x"); wait != nil {
			t.Error("a publisher waits without reason")
		}
		r.calm = make(chan struct{})
		if wait := c.publish(0, "", "q", "y"); wait != (<-chan struct{})(r.calm) {
			t.Error("a publisher does not wait for the store")
		}
	})
}

func TestConsume(t *testing.T) {
	brokertest.Run(t, func(t *testing.T) {
		r := newRig(t)
		c := r.client()
		ctx := context.Background()
		c.declare("q", nil)
		for _, body := range []string{"1", "2", "3", "4"} {
			c.publish(0, "", "q", body)
		}
		c.Flush()
		c.consume("q", "t", 2)
		c.expect("t: 1", "t: 2")
		c.settle(door.Acked, "1")
		c.expect("t: 3")
		if got := c.sess.Consumers(c.info.ID); len(got) != 1 || got[0].Tag != "t" || got[0].Queue != "q" || got[0].Prefetch != 2 || got[0].Number == 0 {
			t.Errorf("consumers: %+v", got)
		}
		if err := c.Cancel(ctx, "t"); err != nil {
			t.Fatal(err)
		}
		if got := c.sess.Consumers(c.info.ID); len(got) != 0 {
			t.Errorf("consumers after cancel: %+v", got)
		}
		c.settle(door.Requeued, "2") // stays valid after the cancel
		c.settle(door.Rejected, "3")
		got, ok, err := c.Get(ctx, "q", true)
		if err != nil || !ok || string(got.Message.Body) != "2" || !got.Redelivered || got.Messages != 1 {
			t.Errorf("got %+v, %t, %v", got, ok, err)
		}
		if n, err := c.QueuePurge(ctx, "q"); n != 1 || err != nil {
			t.Errorf("purged %d, %v", n, err)
		}
		if _, ok, err := c.Get(ctx, "q", true); ok || err != nil {
			t.Errorf("get from an empty queue: %t, %v", ok, err)
		}
	})
}

// A client that reads slowly is not sent more than the window, and goes on when it has read.
func TestDrained(t *testing.T) {
	brokertest.Run(t, func(t *testing.T) {
		r := newRig(t)
		c := r.client()
		c.declare("q", nil)
		c.consume("q", "t", 0)
		body := string(make([]byte, 400<<10)) // two fill a consumer's window
		for range 5 {
			c.publish(0, "", "q", body)
		}
		c.Flush()
		for read := 0; read < 5; {
			n := len(c.news())
			if n == 0 || n > 2 {
				t.Fatalf("%d messages at once", n)
			}
			c.Drained("t", n, int64(n*len(body)))
			read += n
		}
	})
}

func TestExclusiveConsumers(t *testing.T) {
	brokertest.Run(t, func(t *testing.T) {
		r := newRig(t)
		c, other := r.client(), r.client()
		ctx := context.Background()
		c.declare("q", nil)
		c.declare("single", door.Table{"x-single-active-consumer": true})
		if err := c.Consume(ctx, door.Consume{Queue: "q", Tag: "t", Exclusive: true}); err != nil {
			t.Fatal(err)
		}
		err := other.Consume(ctx, door.Consume{Queue: "q", Tag: "t"})
		refused(t, "a second consumer", err, door.AccessRefused, "queue 'q' in vhost '/' in exclusive use")
		if got := other.sess.Consumers(other.info.ID); len(got) != 0 {
			t.Errorf("a consumer that was refused is listed: %+v", got)
		}
		err = c.Consume(ctx, door.Consume{Queue: "single", Tag: "u", Exclusive: true})
		refused(t, "an exclusive consumer where one is active at a time", err, door.AccessRefused, "in exclusive use")
		c.consume("single", "v", 0)
		other.consume("single", "v", 0)
	})
}

// basic.qos with global set bounds all consumers of the channel together.
func TestGlobalPrefetch(t *testing.T) {
	brokertest.Run(t, func(t *testing.T) {
		r := newRig(t)
		c := r.client()
		ctx := context.Background()
		if err := c.Qos(ctx, 3); err != nil {
			t.Fatal(err)
		}
		for _, q := range []string{"a", "b"} {
			c.declare(q, nil)
			for _, n := range []string{"1", "2", "3"} {
				c.publish(0, "", q, q+n)
			}
		}
		c.Flush()
		c.consume("a", "ta", 0)
		c.expect("ta: a1", "ta: a2", "ta: a3")
		c.consume("b", "tb", 0)
		c.expect()
		c.settle(door.Acked, "a1", "a2")
		c.expect("tb: b1", "tb: b2")

		// What waits for a consumer that is cancelled goes back to its queue.
		if err := c.Cancel(ctx, "tb"); err != nil {
			t.Fatal(err)
		}
		c.Flush()
		c.settle(door.Acked, "a3")
		c.expect()
		other := r.client()
		got, ok, err := other.Get(ctx, "b", true)
		if err != nil || !ok || string(got.Message.Body) != "b3" {
			t.Errorf("after the cancel: %s, %t, %v", got.Message.Body, ok, err)
		}

		// Without a limit everything that waits is delivered.
		for _, n := range []string{"4", "5", "6", "7"} {
			c.publish(0, "", "a", "a"+n)
		}
		c.Flush()
		c.expect("ta: a4") // b1 and b2 are not settled
		if err := c.Qos(ctx, 0); err != nil {
			t.Fatal(err)
		}
		c.expect("ta: a5", "ta: a6", "ta: a7")
	})
}

func TestCloseReturnsMessages(t *testing.T) {
	brokertest.Run(t, func(t *testing.T) {
		r := newRig(t)
		c := r.client()
		ctx := context.Background()
		c.declare("q", nil)
		c.publish(1, "", "q", "x")
		c.Flush()
		c.consume("q", "t", 0)
		c.expect("1 true", "t: x")
		s := c.sess
		if s.Channels() != 1 {
			t.Errorf("%d channels", s.Channels())
		}
		c.Close(ctx)
		if s.Channels() != 0 || s.Consumers(c.info.ID) != nil {
			t.Errorf("%d channels after close", s.Channels())
		}
		if got, ok, err := r.client().Get(ctx, "q", true); err != nil || !ok || !got.Redelivered {
			t.Errorf("after the channel's close: %+v, %t, %v", got, ok, err)
		}
	})
}

// A consumer ends with its queue: the client is told, and nothing lists it any more.
func TestConsumerIsCancelled(t *testing.T) {
	brokertest.Run(t, func(t *testing.T) {
		r := newRig(t)
		c := r.client()
		c.declare("q", nil)
		c.consume("q", "t", 0)
		r.meta.Must(&state.DeleteQueue{Vhost: "/", Name: "q"})
		c.expect("t cancelled")
		if got := c.sess.Consumers(c.info.ID); len(got) != 0 {
			t.Errorf("still listed: %+v", got)
		}
		if err := c.Cancel(context.Background(), "t"); err != nil {
			t.Errorf("cancel what the server has cancelled: %v", err)
		}
	})
}

// A transaction checks each publish before it is committed.
func TestCheck(t *testing.T) {
	brokertest.Run(t, func(t *testing.T) {
		r := newRig(t)
		c := r.client()
		properties := replyProperties(t, replyTo)
		refused(t, "reply-to without a consumer", c.Check(door.Publish{Message: message.Message{Properties: properties}}), door.PreconditionFailed, "fast reply consumer")
		odd, err := property.Append(nil, property.List{Present: property.Headers, Headers: door.Table{"CC": "q"}})
		if err != nil {
			t.Fatal(err)
		}
		refused(t, "CC that is no list", c.Check(door.Publish{Message: message.Message{Properties: odd}}), door.PreconditionFailed, "unacceptable_type_in_header")
		if err := c.Check(door.Publish{Message: message.Message{RoutingKey: "nosuch"}}); err != nil {
			t.Errorf("a message that goes nowhere: %v", err)
		}
		if r.asked != 0 || len(c.sink.told) != 0 {
			t.Error("a check has an effect")
		}
	})
}

// Once its queue is gone, a delivery has the node's time limit.
func TestConsumerTimeoutOfADeletedQueue(t *testing.T) {
	brokertest.Run(t, func(t *testing.T) {
		r := newRig(t)
		r.client().declare("q", door.Table{"x-consumer-timeout": int32(5)})
		q, _ := r.service.cfg.Routes.Queue("/", "q")
		proxy := r.service.proxy(q)
		if timeout, _ := r.service.ConsumerTimeout(proxy); timeout != 5*time.Millisecond {
			t.Errorf("the queue's limit is %v", timeout)
		}
		r.meta.Must(&state.DeleteQueue{Vhost: "/", Name: "q"})
		if _, own := r.service.ConsumerTimeout(proxy); own {
			t.Error("a deleted queue has a limit")
		}
	})
}
