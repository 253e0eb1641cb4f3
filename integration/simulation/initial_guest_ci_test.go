//go:build ci

package simulation

import (
	"context"
	"testing"

	"warren/ctl/admin"
	"warren/ctl/backup"
)

const onlyOperator = `{"users":[{"name":"operator","password":"secret","tags":["administrator"]}],
	"permissions":[{"user":"operator","vhost":"/","configure":".*","write":".*","read":".*"}]}`

// initialGuestCases are the users of the new cluster at the end, by the password that guest has got there.
var initialGuestCases = map[string]string{"guest": "operator[administrator]", "changed": "guest[administrator] operator[administrator]"}

func TestRestoreDeletesAnUntouchedGuest(t *testing.T) {
	for password, want := range initialGuestCases {
		t.Run(password, func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				b := tool{node: serving(t, 1, 1).Nodes[0], dir: t.TempDir()}
				must(t, b.node.importDefinitions(onlyOperator))
				must(t, order(b.node, admin.DeleteUser, admin.ObjectName{Name: "guest"}))
				b.create()
				b.node = serving(t, 2, 1).Nodes[0]
				must(t, order(b.node, admin.ChangePassword, admin.Credentials{Name: "guest", Password: password}))
				b.restore(backup.RestoreOptions{DryRun: true})
				b.node.hasUsers("guest[administrator]")
				b.restore(backup.RestoreOptions{})
				b.node.hasUsers(want)
			})
		})
	}
}

func TestRestoreKeepsAGuestWhoWasAddedSinceTheBackup(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		b := tool{node: serving(t, 1, 1).Nodes[0], dir: t.TempDir()}
		must(t, order(b.node, admin.DeleteUser, admin.ObjectName{Name: "guest"}))
		b.create()
		must(t, b.node.importDefinitions(`{"users":[{"name":"guest","password":"guest","tags":["administrator"]}]}`))
		says(t, b.restore(backup.RestoreOptions{}).Notes, "guest with its default password")
		b.node.hasUsers("guest[administrator]")
	})
}

func TestStagedAdoptionDeletesAnUntouchedGuest(t *testing.T) {
	for password, want := range initialGuestCases {
		t.Run(password, func(t *testing.T) {
			stageOn(t, 1, func(t *testing.T, c *Cluster) {
				n, old := c.Nodes[0], c.addFar(1).Nodes[0]
				must(t, old.Connect().Close())
				must(t, old.importDefinitions(onlyOperator))
				must(t, order(old, admin.DeleteUser, admin.ObjectName{Name: "guest"}))
				must(t, order(n, admin.ChangePassword, admin.Credentials{Name: "guest", Password: password}))
				start := func(dryRun bool) {
					must(t, n.Ask(func(ctx context.Context, a admin.Node) error {
						_, err := admin.StartAdoption.Ask(ctx, a, admin.AdoptionStart{URIs: []string{"amqp://operator:secret@" + old.Machine.Name}, DryRun: dryRun})
						return err
					}))
				}
				start(true)
				n.hasUsers("guest[administrator]")
				start(false)
				n.hasUsers(want)
			})
		})
	}
}
