package broker

import (
	"reflect"
	"testing"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/metadata/state"
)

func TestFirehose(t *testing.T) {
	inCluster(t, 2, "", func(t *testing.T, n []*member) {
		c, other := n[0].client().declare("trace", nil).declare("q", nil), n[1].client()
		check(t, c.QueueBind("trace", "#", state.TraceExchange, false, nil))
		other.publish("q", "unseen")
		other.empties("q", "unseen")
		n[0].do(&state.SetTracing{Vhost: "/", On: true})
		expect := func(key, body string, headers rabbit.Table) {
			t.Helper()
			d := c.take("trace")
			check(t, d.Ack(false))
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
		check(t, other.take("q").Reject(true))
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

func TestTraceExchangeComesWithItsFlag(t *testing.T) {
	withComputers(t, 1, "", func(t *testing.T, n []*member) {
		exists := func(vhost string) (ok bool) {
			n[0].View(func(s *state.State) { _, ok = s.Exchange(vhost, state.TraceExchange) })
			return ok
		}
		n[0].config.Features = []string{state.FeatureLifecycle, state.FeatureOperators}
		startAll(n...)
		stopAll(n...)
		n[0].config.Features = nil
		startAll(n...)
		_, err := n[0].Propose(t.Context(), &state.SetTracing{Vhost: "/", On: true})
		fails(t, err, state.FeatureTracing)
		if exists("/") {
			t.Error("the exchange exists, though older nodes would not have created it")
		}
		n[0].do(&state.EnableFeature{Names: []string{state.FeatureTracing}}, &state.AddVhost{Name: "new"})
		if !exists("/") || !exists("new") {
			t.Errorf("the old vhost has the exchange: %t; the new one: %t", exists("/"), exists("new"))
		}
	})
}
