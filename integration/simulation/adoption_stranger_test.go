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
