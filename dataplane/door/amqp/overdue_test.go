package amqp

import (
	"testing"
	"time"

	"warren/dataplane/door"
	"warren/dataplane/door/amqp/codec"
)

func TestConsumerTimeout(t *testing.T) {
	_, addr := serve(t, newFakeBroker(), Config{ConsumerTimeout: 100 * time.Millisecond})
	r := rawDial(t, addr)
	r.begin(usualTune, nil)
	r.openChannel(1)
	r.openChannel(2)
	r.send(1, &codec.QueueDeclare{Queue: "q"})
	expect[*codec.QueueDeclareOk](r)
	r.write(codec.AppendHeaderFrame(codec.AppendMethodFrame(nil, 1, &codec.BasicPublish{RoutingKey: "q"}), 1, 0, nil))
	r.send(1, &codec.BasicConsume{Queue: "q", ConsumerTag: "c"})
	expect[*codec.BasicConsumeOk](r)
	expect[*codec.BasicDeliver](r)
	f, err := r.fr.Next() // its header; there is no body
	if err == nil {
		_, err = r.fr.Payload(f)
	}
	if err != nil {
		t.Fatal(err)
	}
	const want = "PRECONDITION_FAILED - delivery acknowledgement on channel 1 timed out. Timeout value used: 100 ms. " +
		"This timeout value can be configured, see consumers doc guide to learn more"
	if m := expect[*codec.ChannelClose](r); m.ReplyCode != door.PreconditionFailed || m.ReplyText != want {
		t.Errorf("%d %s", m.ReplyCode, m.ReplyText)
	}
	r.send(2, &codec.QueueDeclare{Queue: "q", Passive: true})
	if m := expect[*codec.QueueDeclareOk](r); m.MessageCount != 1 {
		t.Errorf("%d messages are back in the queue", m.MessageCount)
	}
}
