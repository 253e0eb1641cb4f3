package amqp10_test

import (
	"testing"

	"warren/dataplane/broker/brokertest"
	bt "warren/dataplane/broker/brokertest/bridgetest"
	"warren/dataplane/message/amqp10wire"
	"warren/metadata/base/must"
)

// rig is a broker in memory with the queue q.
type rig struct {
	*bt.Broker
	t *testing.T
}

func withBroker(t *testing.T, test func(*testing.T, rig)) {
	brokertest.Run(t, func(t *testing.T) {
		b := rig{bt.New(t, "here"), t}
		b.Declare("q", nil)
		test(t, b)
	})
}

// session begins one, and sends frames in it.
func (b rig) session(frames ...amqp10wire.Performative) *bt.Frames {
	c := bt.Speak(b.t, b.Connect())
	c.Say(append([]amqp10wire.Performative{&amqp10wire.Open{MaxFrameSize: 1 << 16}, &amqp10wire.Begin{IncomingWindow: 1000}}, frames...)...)
	bt.Hear[*amqp10wire.Begin](c)
	return c
}

// next reads a message of one frame.
func (b rig) next(c *bt.Frames) *amqp10wire.Message {
	b.t.Helper()
	bt.Hear[*amqp10wire.Transfer](c)
	m, err := amqp10wire.ParseMessage(c.Payload)
	must.Succeed(b.t, err)
	return m
}

func (b rig) gets(c *bt.Frames, bodies string) {
	b.t.Helper()
	for _, want := range bodies {
		if got := string(b.next(c).Data[0].Content); got != string(want) {
			b.t.Fatalf("got %q, want %q", got, want)
		}
	}
}

func from(address string, capabilities ...amqp10wire.Symbol) *amqp10wire.Attach {
	return &amqp10wire.Attach{
		Receiver: true, Source: &amqp10wire.Terminus{Kind: amqp10wire.KindSource, Address: address, Capabilities: amqp10wire.ArrayOf(capabilities...)},
	}
}

func to(address string) *amqp10wire.Attach {
	return &amqp10wire.Attach{SendMode: amqp10wire.SendMixed, Target: &amqp10wire.Terminus{Kind: amqp10wire.KindTarget, Address: address}}
}
