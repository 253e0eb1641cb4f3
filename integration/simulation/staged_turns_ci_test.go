//go:build ci

package simulation

import (
	"testing"

	rabbit "github.com/rabbitmq/amqp091-go"
)

// A quorum queue puts a requeued message at its tail. The next single active consumer gets it first all the same.
func TestStagedRequeuedMessageBeginsTheNextTurn(t *testing.T) {
	stageOn(t, 1, func(t *testing.T, c *Cluster) {
		first, second := c.Nodes[0].channel(), c.Nodes[0].channel()
		declareQueue(t, first, "q", rabbit.Table{"x-queue-type": "quorum", "x-single-active-consumer": true})
		publish(t, first, "q", 0, 3)
		must(t, first.Qos(1, 0, false))
		deliveries, err := first.Consume("q", "first", false, false, false, false, nil)
		must(t, err)
		next, err := second.Consume("q", "second", false, false, false, false, nil)
		must(t, err)
		d := <-deliveries
		must(t, first.Cancel("first", false))
		must(t, d.Nack(false, true))
		d = <-next
		if string(d.Body) != "0" {
			t.Errorf("the next consumer begins with message %s", d.Body)
		}
	})
}
