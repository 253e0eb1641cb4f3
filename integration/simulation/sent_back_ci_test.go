//go:build ci

package simulation

import (
	"testing"

	rabbit "github.com/rabbitmq/amqp091-go"
)

func TestStagedLetterThatWasSentBackDiesByItsOwnKeys(t *testing.T) {
	stageOn(t, 1, func(t *testing.T, c *Cluster) {
		n := c.Nodes[0]
		ch := n.channel()
		declareQueue(t, ch, "work", rabbit.Table{"x-dead-letter-exchange": "amq.topic", "x-message-ttl": 100})
		must(t, ch.QueueBind("work", "order", "amq.direct", false, nil))
		for queue, key := range map[string]string{"dead": "order", "copies": "audit"} {
			declareQueue(t, ch, queue, nil)
			must(t, ch.QueueBind(queue, key, "amq.topic", false, nil))
		}
		must(t, ch.Publish("amq.direct", "order", false, false, rabbit.Publishing{Headers: rabbit.Table{"CC": []any{"audit"}}}))
		for round, request := range []string{`{"count":1}`, `{"count":1,"to":"work"}`, `{"count":1}`} {
			for queue, want := range map[string]int{"dead": 1, "copies": round + 1} {
				c.Eventually(recovery, queue+" has the letter", func() bool {
					q, err := ch.QueueDeclarePassive(queue, true, false, false, false, nil)
					return err == nil && q.Messages == want
				})
			}
			var answer struct{ Moved int }
			n.requestJSON("POST", "queues/%2F/dead/move", request, &answer)
			if answer.Moved != 1 {
				t.Fatalf("%d were moved", answer.Moved)
			}
		}
	})
}
