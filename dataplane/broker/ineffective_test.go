package broker

import (
	"testing"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/metadata/base/must"
)

func TestDeduplicationIsReportedToHaveNoEffect(t *testing.T) {
	onLoggedNode(t, "", func(t *testing.T, n *member, log *recordedLog) {
		asks := rabbit.Table{"x-message-deduplication": true}
		c := n.client().declare("harmless", rabbit.Table{"x-message-deduplication": false, "x-owner": "shop"})
		for range 2 {
			c.declare("jobs", asks).declare("", asks)
			must.Succeed(t, c.ExchangeDeclare("jobs", "fanout", true, false, false, false, asks))
		}
		queues, exchanges := log.count("queue argument has no effect"), log.count("exchange argument has no effect")
		if queues != 2 || exchanges != 1 {
			t.Errorf("the log warns of %d queues and %d exchanges", queues, exchanges)
		}
	})
}
