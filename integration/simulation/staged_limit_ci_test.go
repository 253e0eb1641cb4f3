//go:build ci

package simulation

import (
	"testing"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"
)

// Under a channel-wide prefetch, messages wait at the consumer's node. They have left the master, but no client has
// them when that node dies.
func TestStagedDeliveryLimitSparesWhatADeadNodeHeld(t *testing.T) {
	stageOn(t, 3, func(t *testing.T, c *Cluster) {
		_, master, victim := c.roles()
		ch := master.channel()
		declareQueue(t, ch, "q", rabbit.Table{"x-queue-type": "quorum", "x-delivery-limit": 0})
		publish(t, ch, "q", 0, 20)
		c.fill(master, "other", 5)
		worker := victim.channel()
		must(t, worker.Qos(5, 0, true))
		for _, queue := range []string{"other", "q"} {
			_, err := worker.Consume(queue, "", false, false, false, false, nil)
			must(t, err)
			time.Sleep(time.Second)
		}
		if q, err := ch.QueueDeclarePassive("q", true, false, false, false, nil); err != nil || q.Messages == 20 {
			t.Fatalf("no message waits at the consumer's node: %+v, %v", q, err)
		}
		victim.Kill()
		time.Sleep(10 * time.Second)
		master.holdsNumbers("q", 0, 20)
	})
}
