//go:build ci

package integration

import (
	"fmt"
	"strings"
	"syscall"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"warren/integration/cluster"
	"warren/integration/harness"
)

// A message expires while its only node stands still. The node wakes with timers that are due, and with the bindings of before.
func TestWokenNodeDropsNoLetterByOldBindings(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, 3)
	harness.DeclareQueue(t, c, 2, "target")
	harness.OnChannel(t, c.URI(1), func(ch *amqp.Channel) error {
		args := amqp.Table{"x-message-ttl": 4000, "x-dead-letter-exchange": "amq.fanout", "x-queue-master-locator": "client-local"}
		_, err := ch.QueueDeclare("source", true, false, false, false, args)
		return err
	})
	publishTo(t, c, 1, "source", 1)
	c.Signal(1, syscall.SIGSTOP)
	// The first answer waits until the silent node counts as paused, which is longer than the message lives.
	harness.OnChannel(t, c.URI(2), func(ch *amqp.Channel) (err error) {
		for i := range 200 { // so that it has much to catch up with
			err = harness.FirstOf(err, ch.ExchangeDeclare(fmt.Sprint("x", i), "direct", true, false, false, false, nil))
		}
		return harness.FirstOf(err, ch.QueueBind("target", "", "amq.fanout", false, nil))
	})
	c.Signal(1, syscall.SIGCONT)
	cluster.Eventually(t, harness.Hang, "the dead letter has arrived", func() bool {
		return strings.Contains(c.Ctl(2, "list_queues", "name", "messages"), "target\t1")
	})
}
