package amqp10_test

import (
	"bytes"
	"testing"

	bt "warren/dataplane/broker/brokertest/bridgetest"
	"warren/dataplane/message/amqp10/wire"
)

func TestRequestsAsRabbitMQsClientsMakeThem(t *testing.T) {
	withBroker(t, func(t *testing.T, b rig) {
		requests := to("/management")
		requests.Handle = 1
		c := b.session(requests, from("/management"), bt.Credit(0, 10))
		ask := func(method, status string) {
			t.Helper()
			p := wire.Properties{wire.To: "/queues/q", wire.Subject: method}
			c.Transfer(wire.Transfer{Handle: 1, DeliveryID: wire.Some[uint32](0), Settled: true},
				wire.KindValue.Of(nil), wire.KindProperties.With(p[:]...)) // the order of the Python client
			bt.Says(t, b.next(c).Properties[wire.Subject], status)
		}
		ask("GET", "200")
		if !bytes.Contains(c.Payload, []byte("durable\x56\x01")) {
			t.Errorf("the JavaScript client cannot read %q", c.Payload)
		}
		ask("DELETE", "200")
		ask("GET", "404")
	})
}
