package integration

import (
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"warren/integration/cluster"
	"warren/integration/harness"
)

// TestConsumerTimeoutOfQueue: a policy or an argument gives a queue's consumers more time, or less, than the node's configuration.
func TestConsumerTimeoutOfQueue(t *testing.T) {
	t.Parallel()
	c := cluster.StartConfigured(t, 1, "consumer_timeout = 200\n")
	c.Ctl(1, "set_policy", "patient", "^q$", `{"consumer-timeout":400}`)
	for want, args := range map[string]amqp.Table{"400 ms": nil, "150 ms": {"x-consumer-timeout": 150}} {
		conn, ch := harness.ChannelTo(t, c.URI(1))
		closed := ch.NotifyClose(make(chan *amqp.Error, 1))
		if _, err := ch.QueueDeclare("q", false, false, true, false, args); err != nil {
			t.Fatal(err)
		}
		_, err := ch.Consume("q", "", false, false, false, false, nil)
		if err := harness.FirstOf(err, ch.Publish("", "q", false, false, amqp.Publishing{})); err != nil {
			t.Fatal(err)
		}
		select {
		case why := <-closed:
			if !strings.Contains(why.Reason, "Timeout value used: "+want) {
				t.Errorf("closed with %v; want %s", why, want)
			}
		case <-time.After(harness.Hang):
			t.Fatal("the channel stays open")
		}
		_ = conn.Close()
	}
}
