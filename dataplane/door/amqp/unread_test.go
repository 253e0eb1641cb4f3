package amqp

import (
	"testing"
	"testing/synctest"
	"time"

	"warren/dataplane/door/amqp/codec"
)

// The confirms of a publisher that never reads take bounded memory: in the end the publisher is held back, and it loses no confirm.
func TestUnreadConfirmsAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, r := pipe(t, newFakeBroker(), Config{MaxUnconfirmed: 1}, usualTune)
		r.openChannel(1)
		r.send(1, &codec.ConfirmSelect{})
		expect[*codec.ConfirmSelectOk](r)
		publish := codec.AppendHeaderFrame(codec.AppendMethodFrame(nil, 1, &codec.BasicPublish{RoutingKey: "q"}), 1, 0, nil)
		if err := r.nc.SetWriteDeadline(time.Now().Add(time.Second)); err != nil {
			t.Fatal(err)
		}
		const tooMany = 4 * maxReplyBytes / itemOverhead
		var sent uint64
		for ; sent < tooMany; sent++ {
			if _, err := r.nc.Write(publish); err != nil {
				break
			}
		}
		if sent == tooMany {
			t.Fatalf("the server keeps the confirms of %d publishes for a client that does not read, and takes more", sent)
		}
		for confirmed := uint64(0); confirmed < sent; {
			ack := expect[*codec.BasicAck](r)
			if ack.DeliveryTag <= confirmed || !ack.Multiple && ack.DeliveryTag != confirmed+1 {
				t.Fatalf("%+v follows the confirm of %d", ack, confirmed)
			}
			confirmed = ack.DeliveryTag
		}
	})
}
