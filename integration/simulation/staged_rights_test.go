package simulation

import (
	"sync"
	"testing"
	"time"

	"warren/ctl/admin"
	"warren/dataplane/info"
)

// A revocation waits for a node that is cut off. Its repeat finds nothing left to take away, and must wait all the same.
func TestStagedRepeatedRevocationWaitsForACutOffNode(t *testing.T) {
	for name, revoke := range map[string]func(*Node) error{
		"permissions": func(n *Node) error {
			return order(n, admin.SetPermissions, info.Permission{User: "guest", VHost: "/", Read: "^$"})
		},
		"import": func(n *Node) error {
			return n.importDefinitions(`{"permissions":[{"user":"guest","vhost":"/","configure":"","write":"","read":"^$"}]}`)
		},
		"deletion": func(n *Node) error {
			if err := order(n, admin.DeleteUser, admin.Named{Name: "guest"}); admin.CodeOf(err) != admin.CodeNoSuchUser {
				return err
			}
			return nil
		},
	} {
		t.Run(name, func(t *testing.T) {
			stageOn(t, 3, func(t *testing.T, c *Cluster) {
				leader, away, _ := c.roles()
				c.fill(away, "alone", 1)
				ch := away.channel()
				defer c.cut(away.touches)()
				var first sync.WaitGroup
				defer first.Wait()
				first.Go(func() { _ = revoke(leader) })
				time.Sleep(400 * time.Millisecond)
				must(t, revoke(leader))
				if _, got, _ := ch.Get("alone", true); got {
					t.Error("the user still gets a message")
				}
			})
		})
	}
}
