package amqp10_test

import (
	"math"
	"reflect"
	"testing"

	bt "warren/dataplane/broker/brokertest/bridgetest"
	"warren/dataplane/message/amqp10wire"
)

func TestCreditCountsWhatIsUnderWay(t *testing.T) {
	withBroker(t, func(t *testing.T, b rig) {
		b.Publish("", "q", "abcde")
		c := b.session(from("/queues/q"), bt.Credit(0, 2))
		b.gets(c, "ab")
		c.Say(bt.Credit(0, 3))
		b.gets(c, "c")
		bt.HearNo[*amqp10wire.Transfer](c)
		c.Say(&amqp10wire.Flow{IncomingWindow: 100, Handle: amqp10wire.Some[uint32](0), Echo: true})
		if f := bt.Hear[*amqp10wire.Flow](c); f.DeliveryCount.Value != 3 || f.LinkCredit.Value != 0 || f.Available.Value != 2 {
			t.Errorf("the echo is %+v", f)
		}
	})
}

func TestOutcomesOfAReceiver(t *testing.T) {
	withBroker(t, func(t *testing.T, b rig) {
		b.Publish("", "q", "abcde")
		c := b.session(from("/queues/q"), bt.Credit(0, 5))
		b.gets(c, "abcde")
		c.Say(bt.Outcome(amqp10wire.KindAccepted, math.MaxUint32, 1), bt.Outcome(amqp10wire.KindReleased, 2, 2),
			bt.Outcome(amqp10wire.KindRejected, 3, 3), bt.Outcome(amqp10wire.KindModified, 4, 4))
		b.Holds("q", "ce")
		b.Delete("q")
		bt.Says(t, bt.Hear[*amqp10wire.Detach](c).Error, "amqp:resource-deleted")
	})
}

func TestAnnotationsOfModifiedKeepTheirTypes(t *testing.T) {
	withBroker(t, func(t *testing.T, b rig) {
		b.Declare("quorum", bt.Limited(100))
		b.Publish("", "quorum", "a")
		c := b.session(from("/queues/quorum"), bt.Credit(0, 100))
		b.next(c)
		for i, v := range []any{
			amqp10wire.Symbol("s"), "s", uint64(math.MaxUint64), amqp10wire.Timestamp(1234), amqp10wire.UUID{1}, amqp10wire.Raw("\x73\x00\x00\x00c"),
			amqp10wire.ArrayOf("a"), amqp10wire.Map{{Key: "k", Value: uint8(1)}}, []any{amqp10wire.Symbol("s")}, []byte("b"), math.Inf(1), int8(-1),
		} {
			d := bt.Outcome(amqp10wire.KindModified, uint32(i), uint32(i))
			d.Annotations = amqp10wire.Map{{Key: amqp10wire.Symbol("x-opt-v"), Value: v}}
			c.Say(d)
			if got := b.next(c).Annotations.Get("x-opt-v"); !reflect.DeepEqual(got, v) {
				t.Errorf("%#v comes back as %#v", v, got)
			}
		}
		c.Say(&amqp10wire.End{})
		bt.Hear[*amqp10wire.End](c)
		if h := b.Get("quorum").Headers; len(h) != 2 || h["x-opt-v"] != int8(-1) {
			t.Errorf("a consumer of AMQP 0-9-1 sees %v", h)
		}
	})
}
