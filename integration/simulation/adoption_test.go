package simulation

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"warren/ctl/admin"
	"warren/dataplane/base/info"
)

// adopt begins the adoption of the far cluster's virtual host.
func (c *Cluster) adopt() { c.adoptVHost("/") }

func (c *Cluster) adoptionOf(vhost string) admin.AdoptionStart {
	start := admin.AdoptionStart{VHost: vhost}
	for _, n := range c.far.Nodes {
		start.URIs = append(start.URIs, "amqp://guest:guest@"+n.Machine.Name)
	}
	return start
}

func (c *Cluster) adoptVHost(name string) {
	c.t.Helper()
	start := c.adoptionOf(name)
	c.await(10*time.Second, "the adoption begins", func() error {
		return c.Nodes[0].Ask(func(ctx context.Context, a admin.Node) error {
			report, err := admin.StartAdoption.Ask(ctx, a, start)
			if err == nil && !report.Import.Imported {
				err = fmt.Errorf("refused: %+v", report)
			}
			return err
		})
	})
}

func (n *Node) moveAwayFrom(home string) error {
	return n.Ask(func(ctx context.Context, a admin.Node) error {
		_, err := admin.MoveAdoption.Ask(ctx, a, admin.AdoptionChange{VHost: "/", Back: home == info.HomeWarren})
		return err
	})
}

// settledHome is the home of the adopted virtual host; it is an error if that is moving.
func (n *Node) settledHome() (home string, err error) {
	err = n.Ask(func(ctx context.Context, a admin.Node) error {
		all, err := admin.ListAdoptions.All(ctx, a, admin.AdoptionQuery{VHost: "/"})
		if err != nil || len(all) != 1 || all[0].Phase != "settled" {
			return fmt.Errorf("the adoption is %+v, error %v", all, err)
		}
		home = all[0].Home
		return nil
	})
	return home, err
}

// awaitHome waits until no move is under way, and returns the home.
func (c *Cluster) awaitHome() (home string) {
	c.t.Helper()
	c.await(mending, "the move ends", func() (err error) {
		home, err = c.Nodes[0].settledHome()
		return err
	})
	return home
}

// duringCuts moves the queue q to the adopting cluster and back, with the messages "one", "two" and "three". It calls test when
// each cut has begun. The test leaves the queue empty.
func duringCuts(t *testing.T, test func(t *testing.T, c, destination *Cluster)) {
	stageOn(t, 1, func(t *testing.T, c *Cluster) {
		n, old := c.Nodes[0], c.addFar(1)
		must(t, old.Nodes[0].Connect().Close())
		must(t, old.Nodes[0].importDefinitions(`{`+queueDefinition+`}`))
		c.adopt()
		for _, destination := range []*Cluster{c, old} {
			source := c.awaitHome()
			n.store("one", "two", "three")
			must(t, n.moveAwayFrom(source))
			c.logs("adoption phase begins.* phase=cutting")
			test(t, c, destination)
			if c.awaitHome() == source {
				t.Fatalf("the home is still %s", source)
			}
		}
	})
}

func TestStagedDeletedUserIsNotPassedThroughAnyMore(t *testing.T) {
	stageOn(t, 1, func(t *testing.T, c *Cluster) {
		n, old := c.Nodes[0], c.addFar(1)
		must(t, old.Nodes[0].Connect().Close())
		c.adopt()
		c.awaitHome()
		passed := n.Connect()
		must(t, order(n, admin.DeleteUser, admin.ObjectName{Name: "guest"}))
		c.Eventually(time.Second, "the connection is closed", passed.IsClosed)
	})
}

func (n *Node) hasUsers(want string) {
	n.c.t.Helper()
	var got []string
	must(n.c.t, n.Ask(func(ctx context.Context, a admin.Node) error {
		users, err := admin.ListUsers.All(ctx, a, admin.ObjectName{})
		for _, u := range users {
			got = append(got, fmt.Sprint(u.Name, u.Tags))
		}
		return err
	}))
	if strings.Join(got, " ") != want {
		n.c.t.Errorf("the users are %v, want %s", got, want)
	}
}
