package federation

import (
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	warren "warren/dataplane/amqp"
	"warren/dataplane/broker/bridge"
	bt "warren/dataplane/broker/bridge/bridgetest"
	"warren/metadata/state"
)

// buffer is the queue at the upstream for the exchange x.
const buffer = "federation: x -> here:/:x"

// Only what somebody here wants leaves the upstream.
func TestBindingsAreFollowed(t *testing.T) {
	withSites(t, func(t *testing.T, here, up *site) {
		here.Bind("q", "x", "eu.*")
		here.federate("x", "")
		up.Publish("x", "eu.new", "a")
		up.Publish("x", "us.new", "b")
		here.Bind("q", "x", "us.*")
		here.Do(func(ch *amqp.Channel) error { return ch.QueueUnbind("q", "eu.*", "x", nil) })
		bt.Settle()
		up.Publish("x", "eu.new", "c")
		up.Publish("x", "us.new", "d")
		here.Holds("q", "ad")
		if moved := here.jobs.Statuses(ExchangeLink)[0].Moved; moved != 2 {
			t.Errorf("%d messages were moved, want 2", moved)
		}
	})
}

func TestBindingsKeepTheirArguments(t *testing.T) {
	withSites(t, func(t *testing.T, here, up *site) {
		here.Do(func(ch *amqp.Channel) error {
			return ch.QueueBind("q", "", "amq.headers", false, amqp.Table{"n": int32(1)})
		})
		here.federate("amq.headers", "")
		for n, body := range []string{"a", "b"} {
			up.Do(func(ch *amqp.Channel) error {
				return ch.Publish("amq.headers", "", false, false, amqp.Publishing{Headers: amqp.Table{"n": int32(n)}, Body: []byte(body)})
			})
		}
		bt.Settle()
		here.Holds("q", "b")
	})
}

func TestUpstreamKeepsMessagesWhileTheLinkIsDown(t *testing.T) {
	withSites(t, func(t *testing.T, here, up *site) {
		here.Bind("q", "x", "#")
		here.federate("x", `,"expires":900000,"message-ttl":600000`)
		args := bridge.Arguments(warren.DescribeTable(up.Meta.Queue(up.ID(buffer)).Arguments))
		bt.Says(t, args, "x-expires:900000 x-internal-purpose:federation x-message-ttl:600000")
		for _, end := range []*site{up, here} {
			end.Disconnect()
			here.is(bridge.Starting, "thrown out")
			up.Publish("x", "k", "ab")
			up.Holds(buffer, "ab")
			bt.Pass(retry)
		}
		here.Holds("q", "abab")
	})
}

// The queue at the upstream cannot be declared with other limits. It may hold messages, so the operator decides.
func TestChangedLimits(t *testing.T) {
	withSites(t, func(t *testing.T, here, up *site) {
		here.Bind("q", "x", "#")
		here.federate("x", "")
		here.federate("x", `,"message-ttl":600000`)
		here.is(bridge.Starting, "delete it there")
		up.Delete(buffer)
		bt.Pass(retry)
		here.is(bridge.Running, "")
	})
}

func TestFailedBindingBeginsAnew(t *testing.T) {
	withSites(t, func(t *testing.T, here, up *site) {
		here.Bind("q", "x", "one")
		here.federate("x", "")
		up.Meta.Must(&state.DeleteExchange{Vhost: "/", Name: "x"})
		here.Bind("q", "x", "two")
		bt.Settle()
		here.is(bridge.Starting, "bind with key 'two'")
		bt.Pass(retry)
		up.Publish("x", "one", "a")
		up.Publish("x", "two", "b")
		here.Holds("q", "ab")
	})
}

func TestMaxHops(t *testing.T) {
	for settings, want := range map[string]string{"": "", `,"max-hops":2`: "a"} {
		withSites(t, func(t *testing.T, here, up *site) {
			here.Bind("q", "x", "#")
			here.federate("x", settings)
			travelled := amqp.Publishing{Body: []byte("a"), Headers: amqp.Table{"x-received-from": []any{amqp.Table{"cluster-name": "far"}}}}
			up.Do(func(ch *amqp.Channel) error { return ch.Publish("x", "", false, false, travelled) })
			bt.Settle()
			here.Holds("q", want)
			up.Holds(buffer, "")
		})
	}
}

// However many hops are allowed, a message does not return to where it has been.
func TestBothDirections(t *testing.T) {
	withSites(t, func(t *testing.T, here, up *site) {
		here.Bind("q", "x", "#")
		up.Bind("q", "x", "#")
		here.federate("x", `,"max-hops":5`)
		up.run(up.plan("x", `{"uri":"amqp://here@","max-hops":5}`, onlyU))
		up.Publish("x", "k", "a")
		here.Publish("x", "k", "b")
		here.Holds("q", "ab")
		up.Holds("q", "ab")
		bt.Says(t, here.Get("q").Headers, "cluster-name:up exchange:x redelivered:false uri:amqp:// vhost:/")
	})
}

// A bound queue that is full holds the link up, and loses nothing.
func TestFullQueueBehindTheExchange(t *testing.T) {
	withSites(t, func(t *testing.T, here, up *site) {
		here.Declare("full", bt.Full(1))
		here.Bind("full", "x", "#")
		here.federate("x", "")
		up.Publish("x", "k", "abc")
		bt.Pass(3 * retry)
		here.is(bridge.Blocked, "its queue is full")
		for _, want := range []string{"a", "b", "c"} {
			here.Holds("full", want)
			bt.Says(t, here.Get("full").Headers, "redelivered:false")
			bt.Pass(retry)
		}
		here.is(bridge.Running, "")
	})
}

func TestUpstreamRefusesTheExchange(t *testing.T) {
	withSites(t, func(t *testing.T, here, _ *site) {
		here.Bind("q", "x", "#")
		here.federate("x", `,"exchange":"amq.reserved"`)
		here.is(bridge.Starting, "upstream: declare exchange 'amq.reserved'")
	})
}

// Two queues with the same key share one binding at the upstream. It stays until both are unbound.
func TestSharedBinding(t *testing.T) {
	withSites(t, func(t *testing.T, here, up *site) {
		here.Declare("other", nil)
		here.Bind("q", "x", "k")
		here.Bind("other", "x", "k")
		here.federate("x", "")
		up.Publish("x", "k", "a")
		here.Holds("other", "a")
		here.Delete("other")
		bt.Settle()
		up.Publish("x", "k", "b")
		here.Holds("q", "ab")
	})
}

// Only a visit to this exchange, in this virtual host of this cluster, is a cycle.
func TestNamesakesAreNoCycle(t *testing.T) {
	withSites(t, func(t *testing.T, here, up *site) {
		here.Bind("q", "x", "#")
		here.federate("x", `,"max-hops":2`)
		for _, differs := range []string{"cluster-name", "vhost", "uri", "exchange"} {
			visit := amqp.Table{"cluster-name": "here", "vhost": "/", "exchange": "x"}
			visit[differs] = "other"
			p := amqp.Publishing{Body: []byte(differs[:1]), Headers: amqp.Table{"x-received-from": []any{visit}}}
			up.Do(func(ch *amqp.Channel) error { return ch.Publish("x", "", false, false, p) })
			bt.Settle()
		}
		here.Holds("q", "cve")
	})
}
