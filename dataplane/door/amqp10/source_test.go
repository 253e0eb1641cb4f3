package amqp10_test

import (
	"testing"

	bt "warren/dataplane/broker/brokertest/bridgetest"
	"warren/dataplane/message/amqp10wire"
)

func copying(a *amqp10wire.Attach) *amqp10wire.Attach {
	a.Source.Durable, a.Source.DistributionMode = 2, "copy"
	return a
}

func TestSubscriberIsNoBrowser(t *testing.T) {
	withBroker(t, func(t *testing.T, b rig) {
		b.Publish("", "q", "a")
		bt.Says(t, bt.Hear[*amqp10wire.Detach](b.session(copying(from("/queues/q", "queue")))).Error, "Browsing")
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
		create.Handle, create.Target.Dynamic, create.Target.Capabilities = 2, true, amqp10wire.Symbol("temporary-topic")
		c := b.session(create)
		subscribe := from(bt.Hear[*amqp10wire.Attach](c).Target.Address, "temporary-topic")
		c.Say(subscribe, bt.Credit(0, 1))
		subscribe.Handle = 1
		c.Say(subscribe)
		bt.Says(t, bt.Hear[*amqp10wire.Detach](c).Error, "not-implemented: A second subscriber")
		c.Transfer(amqp10wire.Transfer{Handle: 2, DeliveryID: amqp10wire.Some[uint32](0)}, bt.Data("a"))
		b.gets(c, "a")
	})
}

func TestDurableSubscription(t *testing.T) {
	withBroker(t, func(t *testing.T, b rig) {
		subscribe := func(name, address string) *bt.Frames {
			a := copying(from(address))
			a.Name, a.Source.ExpiryPolicy = name, "never"
			c := b.session(a, bt.Credit(0, 10))
			if granted := bt.Hear[*amqp10wire.Attach](c).Source; granted.ExpiryPolicy != "never" {
				t.Fatalf("the subscription was granted as %+v", granted)
			}
			return c
		}
		leave := func(c *bt.Frames, closed bool) {
			c.Say(&amqp10wire.Detach{Closed: closed})
			if err := bt.Hear[*amqp10wire.Detach](c).Error; err != nil {
				t.Fatal(err)
			}
		}
		leave(subscribe("one", "/topic/k"), false)
		leave(subscribe("two", "/topic/k"), false)
		b.Publish("amq.topic", "k", "ab")
		mistyped := copying(from("/exchange/typo/k"))
		mistyped.Name, mistyped.Source.ExpiryPolicy = "one", "never"
		bt.Says(t, bt.Hear[*amqp10wire.Detach](b.session(mistyped)).Error, "not-found")
		resumed := subscribe("one", "/exchange/amq.topic/k")
		b.gets(resumed, "ab")
		leave(resumed, false)

		replaced := subscribe("two", "/exchange/amq.topic/other")
		b.Publish("amq.topic", "k", "c")
		b.Publish("amq.topic", "other", "d")
		b.gets(replaced, "d")

		lookUp := &amqp10wire.Attach{Name: "one", Receiver: true}
		leave(b.session(lookUp), true)
		bt.Says(t, bt.Hear[*amqp10wire.Detach](b.session(lookUp)).Error, "not-found")
	})
}

func TestSubscriberHearsThatItsQueueEndsWithTheLink(t *testing.T) {
	withBroker(t, func(t *testing.T, b rig) {
		a := from("/topic/k")
		a.Source.ExpiryPolicy = "never"
		if granted := bt.Hear[*amqp10wire.Attach](b.session(a)).Source; granted.ExpiryPolicy != "link-detach" {
			t.Errorf("the subscription was granted as %+v", granted)
		}
	})
}
