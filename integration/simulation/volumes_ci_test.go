//go:build ci

package simulation

import (
	"strings"
	"testing"
	"time"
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
		b.salvageAll() // nothing is left in its quarantine
		other.delivers()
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

func TestStagedVolumeMountedLate(t *testing.T) {
	for name, tc := range map[string]struct {
		dir   string
		first bool // the node starts before the others, so nobody can tell it
	}{"all data": {dataDir, false}, "the messages": {storeDir, false}, "the node starts first": {dataDir, true}} {
		t.Run(name, func(t *testing.T) {
			stageOn(t, 3, func(t *testing.T, c *Cluster) {
				a, b, n := c.roles()
				c.fill(n, "q", 0)
				n.store("one", "two")
				must(t, n.Stop())
				mount := n.unmount(tc.dir)
				n.Start()
				n.seesInSync(0)
				n.delivers()
				time.Sleep(2 * time.Second) // the others store its incarnation
				must(t, n.Stop())
				mount()
				if tc.first {
					a.Kill()
					b.Kill()
				}
				n.Start()
				if tc.first {
					time.Sleep(5 * time.Second)
					a.Start()
					time.Sleep(20 * time.Second)
					if conn, err := a.Dial(); err == nil {
						t.Errorf("a leader was elected with the old log's vote: %v", conn.Close())
					}
					b.Start()
				}
				n.seesInSync(0)
				n.delivers("one", "two")
				n.store("three")
				must(t, n.Stop())
				epoch := a.metadataNow().Queues()[0].LastLossEpoch
				n.Start()
				n.delivers("three")
				if a.metadataNow().Queues()[0].LastLossEpoch != epoch {
					t.Error("the copy is still taken for outdated")
				}
			})
		})
	}
}
