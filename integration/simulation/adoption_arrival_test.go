package simulation

import (
	"context"
	"fmt"
	"testing"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/ctl/admin"
)

// fillThroughHash gives the queue q 90 messages with 30 keys, through the hash exchange h.
func fillThroughHash(t *testing.T, ch *rabbit.Channel) {
	must(t, ch.ExchangeDeclare("h", "x-consistent-hash", true, false, false, false, nil))
	must(t, ch.QueueBind("q", "1", "h", false, nil))
	for key := range 30 {
		sendTransient(t, ch, "h", fmt.Sprint(key), nil)
	}
}

func bindTemporaryQueue(t *testing.T, ch *rabbit.Channel) {
	must(t, ch.ExchangeDeclare("h", "x-consistent-hash", true, false, false, false, nil))
	_, err := ch.QueueDeclare("temporary", false, true, false, false, nil)
	must(t, err)
	must(t, ch.QueueBind("temporary", "1", "h", false, nil))
}

func (n *Node) account() (account admin.NodeAdoption) {
	_ = n.Ask(func(ctx context.Context, a admin.Node) (err error) { // callers ask again
		account, err = admin.AdoptionAccount.Ask(ctx, a, admin.AdoptionQuery{VHost: "/"})
		return err
	})
	return account
}

func (n *Node) completeAccount() (account admin.NodeAdoption) {
	n.c.Eventually(5*time.Minute, "the account is complete", func() bool { account = n.account(); return account.Complete })
	return account
}

func TestStagedAccountNamesAShovelThatWaitsForAnotherVHost(t *testing.T) {
	stageOn(t, 1, func(t *testing.T, c *Cluster) {
		n, old := c.Nodes[0], c.addFar(1).Nodes[0]
		must(t, old.Connect().Close())
		must(t, old.importDefinitions(`{"vhosts":[{"name":"other"}],
			"permissions":[{"vhost":"other","user":"guest","configure":".*","write":".*","read":".*"}]}`))
		old.putTransfer("shovel", "s", `{"src-uri":"amqp:///other","src-queue":"q","dest-uri":"amqp://","dest-queue":"q"}`)
		c.adopt()
		must(t, n.askToMove(admin.AdoptionChange{}))
		says(t, n.completeAccount().Notes, "waits until vhost 'other' has switched")
	})
}
