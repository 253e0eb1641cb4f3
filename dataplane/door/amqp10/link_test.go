package amqp10_test

import (
	"runtime"
	"strings"
	"testing"

	bt "warren/dataplane/broker/brokertest/bridgetest"
	"warren/dataplane/message/amqp10wire"
)

func liveHeap() int64 {
	var m runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc)
}

func TestRefusedLinksTakeNoMemory(t *testing.T) {
	withBroker(t, func(t *testing.T, b rig) {
		c, a := b.session(), from("/no/such")
		a.Name = strings.Repeat("n", 2048)
		before := liveHeap()
		for a.Handle = range 4096 {
			c.Say(a)
			bt.Hear[*amqp10wire.Detach](c)
		}
		bt.Settle()
		if liveHeap()-before > 1<<20 {
			t.Errorf("they hold %d bytes", liveHeap()-before)
		}
	})
}

func TestHandleIsInUseUntilTheClientDetaches(t *testing.T) {
	withBroker(t, func(t *testing.T, b rig) {
		b.Publish("", "q", "a")
		b.gets(b.session(from("/queues/none"), bt.Credit(0, 1), &amqp10wire.Detach{}, from("/queues/q"), bt.Credit(0, 1)), "a")
		for want, frames := range map[string][]amqp10wire.Performative{
			"handle-in-use":  {from("/queues/none"), from("/queues/q")},
			"the handle 0":   {to("/queues/q"), &amqp10wire.Detach{}, bt.Credit(0, 1)},
			"handle 1000000": {&amqp10wire.Detach{Handle: 1e6}},
			"or above 4095":  {&amqp10wire.Attach{Handle: 4096}},
		} {
			bt.Says(t, bt.Hear[*amqp10wire.End](b.session(frames...)).Error, want)
		}
	})
}
