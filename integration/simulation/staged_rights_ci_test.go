//go:build ci

package simulation

import (
	"strings"
	"sync"
	"testing"
	"time"

	"warren/ctl/admin"
	"warren/ctl/backup"
	"warren/dataplane/base/info"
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
			if err := order(n, admin.DeleteUser, admin.ObjectName{Name: "guest"}); admin.CodeOf(err) != admin.CodeNoSuchUser {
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

func TestRestoreNamesRightsThatTheBackupLacks(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		const buffer = "shovel: s -> there"
		n, b := purgedAfterBackup(t)
		fresh := serving(t, 2, 1).Nodes[0]
		for _, at := range []*Node{n, fresh} {
			must(t, order(at, admin.AddUser, admin.Credentials{Name: "boot", Password: "secret"}))
			declareQueue(t, at.channel(), buffer, nil)
		}
		must(t, order(fresh, admin.SetPermissions, info.Permission{User: "boot", VHost: "/", Read: ".*"}))
		must(t, n.channel().QueueBind(buffer, "", "amq.fanout", false, nil))
		must(t, n.channel().QueueUnbind(buffer, "", "amq.fanout", nil))
		b.create()
		b.node = fresh
		notes := b.restore(backup.RestoreOptions{}).Notes
		says(t, notes, `user "boot" has permissions in vhost "/" here`)
		says(t, notes, `may get messages of exchange "amq.fanout"`)
	})
}

func TestRestoreOfOneVHostNamesGuestAlthoughItLosesItsPermission(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		n, b := purgedAfterBackup(t)
		must(t, order(n, admin.ChangePassword, admin.Credentials{Name: "guest", Password: "secret"}))
		must(t, order(n, admin.ClearPermissions, info.Permission{User: "guest", VHost: "/"}))
		b.create()
		b.node = serving(t, 2, 1).Nodes[0]
		says(t, b.restore(backup.RestoreOptions{Selection: backup.Selection{VHosts: []string{"/"}}}).Notes, "guest with its default password")
	})
}

func TestRestoreReplacesADefaultUserWithFurtherTags(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		n, b := purgedAfterBackup(t)
		must(t, order(n, admin.ChangePassword, admin.Credentials{Name: "guest", Password: "secret"}))
		b.create()
		b.node = serving(t, 2, 1).Nodes[0]
		must(t, b.node.importDefinitions(`{"users":[{"name":"guest","password":"guest","tags":["administrator","management"]}]}`))
		must(t, b.node.Connect().Close())
		b.restore(backup.RestoreOptions{})
		if _, err := b.node.Dial(); err == nil {
			t.Error("guest still has its default password")
		}
	})
}

func TestRestoreKeepsWhatIsSetMeanwhile(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		n, b := purgedAfterBackup(t)
		n.putTransfer("federation-upstream", "f", `{"uri":"amqp:///old"}`)
		must(t, order(n, admin.ChangePassword, admin.Credentials{Name: "guest", Password: "old"}))
		b.create()
		b.node = serving(t, 2, 1).Nodes[0]
		change := sync.OnceFunc(func() {
			b.node.putTransfer("federation-upstream", "f", `{"uri":"amqp:///new"}`)
			must(t, b.node.importDefinitions(`{"users":[{"name":"guest","password":"guest","tags":[]}]}`))
		})
		b.before = func(request string, _ any) {
			if request == string(admin.BackupDefine) {
				change()
			}
		}
		notes := b.restore(backup.RestoreOptions{}).Notes
		if got := strings.Count(strings.Join(notes, ""), "was set during the restore"); got != 2 {
			t.Errorf("the notes are %q", notes)
		}
		must(t, b.node.Connect().Close())
	})
}

func TestStagedClosingConnectionsWaitsForACutOffNode(t *testing.T) {
	stageOn(t, 3, func(t *testing.T, c *Cluster) {
		leader, away, _ := c.roles()
		c.fill(away, "alone", 1)
		ch := away.channel()
		defer c.cut(away.touches)()
		_, err := answer(leader, time.Minute, admin.CloseConnections, admin.CloseQuery{User: "guest", Reason: "gone"})
		must(t, err)
		if _, got, _ := ch.Get("alone", true); got {
			t.Error("the user still gets a message")
		}
	})
}

func TestRestoreOfOneVHostNamesGuestThatWasNoAdministrator(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		n, b := purgedAfterBackup(t)
		must(t, n.importDefinitions(`{"users":[{"name":"guest","password":"guest","tags":[]}]}`))
		must(t, order(n, admin.ClearPermissions, info.Permission{User: "guest", VHost: "/"}))
		b.create()
		b.node = serving(t, 2, 1).Nodes[0]
		says(t, b.restore(backup.RestoreOptions{Selection: backup.Selection{VHosts: []string{"/"}}}).Notes, "no such administrator")
	})
}
