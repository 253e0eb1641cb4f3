//go:build ci

package broker

import (
	"slices"
	"testing"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/metadata/base/must"
)

// A poison message's count goes on through a restart of every node in turn and through a failure, until the limit ends it.
func TestDeliveryCountOutlivesMasters(t *testing.T) {
	inCluster(t, 3, "", func(t *testing.T, n []*member) {
		n[0].client().declare("ha.dead", nil).declare("q", rabbit.Table{
			"x-queue-type": "quorum", "x-delivery-limit": 5, "x-dead-letter-exchange": "", "x-dead-letter-routing-key": "ha.dead",
		}).publish("q", "poison")
		count := int64(0)
		failTwice := func(c *client) {
			t.Helper()
			for range 2 {
				d := c.take("q")
				if got, _ := d.Headers["x-delivery-count"].(int64); got != count {
					t.Fatalf("x-delivery-count is %v, want %d", got, count)
				}
				must.Succeed(t, d.Reject(true))
				count++
			}
			time.Sleep(time.Second)
		}
		failTwice(n[0].client())
		for _, m := range n {
			m.awaitMirrors("q", 2)
			stopAll(m)
			startAll(m)
		}
		failTwice(n[0].client())
		i := slices.IndexFunc(n, func(m *member) bool { return m.queue("q").Master == m.config.Node })
		other := n[(i+1)%3]
		other.awaitMirrors("q", 2)
		n[i].cutOff()
		other.awaitMirrors("q", 1)
		failTwice(other.client())
		other.client().empties("ha.dead", "poison")
		other.client().empties("q")
	})
}
