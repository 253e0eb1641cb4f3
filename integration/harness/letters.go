package harness

import (
	"fmt"
	"slices"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"warren/integration/cluster"
)

// DeadLetters fills the queue dead: with the orders 2000 to 4999, which were rejected, and then with 2,000 invoices that
// have expired. Every third order has the header tenant=acme. The queue parked is empty.
func DeadLetters(t *testing.T, c *cluster.Cluster) {
	t.Helper()
	_, ch := DialChannel(t, c, 1)
	dying := amqp.Table{"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "dead"}
	for name, args := range map[string]amqp.Table{"dead": nil, "parked": nil, "orders": dying, "invoices": dying} {
		DeclareWith(t, ch, name, args)
	}
	orders, err := ch.Consume("orders", "", false, false, false, false, nil)
	for i := 2000; i < 5000 && err == nil; i++ {
		headers := amqp.Table{"tenant": []string{"acme", "other", "other"}[i%3]}
		err = ch.Publish("", "orders", false, false, amqp.Publishing{DeliveryMode: 2, Headers: headers, Body: fmt.Appendf(nil, `{"order":"%d"}`, i)})
	}
	for i := 0; i < 3000 && err == nil; i++ {
		err = (<-orders).Reject(false)
	}
	Holds(t, c, "dead", 3000)
	for i := 6000; i < 8000 && err == nil; i++ {
		err = ch.Publish("", "invoices", false, false, amqp.Publishing{DeliveryMode: 2, Expiration: "1", Body: fmt.Appendf(nil, `{"invoice":"%d"}`, i)})
	}
	if err = FirstOf(err, ch.Close()); err != nil {
		t.Fatal(err)
	}
	Holds(t, c, "dead", 5000)
}

// Holds waits until a queue has so many messages.
func Holds(t *testing.T, c *cluster.Cluster, queue string, messages int) {
	t.Helper()
	cluster.Eventually(t, Hang, fmt.Sprintf("%s has %d messages", queue, messages), func() bool {
		return slices.Contains(QueueColumns(c, 1, queue, "messages"), fmt.Sprint(messages))
	})
}
