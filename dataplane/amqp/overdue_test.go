package amqp

import (
	"testing"
	"time"
)

func TestConsumerTimeout(t *testing.T) {
	_, addr := serve(t, newFakeBroker(), Config{ConsumerTimeout: 100 * time.Millisecond})
	r := rawDial(t, addr)
	r.begin(usualTune, nil)
	r.openChannel(1)
	r.openChannel(2)
	r.send(1, &queueDeclare{Queue: "q"})
	expect[*queueDeclareOk](r)
	r.write(appendHeaderFrame(appendMethodFrame(nil, 1, &basicPublish{RoutingKey: "q"}), 1, 0, nil))
	r.send(1, &basicConsume{Queue: "q", ConsumerTag: "c"})
	expect[*basicConsumeOk](r)
	expect[*basicDeliver](r)
	f, err := r.fr.next() // its header; there is no body
	if err == nil {
		_, err = r.fr.payload(f)
	}
	if err != nil {
		t.Fatal(err)
	}
	const want = "PRECONDITION_FAILED - delivery acknowledgement on channel 1 timed out. Timeout value used: 100 ms. " +
		"This timeout value can be configured, see consumers doc guide to learn more"
	if m := expect[*channelClose](r); m.ReplyCode != PreconditionFailed || m.ReplyText != want {
		t.Errorf("%d %s", m.ReplyCode, m.ReplyText)
	}
	r.send(2, &queueDeclare{Queue: "q", Passive: true})
	if m := expect[*queueDeclareOk](r); m.MessageCount != 1 {
		t.Errorf("%d messages are back in the queue", m.MessageCount)
	}
}
