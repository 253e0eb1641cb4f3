//go:build ci

package simulation

import (
	"fmt"
	"testing"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"
)

// fillLink publishes to the queue q, one message at a time, until one is not confirmed or the connection ends.
func fillLink(ch *rabbit.Channel) {
	for range 20 {
		d, err := ch.PublishWithDeferredConfirm("", "q", false, false, rabbit.Publishing{Body: make([]byte, 16<<10)})
		if err != nil || !d.Wait() {
			return
		}
	}
}

// A node whose links are narrow holds up its own work. The two others stay up, wherever the master is.
func TestStagedNarrowLinksCostNoHealthyNode(t *testing.T) {
	for role := range 8 {
		masters, publishes, leads := role&1 != 0, role&2 != 0, role&4 != 0
		t.Run(fmt.Sprintf("is master %t, has the publisher %t, leads %t", masters, publishes, leads), func(t *testing.T) {
			stageOn(t, 3, func(t *testing.T, c *Cluster) {
				a, narrow, b := c.roles()
				if leads {
					a, narrow = narrow, a
				}
				either := func(it bool) *Node { return map[bool]*Node{true: narrow, false: a}[it] }
				must(t, setPolicy(a, mirrored))
				c.fill(either(masters), "q", 1)
				a.seesInSync(2)
				others := []*rabbit.Connection{a.Connect(), b.Connect()}
				c.paths(narrow.touches, func(p *Path, _ bool) { p.Bandwidth = 250e3 })
				for range 100 {
					go fillLink(either(publishes).channel())
				}
				time.Sleep(time.Minute)
				for i, conn := range others {
					if conn.IsClosed() {
						t.Errorf("the client of healthy node %d was sent away", i)
					}
				}
			})
		})
	}
}

// An empty node that starts in the second in which its predecessor did is not taken for that one.
func TestStagedEmptyNodeInTheSameSecond(t *testing.T) {
	for _, all := range []bool{false, true} {
		stageOn(t, 3, func(t *testing.T, c *Cluster) {
			a, lost, b := c.roles()
			must(t, setPolicy(a, mirrored))
			c.fill(lost, "q", 1)
			a.seesInSync(2)
			lost.Kill()
			lost.ensure()
			began := time.Now()
			must(t, lost.Connect().Close())
			a.seesInSync(2)
			lost.wipe()
			if all {
				a.Kill()
				b.Kill()
			}
			lost.ahead.Store(int64(-time.Since(began)))
			for _, n := range c.Nodes {
				n.ensure()
			}
			time.Sleep(time.Minute)
			a.seesInSync(2)
			if d, _, err := lost.channel().Get("q", false); err != nil || string(d.Body) != "0" {
				t.Errorf("the queue delivers %q, error %v", d.Body, err)
			}
		})
	}
}
