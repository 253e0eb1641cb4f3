//go:build ci

package simulation

import (
	"fmt"
	"testing"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"
)

// The sink gets the message, and one letter from each of the other queues.
func TestStagedDeadLettersMultiplyOnlySoFar(t *testing.T) {
	for queues, want := range map[int]int{3: 1 + 3, 12: 1 + 12} {
		stageOn(t, 1, func(t *testing.T, c *Cluster) {
			ch := c.Nodes[0].channel()
			declareQueue(t, ch, "sink", nil)
			must(t, ch.QueueBind("sink", "", "amq.fanout", false, nil))
			for i := range queues {
				name := fmt.Sprint("loop ", i)
				declareQueue(t, ch, name, rabbit.Table{"x-max-length": 0, "x-dead-letter-exchange": "amq.fanout"})
				must(t, ch.QueueBind(name, "", "amq.fanout", false, nil))
			}
			must(t, ch.Publish("amq.fanout", "", false, false, rabbit.Publishing{}))
			time.Sleep(10 * time.Second)
			if sink, err := ch.QueueDeclarePassive("sink", true, false, false, false, nil); err != nil || sink.Messages != want {
				t.Errorf("%d queues give the sink %d messages, not %d: %v", queues, sink.Messages, want, err)
			}
		})
	}
}
