//go:build ci

package simulation

import (
	"fmt"
	"testing"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"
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

func TestStagedCopyThatWasAwayUndoesNoRemoval(t *testing.T) {
	purge := func(n *Node) {
		_, err := n.channel().QueuePurge("q", false)
		must(n.c.t, err)
	}
	for name, tc := range map[string]struct {
		args    rabbit.Table
		minimum int
		remove  func(*Node)
	}{
		"purge":           {nil, 2, purge},
		"without minimum": {nil, 1, purge},
		"quorum":          {rabbit.Table{"x-queue-type": "quorum", "x-quorum-initial-group-size": 2}, 2, purge},
		"delete":          {nil, 2, func(n *Node) { n.ends(n.begins("delete", `{"select":{}}`), "3 deleted") }},
		"move":            {nil, 2, func(n *Node) { n.ends(n.begins("move", `{"select":{},"to":"parked"}`), "3 moved") }},
	} {
		t.Run(name, func(t *testing.T) {
			stageOn(t, 3, func(t *testing.T, c *Cluster) {
				master, mirror, other := c.Nodes[0], c.Nodes[1], c.Nodes[2]
				ch := master.channel()
				must(t, mirror.Connect().Close())
				declareQueue(t, other.channel(), "parked", nil)
				master.putPolicy("two", "^q$", 0, withMinimum(placed(master, mirror), tc.minimum))
				declareQueue(t, ch, "q", tc.args)
				master.seesInSync(1)
				publish(t, ch, "q", 0, 3)
				must(t, mirror.Stop())
				tc.remove(master)
				master.Kill()
				mirror.Start()
				time.Sleep(90 * time.Second)
				master.Start()
				time.Sleep(20 * time.Second)
				other.holdsNumbers("q")
			})
		})
	}
}
