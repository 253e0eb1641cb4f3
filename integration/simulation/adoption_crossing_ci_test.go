//go:build ci

package simulation

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/ctl/admin"
	"warren/dataplane/base/info"
)

// settleVHost moves a virtual host, and returns the notes of its complete account.
func (n *Node) settleVHost(change admin.AdoptionChange) (notes []string, _ error) {
	if _, err := answer(n, recovery, admin.MoveAdoption, change); err != nil {
		return nil, err
	}
	n.c.await(mending, "the account is complete", func() error {
		account, err := answer(n, recovery, admin.AdoptionAccount, admin.AdoptionQuery{VHost: change.VHost})
		notes = account.Notes
		if err == nil && !account.Complete {
			err = errors.New(account.Problem)
		}
		return err
	})
	return notes, nil
}

func withCrossingShovel(t *testing.T, test func(t *testing.T, n, old *Node)) {
	afterSwitch(t, func(t *testing.T, c *Cluster, old *Node, _ *rabbit.Channel) {
		n := c.Nodes[0]
		must(t, old.importDefinitions(`{"vhosts":[{"name":"a"}],
			"permissions":[{"user":"guest","vhost":"a","configure":".*","write":".*","read":".*"}]}`))
		c.adoptVHost("a")
		_, err := n.settleVHost(admin.AdoptionChange{VHost: "a"})
		must(t, err)
		must(t, n.importDefinitions(`{"parameters":[{"vhost":"a","component":"shovel","name":"s","value":{
			"src-uri":"amqp:///a","src-queue":"out","dest-uri":"amqp:///%2f","dest-exchange":"x"}}]}`))
		test(t, n, old)
	})
}

func (n *Node) hasShovelIn(vhost string) (has bool) {
	must(n.c.t, n.Ask(func(ctx context.Context, a admin.Node) error {
		all, err := admin.ListParameters.All(ctx, a, admin.AccessQuery{VHost: vhost})
		has = slices.ContainsFunc(all, func(p info.Parameter) bool { return p.Component == "shovel" })
		return err
	}))
	return has
}

func TestStagedShovelGoesBackWithTheLastOfItsVHosts(t *testing.T) {
	withCrossingShovel(t, func(t *testing.T, n, old *Node) {
		for _, back := range []bool{true, false, true} {
			notes, err := n.settleVHost(admin.AdoptionChange{VHost: "a", Back: back})
			must(t, err)
			if old.hasShovelIn("a") || !n.hasShovelIn("a") {
				t.Fatalf("the shovel has left Warren: %q", notes)
			}
		}
		says(t, []string{fmt.Sprint(order(n, admin.FinishAdoption, admin.AdoptionChange{VHost: "a"}))}, "wait for another virtual host")
		_, err := n.settleVHost(admin.AdoptionChange{VHost: "/", Back: true, IgnoreClients: true})
		must(t, err)
		n.c.Eventually(mending, "the shovel follows", func() bool { return old.hasShovelIn("a") })
	})
}

func TestStagedShovelIntoAFinishedVHostIsARisk(t *testing.T) {
	withCrossingShovel(t, func(t *testing.T, n, _ *Node) {
		must(t, order(n, admin.FinishAdoption, admin.AdoptionChange{VHost: "/", Force: true}))
		_, err := n.settleVHost(admin.AdoptionChange{VHost: "a", Back: true})
		says(t, []string{fmt.Sprint(err)}, "s (--accept links)")
	})
}

func TestStagedVHostIsNotFinishedApartFromAShovelThatUsesIt(t *testing.T) {
	for _, back := range []string{"a", "/"} {
		withCrossingShovel(t, func(t *testing.T, n, _ *Node) {
			_, err := n.settleVHost(admin.AdoptionChange{VHost: back, Back: true, IgnoreClients: true})
			must(t, err)
			finish := admin.AdoptionChange{VHost: "/"}
			says(t, []string{fmt.Sprint(order(n, admin.FinishAdoption, finish))}, "use it from the other cluster")
			_, err = n.settleVHost(admin.AdoptionChange{VHost: back})
			must(t, err)
			must(t, order(n, admin.FinishAdoption, finish))
		})
	}
}

func TestStagedShovelThatNamesAnOldNodeIsARisk(t *testing.T) {
	afterSwitch(t, func(t *testing.T, c *Cluster, old *Node, _ *rabbit.Channel) {
		c.moveStreams()
		old.putTransfer("shovel", "s", `{"src-uri":"amqp://","src-queue":"q","dest-uri":"amqp://`+old.Machine.Name+`","dest-exchange":"x"}`)
		says(t, []string{fmt.Sprint(c.Nodes[0].askToMove(admin.AdoptionChange{}))}, "name a node of the old cluster")
	})
}
