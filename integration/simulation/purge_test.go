package simulation

import (
	"fmt"
	"testing"
	"time"
)

func stagePurge(t *testing.T, nodes int, test func(t *testing.T, c *Cluster, purge func())) {
	stageOn(t, nodes, func(t *testing.T, c *Cluster) {
		n := c.Nodes[0]
		must(t, n.Connect().Close())
		must(t, setPolicy(n, mirrored))
		c.fill(n, "q", 3)
		n.seesInSync(nodes - 1)
		ch := n.channel()
		test(t, c, func() {
			if purged, err := ch.QueuePurge("q", false); err != nil || purged != 3 {
				t.Fatalf("%d messages are purged, error %v", purged, err)
			}
		})
	})
}

func TestStagedPurgeOutlastsAPowerFailure(t *testing.T) {
	for _, nodes := range []int{1, 3} {
		t.Run(fmt.Sprint(nodes, " nodes"), func(t *testing.T) {
			stagePurge(t, nodes, func(_ *testing.T, c *Cluster, purge func()) {
				purge()
				for _, n := range c.Nodes {
					n.PowerOff()
				}
				for _, n := range c.Nodes {
					n.PowerOn()
				}
				time.Sleep(time.Minute)
				c.Nodes[0].delivers()
			})
		})
	}
}

func TestStagedPurgeDoesNotHangWithItsDisk(t *testing.T) {
	stagePurge(t, 1, func(t *testing.T, c *Cluster, purge func()) {
		defer c.stallMessages()()
		began := time.Now()
		if purge(); time.Since(began) > 2*time.Second {
			t.Errorf("the purge took %v", time.Since(began))
		}
	})
}
