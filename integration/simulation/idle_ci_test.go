//go:build ci

package simulation

import (
	"context"
	"testing"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/ctl/admin"
)

func TestStagedQuorumQueueDoesNotExpireWhileAMessageIsHeld(t *testing.T) {
	stageOn(t, 3, func(t *testing.T, c *Cluster) {
		n, master, _ := c.roles()
		declareQueue(t, master.channel(), "q", rabbit.Table{"x-queue-type": "quorum", "x-expires": 10000})
		ch := n.channel()
		must(t, ch.Confirm(false))
		must(t, ch.QueueBind("q", "", "amq.fanout", false, nil))
		sendThree(t, ch, "amq.fanout", nil)
		held, _, err := ch.Get("q", false)
		must(t, err)
		existsAfter := func(wait time.Duration, want bool) {
			t.Helper()
			time.Sleep(wait)
			if _, exists := n.metadataNow().Queue("/", "q"); exists != want {
				t.Fatalf("the queue exists: %t", exists)
			}
		}
		existsAfter(25*time.Second, true)
		must(t, held.Nack(false, true))
		existsAfter(9*time.Second, true)
		existsAfter(2*time.Second, false)
	})
}

func TestStagedIdleShovelNoticesThatItsDestinationsVHostIsDeleted(t *testing.T) {
	stageOn(t, 1, func(t *testing.T, c *Cluster) {
		n := c.Nodes[0]
		must(t, n.importDefinitions(`{"vhosts":[{"name":"v"}]}`))
		n.putTransfer("shovel", "s", `{"src-uri":"amqp://","src-queue":"q","dest-uri":"amqp:///v","dest-queue":"q"}`)
		n.shovelBecomes("running")
		must(t, order(n, admin.DeleteVHost, admin.VHostDeletion{Name: "v"}))
		n.shovelBecomes("terminated")
	})
}

func (n *Node) shovelBecomes(state string) {
	n.c.Eventually(mending, "the shovel is "+state, func() (is bool) {
		must(n.c.t, n.Ask(func(ctx context.Context, a admin.Node) error {
			all, err := admin.ShovelsOfNode.All(ctx, a, admin.None{})
			is = len(all) == 1 && all[0].State == state
			return err
		}))
		return is
	})
}
