//go:build ci

package broker

import (
	"testing"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/metadata/base/must"
)

// A consumer rejects its messages and leaves at once, which ends their queue.
func TestDeadLettersOutliveTheirQueue(t *testing.T) {
	deleteIfEmpty := func(c *client, queue string) error { _, err := c.QueueDelete(queue, false, true, false); return err }
	cancel := func(c *client, queue string) error { return c.Cancel(queue, false) }
	disconnect := func(c *client, _ string) error { return c.conn.Close() }
	for _, nodes := range []int{1, 2} {
		inCluster(t, nodes, "", func(t *testing.T, n []*member) {
			target := n[nodes-1].client().declare("dead", nil)
			for queue, way := range map[string]struct {
				autoDelete, exclusive bool
				leave                 func(*client, string) error
			}{
				"deleted": {leave: deleteIfEmpty}, "cancelled": {autoDelete: true, leave: cancel},
				"abandoned": {autoDelete: true, leave: disconnect}, "exclusive": {exclusive: true, leave: disconnect},
			} {
				c, bodies := n[0].client(), numbered(600) // more than one window of letters
				args := rabbit.Table{"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "dead"}
				_, err := c.QueueDeclare(queue, true, way.autoDelete, way.exclusive, false, args)
				must.Succeed(t, err)
				c.publish(queue, bodies...)
				deliveries := c.consume(queue)
				var last rabbit.Delivery
				for range bodies {
					last = next(t, deliveries)
				}
				must.Succeed(t, last.Nack(true, false))
				must.Succeed(t, way.leave(c, queue))
				until(t, queue+" is deleted", func() bool { return n[0].queue(queue) == nil })
				if purged, err := target.QueuePurge("dead", false); purged != len(bodies) || err != nil {
					t.Errorf("%s on %d nodes: %d of %d dead letters have arrived (%v)", queue, nodes, purged, len(bodies), err)
				}
			}
		})
	}
}
