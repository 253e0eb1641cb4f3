//go:build ci

package simulation

import (
	"fmt"
	"strings"
	"testing"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/ctl/admin"
)

func TestStagedDeadLettersDoNotPassForMovedMessages(t *testing.T) {
	for _, lose := range []bool{true, false} {
		stageOn(t, 1, func(t *testing.T, c *Cluster) {
			n, old := c.Nodes[0], c.addFar(1).Nodes[0]
			old.c.fill(old, "long", 30000)
			old.c.fill(old, "q", 1200)
			ch := old.channel()
			declareQueue(t, ch, "retry", rabbit.Table{"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "q"})
			for range 1500 {
				must(t, ch.Publish("", "retry", false, false, rabbit.Publishing{Expiration: "15000"}))
			}
			c.adopt()
			n.disk.setSpeed(Speed{Sync: 800 * time.Millisecond})
			must(t, n.askToMove(admin.AdoptionChange{}))
			c.logs("phase=copying")
			if lose {
				n.purgeCopied()
			}
			c.awaitHome()
			if notes := n.completeAccount().Notes; strings.Contains(fmt.Sprint(notes), "has failed: q") != lose {
				t.Errorf("loss: %t, notes %q", lose, notes)
			}
		})
	}
}
