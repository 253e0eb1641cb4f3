//go:build ci

package simulation

import (
	"fmt"
	"testing"
	"time"
)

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
