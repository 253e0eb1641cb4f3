//go:build ci

package simulation

import (
	"strings"
	"testing"
	"time"

	"warren/ctl/admin"
)

func TestStagedEmptyNodeDoesNotPassForTheOldCluster(t *testing.T) {
	stageOn(t, 1, func(t *testing.T, c *Cluster) {
		n, old := c.Nodes[0], c.addFar(1).Nodes[0]
		old.c.fill(old, "q", 6000)
		c.adopt()
		n.disk.setSpeed(Speed{Sync: 100 * time.Millisecond})
		must(t, n.askToMove(admin.AdoptionChange{}))
		c.Eventually(recovery, "some messages have moved", func() bool { return n.account().Moved > 100 })
		n.Kill()
		old.wipe()
		old.PowerOn()
		n.Start()
		time.Sleep(time.Minute)
		if account := n.account(); account.Complete || !strings.Contains(account.Problem, "another cluster") {
			t.Fatalf("the account is %+v", account)
		}
		c.adopt()
		n.completeAccount()
	})
}

func TestStagedAdoptionDoesNotFinishWithoutANode(t *testing.T) {
	stageOn(t, 1, func(t *testing.T, c *Cluster) {
		n, away := c.Nodes[0], c.addFar(3).Nodes[2]
		must(t, away.Connect().Close())
		c.adopt()
		must(t, away.Stop())
		time.Sleep(10 * time.Second)
		c.moveStreams()
		says(t, n.account().Notes, "down or cut off")
		if err := order(n, admin.FinishAdoption, admin.AdoptionChange{VHost: "/"}); err == nil || !strings.Contains(err.Error(), away.Name()) {
			t.Fatalf("finish: %v", err)
		}
		away.Start()
		time.Sleep(10 * time.Second)
		must(t, order(n, admin.FinishAdoption, admin.AdoptionChange{VHost: "/"}))
	})
}
