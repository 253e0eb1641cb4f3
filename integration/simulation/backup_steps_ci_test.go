//go:build ci

package simulation

import (
	"context"
	"testing"

	"warren/ctl/admin"
	"warren/ctl/backup"
	snap "warren/dataplane/mirror/snapshot"
)

func TestQueueThatSpoilsTwentyCutsIsMissing(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := serving(t, 1, 1)
		n := c.Nodes[0]
		c.fill(n, "q", 1)
		for spoil, missing := range map[int]bool{19: false, 20: true} {
			cuts := 0
			b := tool{n, t.TempDir(), func(_ string, args any) {
				mark, ok := args.(snap.MarkRequest)
				if !ok {
					return
				}
				cuts++
				if cuts > spoil {
					return
				}
				if err := n.Ask(func(ctx context.Context, n admin.Node) error { // the node forgets that it watches the queue
					_, err := admin.BackupEnd.Ask(ctx, n, mark.Address)
					return err
				}); err != nil {
					t.Error(err)
				}
			}}
			created, err := b.tryCreate(t.Context(), backup.CreateOptions{})
			must(t, err)
			named := len(created.Missing) == 1 && created.Missing[0].Name.Name == "q" && created.Missing[0].Reason != ""
			if cuts != 20 || named != missing || created.Complete() == missing {
				t.Errorf("with %d spoiled cuts the backup made %d, and lacks %v", spoil, cuts, created.Missing)
			}
		}
	})
}
