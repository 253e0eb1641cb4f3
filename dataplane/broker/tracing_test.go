package broker

import (
	"reflect"
	"testing"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/metadata/base/must"
	"warren/metadata/state"
)

func TestFirehose(t *testing.T) {
	inCluster(t, 2, "", func(t *testing.T, n []*member) {
		c, other := n[0].client().declare("trace", nil).declare("q", nil), n[1].client()
		must.Succeed(t, c.QueueBind("trace", "#", state.TraceExchange, false, nil))
		other.publish("q", "unseen")
		other.empties("q", "unseen")
		n[0].do(&state.SetTracing{Vhost: "/", On: true})
		expect := func(key, body string, headers rabbit.Table) {
			t.Helper()
			d := c.take("trace")
			must.Succeed(t, d.Ack(false))
			if d.RoutingKey != key || string(d.Body) != body {
				t.Fatalf("got %s with %q, want %s with %q", d.RoutingKey, d.Body, key, body)
			}
			for name, want := range headers {
				if !reflect.DeepEqual(d.Headers[name], want) {
					t.Errorf("%s: header %s is %#v, want %#v", key, name, d.Headers[name], want)
				}
			}
		}
		other.publish("q", "m")
		expect("publish.", "m", rabbit.Table{
			"exchange_name": "", "routing_keys": []any{"q"}, "routed_queues": []any{"q"}, "node": "rabbit@b", "user": "guest", "vhost": "/",
			"channel": int32(1), "properties": rabbit.Table{"delivery_mode": int32(2)},
		})
		must.Succeed(t, other.take("q").Reject(true))
		expect("deliver.q", "m", rabbit.Table{"redelivered": int32(0)})
		next(t, other.consume("q"))
		expect("deliver.q", "m", rabbit.Table{"redelivered": int32(1)})

		stopAll(n[1]) // a node that starts finds tracing on
		startAll(n[1])
		n[1].client().publish("nowhere", "lost")
		expect("publish.", "lost", rabbit.Table{"routed_queues": []any(nil)})
		n[0].do(&state.SetTracing{Vhost: "/"})
		c.publish("q", "unseen")
		c.empties("trace")
	})
}
