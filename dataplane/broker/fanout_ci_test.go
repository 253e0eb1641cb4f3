//go:build ci

package broker

import (
	"fmt"
	"strings"
	"testing"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/metadata/base/must"
)

// The mirror is cut off, so no queue answers until it is declared down.
func TestLargeMessageGoesToFewQueuesAtATime(t *testing.T) {
	const queues, atOnce = 12, 7 // the pool has 5 % of a watermark of 1 GiB, and its last holder exceeds it
	body := strings.Repeat("x", 8<<20)
	for name, to := range map[string]struct{ exchange, key string }{"publish": {"amq.fanout", ""}, "dead letter": {"", "dying"}} {
		t.Run(name, func(t *testing.T) {
			inCluster(t, 3, "", func(t *testing.T, n []*member) {
				n[0].policy("^wide", fmt.Sprintf(`{"ha-mode":"nodes","ha-params":["rabbit@%s","rabbit@%s"]}`, n[0].name, n[1].name))
				c := n[0].client().declare("dying", rabbit.Table{"x-message-ttl": 0, "x-dead-letter-exchange": "amq.fanout"})
				for i := range queues {
					q := fmt.Sprint("wide", i)
					must.Succeed(t, c.declare(q, nil).QueueBind(q, "", "amq.fanout", false, nil))
					n[0].awaitMirrors(q, 1)
					// A new queue's mirror counts as synchronised before it has answered its master. Until that answer the master holds
					// publishes, and the queue's figures do not count them. A confirm proves that the answer has come.
					c.publish(q, "first")
					c.empties(q, "first")
				}
				reached := func() (count int) {
					for i := range queues {
						count += int(n[0].figuresOf(fmt.Sprint("wide", i)).Messages)
					}
					return count
				}
				defer n[1].cutOff()()
				must.Succeed(t, c.Publish(to.exchange, to.key, false, false, rabbit.Publishing{Body: []byte(body)}))
				until(t, "some queues have the message", func() bool { return reached() >= atOnce })
				if got := reached(); got != atOnce {
					t.Fatalf("%d queues hold it at once", got)
				}
				until(t, "all queues have the message", func() bool { return reached() == queues })
			})
		})
	}
}
