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

func TestStagedPurgeSucceedsInHardship(t *testing.T) {
	for name, hardship := range map[string]func(c *Cluster){
		"full disks": func(c *Cluster) {
			for _, n := range c.Nodes {
				n.disk.occupy(1)
			}
		},
		"a round trip of one second": func(c *Cluster) {
			c.paths(c.Nodes[2].touches, func(p *Path, _ bool) { p.Latency = time.Second / 2 })
		},
		"too few copies": func(c *Cluster) {
			must(c.t, setPolicy(c.Nodes[0], withMinimum(mirrored, 3)))
			c.Nodes[2].Kill()
		},
	} {
		t.Run(name, func(t *testing.T) {
			stagePurge(t, 3, func(_ *testing.T, c *Cluster, purge func()) {
				hardship(c)
				time.Sleep(10 * time.Second)
				purge()
				c.Nodes[0].delivers()
			})
		})
	}
}
