package amqp10_test

import (
	"math"
	"reflect"
	"testing"

	bt "warren/dataplane/broker/brokertest/bridgetest"
	"warren/dataplane/message/amqp10/wire"
)

func TestCreditCountsWhatIsUnderWay(t *testing.T) {
	withBroker(t, func(t *testing.T, b rig) {
		b.Publish("", "q", "abcde")
		c := b.session(from("/queues/q"), bt.Credit(0, 2))
		b.gets(c, "ab")
		c.Say(bt.Credit(0, 3))
		b.gets(c, "c")
		bt.HearNo[*wire.Transfer](c)
		c.Say(&wire.Flow{IncomingWindow: 100, Handle: wire.Some[uint32](0), Echo: true})
		if f := bt.Hear[*wire.Flow](c); f.DeliveryCount.Value != 3 || f.LinkCredit.Value != 0 || f.Available.Value != 2 {
			t.Errorf("the echo is %+v", f)
		}
	})
}

func TestOutcomesOfAReceiver(t *testing.T) {
	withBroker(t, func(t *testing.T, b rig) {
		b.Publish("", "q", "abcde")
		c := b.session(from("/queues/q"), bt.Credit(0, 5))
		b.gets(c, "abcde")
		c.Say(bt.Outcome(wire.KindAccepted, math.MaxUint32, 1), bt.Outcome(wire.KindReleased, 2, 2),
			bt.Outcome(wire.KindRejected, 3, 3), bt.Outcome(wire.KindModified, 4, 4))
		b.Holds("q", "ce")
		b.Delete("q")
		bt.Says(t, bt.Hear[*wire.Detach](c).Error, "amqp:resource-deleted")
	})
}

func TestAnnotationsOfModifiedKeepTheirTypes(t *testing.T) {
	withBroker(t, func(t *testing.T, b rig) {
		b.Declare("quorum", bt.Limited(100))
		b.Publish("", "quorum", "a")
		c := b.session(from("/queues/quorum"), bt.Credit(0, 100))
		b.next(c)
		for i, v := range []any{
			wire.Symbol("s"), "s", uint64(math.MaxUint64), wire.Timestamp(1234), wire.UUID{1}, wire.Raw("\x73\x00\x00\x00c"),
			wire.ArrayOf("a"), wire.Map{{Key: "k", Value: uint8(1)}}, []any{wire.Symbol("s")}, []byte("b"), math.Inf(1), int8(-1),
		} {
			d := bt.Outcome(wire.KindModified, uint32(i), uint32(i))
			d.Annotations = wire.Map{{Key: wire.Symbol("x-opt-v"), Value: v}}
			c.Say(d)
			if got := b.next(c).Annotations.Get("x-opt-v"); !reflect.DeepEqual(got, v) {
				t.Errorf("%#v comes back as %#v", v, got)
			}
		}
		c.Say(&wire.End{})
		bt.Hear[*wire.End](c)
		if h := b.Get("quorum").Headers; len(h) != 2 || h["x-opt-v"] != int8(-1) {
			t.Errorf("a consumer of AMQP 0-9-1 sees %v", h)
		}
	})
}
