package amqp10_test

import (
	"math"
	"strings"
	"testing"

	bt "warren/dataplane/broker/brokertest/bridgetest"
	"warren/dataplane/message/amqp10wire"
)

func TestRejectionHasItsCauseOnlyInTheLog(t *testing.T) {
	withBroker(t, func(t *testing.T, b rig) {
		b.Declare("small", bt.Full(1))
		c := b.session(to("/queues/small"))
		for id, want := range []amqp10wire.Kind{amqp10wire.KindAccepted, amqp10wire.KindRejected, amqp10wire.KindRejected} {
			c.Transfer(bt.Delivery(uint32(id)), bt.Data("a"))
			if d := bt.Hear[*amqp10wire.Disposition](c); d.State != want || d.Error != nil {
				t.Errorf("message %d: %+v", id, d)
			}
		}
		if strings.Count(b.Log(), `queue=small reason="a queue is full`) != 1 {
			t.Errorf("the log is %s", b.Log())
		}
	})
}

func TestMessageIsAcceptedWhenItIsSafe(t *testing.T) {
	withBroker(t, func(t *testing.T, b rig) {
		b.Queues.Hold(b.ID("q"))
		c := b.session(to("/queues/q"))
		c.Transfer(bt.Delivery(7), amqp10wire.Header{Durable: true}.Section(), bt.Data("a"))
		bt.HearNo[*amqp10wire.Disposition](c)
		b.Queues.Release(b.ID("q"))
		if d := bt.Hear[*amqp10wire.Disposition](c); d.State != amqp10wire.KindAccepted || d.First != 7 {
			t.Errorf("got %+v", d)
		}
		c.Transfer(bt.Delivery(8), bt.Data("b"), amqp10wire.KindProperties.With())
		bt.Says(t, bt.Hear[*amqp10wire.Detach](c).Error, "properties cannot follow data")
	})
}

func TestOnlyFiniteNumbersBecomeHeaders(t *testing.T) {
	withBroker(t, func(t *testing.T, b rig) {
		c, numbers := b.session(to("/queues/q")), amqp10wire.KindApplicationProperties.Of(amqp10wire.Map{
			{Key: "nan", Value: math.NaN()}, {Key: "inf", Value: float32(math.Inf(-1))}, {Key: "half", Value: 0.5},
		})
		for id := range uint32(2) {
			c.Transfer(bt.Delivery(id), numbers, bt.Data("a"))
			bt.Hear[*amqp10wire.Disposition](c)
		}
		if h := b.Get("q").Headers; len(h) != 1 || h["half"] != 0.5 {
			t.Errorf("a consumer of AMQP 0-9-1 sees %v", h)
		}
		if m := b.next(b.session(from("/queues/q"), bt.Credit(0, 1))); len(m.ApplicationProperties) != 3 {
			t.Errorf("a receiver sees %v", m.ApplicationProperties)
		}
	})
}
