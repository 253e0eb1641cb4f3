//go:build ci

package simulation

import (
	"strings"
	"testing"
	"time"

	"warren/ctl/admin"
)

// Both nodes of a queue start without their volumes, which are then mounted one after the other.
func TestStagedVolumesGiveTheirMessagesBackOnce(t *testing.T) {
	stageOn(t, 5, func(t *testing.T, c *Cluster) {
		other, a, b := c.roles()
		must(t, setPolicy(a, strings.ReplaceAll(placed(a, b), "when-synced", "always")))
		c.fill(a, "q", 0)
		a.store("one", "two")
		c.powerOffAll()
		mounts := []func(){a.unmount(dataDir), b.unmount(dataDir)}
		for _, n := range c.Nodes {
			n.PowerOn()
		}
		must(t, other.Connect().Close())
		other.seesInSync(1)
		other.store("meanwhile")
		for i, n := range []*Node{a, b} {
			must(t, n.Stop())
			mounts[i]()
			n.Start()
			other.seesInSync(1)
			time.Sleep(5 * time.Second)
		}
		other.delivers("meanwhile", "one", "two")

		must(t, order(b, admin.StopApp, admin.None{}))
		c.await(time.Minute, "the node is reset", func() error { return order(b, admin.Reset, admin.ResetQuery{}) })
		must(t, order(b, admin.StartApp, admin.None{}))
		b.salvageAll() // its quarantine has outlived the reset
		other.delivers("one", "two")
	})
}

// The last master returns on an old store, before its mirror, which had left in time to be no candidate.
func TestStagedOutdatedStoreOverrulesNoCopy(t *testing.T) {
	stageOn(t, 5, func(t *testing.T, c *Cluster) {
		other, master, mirror := c.roles()
		must(t, setPolicy(master, strings.ReplaceAll(placed(master, mirror), "when-synced", "always")))
		c.fill(master, "q", 0)
		master.store("consumed")
		must(t, master.Stop())
		setBack := master.remember(dataDir)
		master.Start()
		other.seesInSync(1)
		other.delivers("consumed")
		other.store("newer")
		must(t, mirror.Stop())
		must(t, master.Stop())
		setBack()
		master.Start()
		time.Sleep(time.Minute)
		mirror.Start()
		other.seesInSync(1)
		time.Sleep(5 * time.Second)
		other.delivers("newer")
	})
}
