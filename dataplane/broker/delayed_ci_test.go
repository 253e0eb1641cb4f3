//go:build ci

package broker

import (
	"testing"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/metadata/base/must"
)

func TestLargeHistoryIsReplayed(t *testing.T) {
	inCluster(t, 1, "", func(t *testing.T, n []*member) {
		c := n[0].client()
		must.Succeed(t, c.ExchangeDeclare("h", "x-recent-history", true, false, false, false, nil))
		for range 11 {
			must.Succeed(t, c.Publish("h", "", false, false, rabbit.Publishing{Body: make([]byte, 3<<20)}))
		}
		for _, name := range []string{"first", "second"} {
			must.Succeed(t, c.declare(name, nil).QueueBind(name, "", "h", false, nil))
			if got, err := c.QueuePurge(name, false); got != 11 {
				t.Errorf("%s has %d of 11 messages: %v", name, got, err)
			}
		}
	})
}

// Delayed messages are stored on every node, whatever their delivery mode, and limits of policies do not touch them.
func TestDelayedMessagesAreStoredEverywhere(t *testing.T) {
	inCluster(t, 3, "", func(t *testing.T, n []*member) {
		n[0].policy("^amq", `{"max-length":1,"message-ttl":1,"expires":1000}`)
		c := n[0].client().declareDelayed()
		n[0].awaitMirrors(waitingQueue, 2)
		c.delay("k", "1", "2")
		stopAll(n...)
		startAll(n...)
		c = n[1].client().declare("q", nil) // they are routed when they are due
		must.Succeed(t, c.QueueBind("q", "k", "later", false, nil))
		c.empties("q", "1", "2")

		n[0].policy("^amq", `{"ha-mode":"exactly","ha-params":2}`)
		until(t, "the policy has left two copies", func() bool { return len(n[0].queue(waitingQueue).Members) == 2 })
	})
}
