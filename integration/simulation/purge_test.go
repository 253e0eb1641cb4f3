package simulation

import (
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

// The second purge finds the queue empty, and must not answer before the first one is stored either.
func TestStagedPurgeWaitsForItsDisk(t *testing.T) {
	stagePurge(t, 1, func(t *testing.T, c *Cluster, purge func()) {
		const stall = 3 * time.Second
		second, began := c.Nodes[0].channel(), time.Now()
		time.AfterFunc(stall, c.stallMessages())
		repeated := make(chan time.Duration)
		time.AfterFunc(time.Second, func() {
			_, _ = second.QueuePurge("q", false)
			repeated <- time.Since(began)
		})
		purge()
		if first, again := time.Since(began), <-repeated; first < stall || again < stall {
			t.Errorf("the purges are answered after %v and %v, and the disk after %v", first, again, stall)
		}
	})
}
