//go:build ci

package simulation

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"warren/ctl/admin"
	"warren/dataplane/broker/config"
	"warren/metadata/state"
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

func TestStagedMoverOfAnEarlierReleaseGivesNoSuccess(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := New(t, Options{Nodes: 3, DiskSize: 64 << 20, Configure: func(c *config.Config) { c.DiskFree = config.Limit{Absolute: 1} }})
		for _, n := range c.Nodes {
			n.features = slices.DeleteFunc(state.SupportedFeatures(), func(f string) bool { return f == state.FeatureRelease3 })
			n.Start()
		}
		c.fill(c.addFar(1).Nodes[0], "q", 1)
		c.adopt()
		c.awaitHome()
		var asked *Node
		must(t, c.Nodes[0].Ask(func(ctx context.Context, a admin.Node) error {
			all, err := admin.ListAdoptions.All(ctx, a, admin.AdoptionQuery{})
			asked = c.Nodes[slices.IndexFunc(c.Nodes, func(n *Node) bool { return n.Name() != all[0].Node })]
			return err
		}))
		const cause = "runs an earlier release"
		says(t, []string{fmt.Sprint(asked.askToMove(admin.AdoptionChange{}))}, cause)
		must(t, asked.askToMove(admin.AdoptionChange{Force: true}))
		says(t, asked.completeAccount().Faults, cause)
		says(t, []string{fmt.Sprint(asked.Ask(func(ctx context.Context, a admin.Node) error {
			return admin.FinishAdoption.Do(ctx, a, admin.AdoptionChange{VHost: "/"})
		}))}, cause)
	})
}
