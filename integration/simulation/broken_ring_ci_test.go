//go:build ci

package simulation

import (
	"slices"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// The middle of a ring forwards nothing any more, and the master delivers and crashes before the ring is closed.
func TestStagedDeliveryIntoABrokenRingIsMarked(t *testing.T) {
	for name, fault := range map[string]func(*Node){"crash": (*Node).Kill, "disk": func(n *Node) { n.disk.fail(unix.EIO) }} {
		t.Run(name, func(t *testing.T) {
			stageOn(t, 5, func(t *testing.T, c *Cluster) {
				middle, master, last := c.roles()
				must(t, setPolicy(last, placed(master)))
				c.fill(master, "q", 2)
				must(t, setPolicy(last, placed(master, middle)))
				last.seesInSync(1)
				must(t, setPolicy(last, placed(master, middle, last)))
				last.seesInSync(2)
				ch := master.channel()
				time.Sleep(10 * time.Second)

				bystander := c.Nodes[slices.IndexFunc(c.Nodes, func(n *Node) bool { return n != middle && n != master && n != last })]
				mendOne, mendOther := last.disk.hang(), bystander.disk.hang() // no majority takes a change
				fault(middle)
				for range 2 {
					_, _, err := ch.Get("q", false)
					must(t, err)
					time.Sleep(200 * time.Millisecond)
				}
				master.Kill()
				if name == "disk" {
					middle.Kill()
				}
				mendOne()
				mendOther()
				c.logs(`copy is master" node=` + last.Name())
				ch = last.channel()
				for range 2 {
					if d, _, err := ch.Get("q", false); !d.Redelivered {
						t.Errorf("message %q comes without the mark; error %v", d.Body, err)
					}
				}
			})
		})
	}
}
