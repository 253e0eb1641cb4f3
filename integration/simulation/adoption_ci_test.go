//go:build ci

package simulation

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/ctl/admin"
	"warren/ctl/backup"
	"warren/dataplane/base/info"
)

// A client that connects during the cut is let in after it, so its message comes behind the older ones.
func TestStagedClientConnectsDuringTheCut(t *testing.T) {
	duringCuts(t, func(t *testing.T, c, _ *Cluster) {
		n := c.Nodes[0]
		n.store("four")
		if _, err := n.settledHome(); err != nil {
			t.Errorf("the client was served during the cut: %v", err)
		}
		c.awaitHome()
		n.delivers("one", "two", "three", "four")
	})
}

// The destination of a move loses its power before it has stored what it was sent. The source still has the messages.
func TestStagedDestinationOfAMoveFails(t *testing.T) {
	duringCuts(t, func(_ *testing.T, c, destination *Cluster) {
		mend := destination.stallMessages()
		time.Sleep(2 * time.Second) // the mover does all that it can without confirms
		destination.Nodes[0].PowerOff()
		mend()
		destination.Nodes[0].PowerOn()
		c.awaitHome()
		c.Nodes[0].delivers("one", "two", "three")
	})
}

// The HTTP API says what there is to move. That of another cluster would make a move of nothing seem complete.
func TestStagedAdoptionRefusesAddressesOfTwoClusters(t *testing.T) {
	stageOn(t, 1, func(t *testing.T, c *Cluster) {
		n, old := c.Nodes[0], c.addFar(1).Nodes[0]
		must(t, old.Connect().Close())
		must(t, n.Connect().Close())
		uri, ours, theirs := "amqp://guest:guest@"+old.Machine.Name, n.Machine.Name, old.Machine.Name
		api := func(host string) string { return "http://" + host + ":15672" }
		for _, start := range []admin.AdoptionStart{
			{URIs: []string{uri}, Management: []string{api(ours)}},
			{URIs: []string{uri}, Management: []string{api(theirs), api(ours)}},
			{URIs: []string{uri, "amqp://guest:guest@" + ours}, Management: []string{api(theirs)}},
		} {
			err := n.Ask(func(ctx context.Context, a admin.Node) error {
				_, err := admin.StartAdoption.Ask(ctx, a, start)
				return err
			})
			if err == nil || !strings.Contains(err.Error(), "belongs to another cluster") {
				t.Errorf("%v with %v: %v", start.URIs, start.Management, err)
			}
		}
		c.adopt()
	})
}

// The old cluster deletes a virtual host. Its administrators lose their rights there before Warren learns of that, or afterwards.
func TestStagedUsersOfADeletedVHostAreStillFollowed(t *testing.T) {
	for _, by := range []string{"start", "switch"} {
		t.Run(by, func(t *testing.T) {
			stageOn(t, 1, func(t *testing.T, c *Cluster) {
				n, old := c.Nodes[0], c.addFar(1).Nodes[0]
				must(t, old.Connect().Close())
				must(t, order(old, admin.PutVHost, info.VHost{Name: "v"}))
				for _, user := range []string{"guest", "deleted", "demoted", "later"} {
					if user != "guest" {
						must(t, order(old, admin.AddUser, admin.Credentials{Name: user, Password: "secret"}))
					}
					must(t, order(old, admin.SetUserTags, info.User{Name: user, Tags: []string{"administrator"}}))
					must(t, order(old, admin.SetPermissions, info.Permission{User: user, VHost: "v", Configure: ".*", Write: ".*", Read: ".*"}))
				}
				c.adoptVHost("v")
				c.adopt()
				must(t, order(old, admin.DeleteVHost, admin.VHostDeletion{Name: "v"}))
				must(t, order(old, admin.DeleteUser, admin.ObjectName{Name: "deleted"}))
				must(t, order(old, admin.SetUserTags, info.User{Name: "demoted"}))
				if by == "start" {
					c.adoptVHost("")
				} else {
					must(t, n.Ask(func(ctx context.Context, a admin.Node) error {
						_, err := admin.MoveAdoption.Ask(ctx, a, admin.AdoptionChange{VHost: "v"})
						return err
					}))
				}
				n.hasUsers("demoted[] guest[administrator] later[administrator]")
				must(t, order(old, admin.DeleteUser, admin.ObjectName{Name: "later"}))
				c.adopt()
				n.hasUsers("demoted[] guest[administrator]")
			})
		})
	}
}

func TestStagedMessagesOfTheOldClusterAreNotRestoredOverOrCalledPurged(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		n, b := purgedAfterBackup(t)
		old := n.c.addFar(1).Nodes[0]
		old.c.fill(old, "q", 2)
		must(t, n.Stop()) // its clients would keep the adoption from starting
		n.Start()
		n.c.adopt()
		_, err := b.tryRestore(t.Context(), backup.RestoreOptions{})
		says(t, []string{fmt.Sprint(err)}, "is served by the old cluster")
		err = n.Ask(func(ctx context.Context, a admin.Node) error {
			_, err := admin.PurgeQueue.Ask(ctx, a, admin.ObjectName{VHost: "/", Name: "q"})
			return err
		})
		says(t, []string{fmt.Sprint(err)}, "purge the queue there")
		says(t, b.create().Notes, "lacks the messages that are in the old cluster")
		old.holdsNumbers("q", 0, 2)
		must(t, order(n, admin.FinishAdoption, admin.AdoptionChange{VHost: "/", Force: true}))
		restored, err := b.tryRestore(t.Context(), backup.RestoreOptions{})
		must(t, err)
		says(t, restored.Notes, "lacks the messages that are in the old cluster")
	})
}

