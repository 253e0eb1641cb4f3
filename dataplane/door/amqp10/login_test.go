package amqp10_test

import (
	"strings"
	"testing"
	"testing/synctest"

	bt "warren/dataplane/broker/brokertest/bridgetest"
	"warren/dataplane/message/amqp10wire"
)

func TestRefusedClientGetsNoOpen(t *testing.T) {
	for cause, open := range map[string]*amqp10wire.Open{
		"shpo":           {Hostname: "vhost:shpo", MaxFrameSize: 512},
		"max-frame-size": {MaxFrameSize: 511},
		"idle-time-out":  {MaxFrameSize: 512, IdleTimeout: 1},
	} {
		withBroker(t, func(t *testing.T, b rig) {
			c := bt.Speak(t, b.Connect())
			c.Say(open)
			bt.HearNo[amqp10wire.Performative](c)
			synctest.Wait() // the socket is closed before the cause is logged
			bt.Says(t, b.Log(), cause)
		})
	}
}

func TestFrameBeforeTheLoginHasRoomForAToken(t *testing.T) {
	withBroker(t, func(t *testing.T, b rig) {
		for size, admitted := range map[int]bool{63 << 10: true, 64 << 10: false} {
			c := bt.Speak(t, b.Connect())
			_, _ = c.Write(amqp10wire.AppendFrame(nil, 0, &amqp10wire.Open{MaxFrameSize: 512, Hostname: strings.Repeat("x", size)}, 0))
			if _, got := bt.Listen[*amqp10wire.Open](c); got != admitted {
				t.Errorf("a frame above %d bytes is admitted: %v", size, got)
			}
		}
	})
}
