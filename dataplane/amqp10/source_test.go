package amqp10_test

import (
	"testing"

	"warren/dataplane/amqp10/wire"
	bt "warren/dataplane/broker/bridge/bridgetest"
)

func copying(a *wire.Attach) *wire.Attach {
	a.Source.Durable, a.Source.DistributionMode = 2, "copy"
	return a
}

func TestSubscriberIsNoBrowser(t *testing.T) {
	withBroker(t, func(t *testing.T, b rig) {
		b.Publish("", "q", "a")
		bt.Says(t, bt.Hear[*wire.Detach](b.session(copying(from("/queues/q", "queue")))).Error, "Browsing")
		b.gets(b.session(copying(from("/amq/queue/q", "topic")), bt.Credit(0, 1)), "a")
		one, two := b.session(copying(from("/topic/k")), bt.Credit(0, 2)), b.session(copying(from("/topic/k")), bt.Credit(0, 2))
		bt.Settle()
		b.Publish("amq.topic", "k", "bc")
		b.gets(one, "bc")
		b.gets(two, "bc")
		bt.Says(t, b.Log(), "durable subscription ends with its link")
	})
}

func TestTemporaryTopicHasOneSubscriber(t *testing.T) {
	withBroker(t, func(t *testing.T, b rig) {
		create := to("")
		create.Handle, create.Target.Dynamic, create.Target.Capabilities = 2, true, wire.Symbol("temporary-topic")
		c := b.session(create)
		subscribe := from(bt.Hear[*wire.Attach](c).Target.Address, "temporary-topic")
		c.Say(subscribe, bt.Credit(0, 1))
		subscribe.Handle = 1
		c.Say(subscribe)
		bt.Says(t, bt.Hear[*wire.Detach](c).Error, "not-implemented: A second subscriber")
		c.Transfer(wire.Transfer{Handle: 2, DeliveryID: wire.Some[uint32](0)}, bt.Data("a"))
		b.gets(c, "a")
	})
}