func TestStagedAdoptionDoesNotTakeAQueueThatIsDownForEmpty(t *testing.T) {
	stageOn(t, 3, func(t *testing.T, c *Cluster) {
		leader, away, _ := c.roles()
		old := c.addFar(1).Nodes[0]
		must(t, old.Connect().Close())
		c.fill(away, "alone", 1)
		must(t, away.Stop())
		err := leader.Ask(func(ctx context.Context, a admin.Node) error {
			_, err := admin.StartAdoption.Ask(ctx, a, admin.AdoptionStart{URIs: []string{"amqp://guest:guest@" + old.Machine.Name}})
			return err
		})
		says(t, []string{fmt.Sprint(err)}, "the queues alone are down")
	})
}

// Rights that were given in both clusters after the switch are taken away in the old one after the way back.
func TestStagedRightsFollowTheOldClusterAfterTheWayBack(t *testing.T) {
	afterSwitch(t, func(t *testing.T, c *Cluster, old *Node, _ *rabbit.Channel) {
		n := c.Nodes[0]
		for _, at := range []*Node{n, old} {
			must(t, order(at, admin.AddUser, admin.Credentials{Name: "new", Password: "secret"}))
			must(t, order(at, admin.SetPermissions, info.Permission{User: "new", VHost: "/", Write: ".*"}))
			must(t, order(at, admin.SetUserTags, info.User{Name: "guest", Tags: []string{"administrator", "impersonator"}}))
		}
		must(t, n.askToMove(admin.AdoptionChange{Back: true}))
		c.awaitHome()
		must(t, order(old, admin.DeleteUser, admin.ObjectName{Name: "new"}))
		must(t, order(old, admin.SetUserTags, info.User{Name: "guest", Tags: []string{"administrator"}}))
		must(t, order(n, admin.AddUser, admin.Credentials{Name: "own", Password: "secret"}))
		must(t, order(n, admin.SetPermissions, info.Permission{User: "own", VHost: "/", Write: ".*"}))
		must(t, n.askToMove(admin.AdoptionChange{}))
		c.awaitHome()
		n.hasUsers("guest[administrator] own[]")
		n.accountNotes("only Warren has permissions of user 'own'")
	})
}

// The old cluster's user may not export the definitions any more when the long queue is copied.
func TestStagedSwitchThatCannotImportIsCalledOff(t *testing.T) {
	stageOn(t, 1, func(t *testing.T, c *Cluster) {
		n, old := c.Nodes[0], c.addFar(1).Nodes[0]
		old.c.fill(old, "q", 1500)
		c.adopt()
		must(t, n.askToMove(admin.AdoptionChange{}))
		c.logs("phase=copying")
		must(t, order(old, admin.SetUserTags, info.User{Name: "guest", Tags: []string{"monitoring", "policymaker"}}))
		time.Sleep(10 * time.Second)
		must(t, n.askToMove(admin.AdoptionChange{Back: true}))
		c.logs("move dropped")
		time.Sleep(10 * time.Second)
		old.holdsNumbers("q", 0, 1500)
	})
}

// A virtual host whose adoption was given up and begins again was never served by Warren, so its permissions keep no user alive.
func TestStagedUserOfAGivenUpAdoptionIsStillDeleted(t *testing.T) {
	stageOn(t, 1, func(t *testing.T, c *Cluster) {
		n, old := c.Nodes[0], c.addFar(1).Nodes[0]
		must(t, old.Connect().Close())
		must(t, old.importDefinitions(`{"vhosts":[{"name":"a"}]}`))
		must(t, order(old, admin.AddUser, admin.Credentials{Name: "leaver", Password: "secret"}))
		for _, user := range []string{"guest", "leaver"} {
			must(t, order(old, admin.SetPermissions, info.Permission{User: user, VHost: "a", Configure: ".*", Write: ".*", Read: ".*"}))
		}
		c.adoptVHost("")
		must(t, order(n, admin.FinishAdoption, admin.AdoptionChange{VHost: "a"}))
		must(t, order(old, admin.DeleteUser, admin.ObjectName{Name: "leaver"}))
		c.adoptVHost("")
		n.hasUsers("guest[administrator]")
	})
}

func TestStagedRestartsOfAMoverUseUpNoDeliveryLimit(t *testing.T) {
	stageOn(t, 5, func(t *testing.T, c *Cluster) {
		old := c.addFar(1).Nodes[0]
		ch := old.channel()
		declareQueue(t, ch, "q", rabbit.Table{"x-queue-type": "quorum", "x-quorum-initial-group-size": 3, "x-delivery-limit": 5})
		old.store("one", "two")
		c.adopt()
		c.Nodes[0].seesInSync(2)
		members := c.Nodes[0].running(1)[0].Replicas[1:]
		var rest []*Node
		for _, n := range c.Nodes {
			if slices.Contains(members, n.Name()) {
				n.Kill()
			} else {
				rest = append(rest, n)
			}
		}
		time.Sleep(5 * time.Second)
		must(t, rest[0].askToMove(admin.AdoptionChange{Force: true}))
		for range 8 {
			time.Sleep(2 * time.Second)
			for _, n := range rest {
				must(t, n.Stop())
				n.Start()
				must(t, n.Connect().Close())
			}
		}
		old.delivers("one", "two")
	})
}
