package simulation

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/ctl/admin"
)

// Exchanges and queues that applications declare anew, with other properties, between a switch and the way back.

// afterSwitch calls test when the adopting node serves the queue q and the direct exchange x.
func afterSwitch(t *testing.T, test func(t *testing.T, c *Cluster, old *Node, ch *rabbit.Channel)) {
	stageOn(t, 1, func(t *testing.T, c *Cluster) {
		old := c.addFar(1).Nodes[0]
		must(t, old.Connect().Close())
		must(t, old.importDefinitions(`{`+queueDefinition+`,"exchanges":[{"name":"x","vhost":"/","type":"direct","durable":true}]}`))
		c.adopt()
		c.moveStreams()
		test(t, c, old, c.Nodes[0].channel())
	})
}

func declareWithPriorities(t *testing.T, ch *rabbit.Channel) {
	_, err := ch.QueueDelete("q", false, false, false)
	must(t, err)
	declareQueue(t, ch, "q", rabbit.Table{"x-max-priority": 3})
}

func (n *Node) askToMove(change admin.AdoptionChange) error {
	change.VHost, change.IgnoreClients = "/", true
	return n.Ask(func(ctx context.Context, a admin.Node) error {
		_, err := admin.MoveAdoption.Ask(ctx, a, change)
		return err
	})
}

func (n *Node) accountNotes(text string) {
	must(n.c.t, n.Ask(func(ctx context.Context, a admin.Node) error {
		account, err := admin.AdoptionAccount.Ask(ctx, a, admin.AdoptionQuery{VHost: "/"})
		if !strings.Contains(strings.Join(account.Notes, "\n"), text) {
			n.c.t.Errorf("the account notes %q, want %q", account.Notes, text)
		}
		return err
	}))
}

func purgeDestinationDuring(t *testing.T, phase string, length int) {
	stageOn(t, 1, func(t *testing.T, c *Cluster) {
		n, old := c.Nodes[0], c.addFar(1).Nodes[0]
		old.c.fill(old, "q", length)
		must(t, old.importDefinitions(`{"policies":[{"vhost":"/","name":"far off","pattern":"^q$",
			"definition":{"max-length":1000000,"message-ttl":86400000,"dead-letter-exchange":"amq.fanout"}}]}`))
		c.adopt()
		n.disk.setSpeed(Speed{Sync: 300 * time.Millisecond})
		must(t, n.askToMove(admin.AdoptionChange{}))
		c.logs("phase=" + phase)
		n.purgeCopied()
		c.awaitHome()
		n.accountNotes("are missing at the destination")
		must(t, n.Ask(func(ctx context.Context, a admin.Node) error {
			account, err := admin.AdoptionAccount.Ask(ctx, a, admin.AdoptionQuery{VHost: "/"})
			says(t, []string{fmt.Sprint(account.Queues)}, fmt.Sprintf("of the %d that it had confirmed", length))
			return err
		}))
	})
}
