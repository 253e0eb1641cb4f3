package session

import (
	"context"
	"errors"
	"testing"

	"warren/dataplane/amqp"
	"warren/dataplane/broker/brokertest"
	"warren/dataplane/exchange"
	"warren/dataplane/message"
	"warren/metadata/state"
)

// A new binding gets the history once, also through another exchange. If the history cannot be read there is no binding, so that the client
// can try again.
func TestHistoryIsReplayedOnce(t *testing.T) {
	brokertest.Run(t, func(t *testing.T) {
		r, ctx := newRig(t), t.Context()
		unreadable := errors.New("no master")
		r.service.cfg.Peek = func(_ context.Context, q *state.Queue, _ int) (all []message.Message, err error) {
			for _, body := range r.queues.Bodies(q.ID) {
				all = append(all, message.Message{Exchange: "h", Properties: []byte{0, 0}, Body: []byte(body)})
			}
			return all, unreadable
		}
		must := func(err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		c := r.client()
		must(c.ExchangeDeclare(ctx, amqp.ExchangeDeclare{Name: "h", Type: exchange.History, Durable: true}))
		for _, q := range []string{"a", "b"} {
			c.declare(q, nil)
			c.consume(q, q, 0)
		}
		_, err := c.Publish(amqp.Publish{Mandatory: true, Message: message.Message{Exchange: "h", Properties: []byte{0, 0}, Body: []byte("1")}})
		must(err)
		c.expect("returned 312 NO_ROUTE 1") // the history is no receiver
		c.publish(0, "", state.HistoryQueue("h"), "smuggled")

		toA := amqp.Binding{Source: "h", Destination: "a"}
		refused(t, "bind", c.QueueBind(ctx, toA), amqp.NotFound, "bind again")
		unreadable = nil
		must(c.QueueBind(ctx, toA))
		c.expect("a: 1")
		must(c.QueueBind(ctx, toA))
		c.expect()

		must(c.QueueBind(ctx, amqp.Binding{Source: "amq.fanout", Destination: "b"}))
		must(c.ExchangeBind(ctx, amqp.Binding{Source: "h", Destination: "amq.fanout"}))
		c.expect("b: 1")
		c.publish(0, "h", "", "2")
		c.Flush()
		c.expect("a: 2", "b: 2")
	})
}
