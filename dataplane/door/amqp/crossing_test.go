package amqp

import (
	"testing"
	"testing/synctest"

	"warren/dataplane/door/amqp/codec"
)

// A client that has sent channel.close waits for close-ok, also if one of its earlier methods fails and the server closes the channel too.
func TestCloseBehindAFailingMethodIsAnswered(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newFakeBroker()
		b.gate = make(chan struct{})
		_, r := pipe(t, b, Config{}, usualTune)
		r.openChannel(1)
		publishParts(r, []byte("holds the channel back until the reader has seen channel.close"))
		r.send(1, &codec.BasicAck{DeliveryTag: 9}, &codec.ChannelClose{})
		synctest.Wait()
		close(b.gate)
		expect[*codec.ChannelClose](r)
		r.send(1, &codec.ChannelCloseOk{})
		r.send(2, &codec.ChannelOpen{})
		expect[*codec.ChannelCloseOk](r)
		expect[*codec.ChannelOpenOk](r)
		r.openChannel(1)
	})
}
