package simulation

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"warren/ctl/admin"
)

func (n *Node) purgeCopied() {
	n.c.Eventually(recovery, "an operator purges some of the copied messages", func() bool {
		err := n.Ask(func(ctx context.Context, a admin.Node) error {
			_, err := admin.PurgeQueue.Ask(ctx, a, admin.Named{VHost: "/", Name: "q"})
			return err
		})
		return !strings.Contains(fmt.Sprint(err), "purged 0 ")
	})
}

func TestStagedWayBackReportsWhatTheSwitchHasLost(t *testing.T) {
	for name, force := range map[string]bool{"completed first": false, "dropped": true} {
		t.Run(name, func(t *testing.T) {
			stageOn(t, 1, func(t *testing.T, c *Cluster) {
				n, old := c.Nodes[0], c.addFar(1).Nodes[0]
				old.c.fill(old, "q", 5000)
				c.adopt()
				n.disk.setSpeed(Speed{Sync: 300 * time.Millisecond})
				must(t, n.askToMove(admin.AdoptionChange{}))
				c.Eventually(recovery, "some messages have moved", func() bool { return n.account().Moved > 0 })
				n.purgeCopied()
				must(t, n.askToMove(admin.AdoptionChange{Back: true, Force: force}))
				says(t, []string{fmt.Sprint(n.completeAccount().Queues)}, "that it had confirmed")

				must(t, n.askToMove(admin.AdoptionChange{}))
				c.Eventually(recovery, "the next move has begun", func() bool { return !n.account().Complete })
				if queues := n.completeAccount().Queues; len(queues) != 1 || queues[0].Problem != "" {
					t.Errorf("the next move repeats a loss that was reported: %v", queues)
				}
			})
		})
	}
}
