package amqp10_test

import (
	"bytes"
	"testing"

	bt "warren/dataplane/broker/brokertest/bridgetest"
	"warren/dataplane/message/amqp10wire"
)

func TestRequestsAsRabbitMQsClientsMakeThem(t *testing.T) {
	withBroker(t, func(t *testing.T, b rig) {
		requests := to("/management")
		requests.Handle = 1
		c := b.session(requests, from("/management"), bt.Credit(0, 10))
		ask := func(method, status string) {
			t.Helper()
			p := amqp10wire.Properties{amqp10wire.To: "/queues/q", amqp10wire.Subject: method}
			c.Transfer(amqp10wire.Transfer{Handle: 1, DeliveryID: amqp10wire.Some[uint32](0), Settled: true},
				amqp10wire.KindValue.Of(nil), amqp10wire.KindProperties.With(p[:]...)) // the order of the Python client
			bt.Says(t, b.next(c).Properties[amqp10wire.Subject], status)
		}
		ask("GET", "200")
		if !bytes.Contains(c.Payload, []byte("durable\x56\x01")) {
			t.Errorf("the JavaScript client cannot read %q", c.Payload)
		}
		ask("DELETE", "200")
		ask("GET", "404")
	})
}
