//go:build ci

package simulation

import (
	"strings"
	"testing"
	"time"

	"warren/dataplane/base/info"
	"warren/metadata/state"
)

// The only synchronised copy returns with damage. It continues whatever the policy says, though a mirror that fell behind is older, and
// gets from that mirror what it can.
func TestStagedLastCopyIsDamaged(t *testing.T) {
	for _, promote := range []string{"when-synced", "always"} {
		t.Run(promote, func(t *testing.T) {
			stageOn(t, 3, func(t *testing.T, c *Cluster) {
				leader, first, last := c.roles()
				must(t, setPolicy(leader, strings.ReplaceAll(placed(first), "when-synced", promote)))
				c.fill(first, "q", 0)
				first.store("early, whole", "early, damaged")
				must(t, setPolicy(leader, strings.ReplaceAll(placed(first, last), "when-synced", promote)))
				first.seesInSync(1)
				must(t, first.Stop())
				last.store("late, damaged", "late, whole")
				last.Kill()
				last.spoil("early, damaged")
				last.spoil("late, damaged")
				first.Start()
				first.sees("q", "is down", func(q info.Queue) bool { return q.State == "down" })
				last.Start()
				leader.seesInSync(1)
				leader.delivers("early, whole", "early, damaged", "late, whole")
				if q := (&damaged{}).queue(leader, "q"); q.Lost != 1 || q.LostMore {
					t.Errorf("%d messages count as lost, perhaps more: %t; want 1", q.Lost, q.LostMore)
				}
			})
		})
	}
}

// A power failure has taken the digests. When the only copy rots after the next start, it still knows what it has lost, and continues.
func TestStagedLastCopyRotsAfterAPowerFailure(t *testing.T) {
	stageOn(t, 1, func(t *testing.T, c *Cluster) {
		n := c.Nodes[0]
		must(t, setPolicy(n, placed(n)))
		c.fill(n, "q", 0)
		n.store("whole", "damaged", "last")
		n.PowerOff()
		for _, digest := range below(n.disk.mem, dataDir+"/queues/digests") {
			must(t, n.disk.mem.Remove(digest))
		}
		n.PowerOn()
		n.seesInSync(0)
		n.Kill()
		n.spoil("damaged")
		n.Start()
		n.delivers("whole", "last")
		if q := (&damaged{}).queue(n, "q"); q.Lost != 1 || q.LostMore {
			t.Errorf("%d messages count as lost, perhaps more: %t; want 1", q.Lost, q.LostMore)
		}
	})
}

// The only synchronised copy is gone for good. Under when-synced the queue waits for an operator, and says so. The mirror that is promoted
// cannot know what it has missed.
func TestStagedLastCopyIsLost(t *testing.T) {
	stageOn(t, 3, func(t *testing.T, c *Cluster) {
		leader, first, last := c.roles()
		must(t, setPolicy(leader, placed(first, last)))
		c.fill(first, "q", 0)
		first.seesInSync(1)
		first.store("early")
		must(t, first.Stop())
		last.store("late")
		last.Kill()
		must(t, last.disk.mem.RemoveAll(dataDir+"/queues"))
		first.Start()
		last.Start()
		says := func(text string) {
			c.Eventually(10*time.Second, "why says: "+text, func() bool { return strings.Contains(leader.why(), text) })
		}
		says("waits for an operator to promote a copy")
		must(t, first.Connect().Close())
		must(t, leader.promote())
		leader.seesInSync(1)
		leader.delivers("early")
		says("their number is unknown")
	})
}

// A queue without mirrors that never had a message has lost none in a power failure.
func TestStagedEmptyQueueIsStored(t *testing.T) {
	stageOn(t, 1, func(t *testing.T, c *Cluster) {
		n := c.Nodes[0]
		c.fill(n, "q", 0)
		n.PowerOff()
		n.PowerOn()
		n.seesInSync(0)
		n.delivers()
		if said := n.why(); strings.Contains(said, "lost") {
			t.Error(said)
		}
	})
}

// A mirror is stopped while it is cut off, and its master goes on delivering. When it continues the queue from its disk, it marks what it
// has, though the record names it as the last master.
func TestStagedMirrorContinuesFromItsDisk(t *testing.T) {
	stageOn(t, 3, func(t *testing.T, c *Cluster) {
		mirror, master, _ := c.roles()
		must(t, setPolicy(mirror, placed(master, mirror)))
		c.fill(master, "q", 1)
		master.seesInSync(1)
		mend := c.paths(master.touches, refusing)
		master.takes("0", false)
		c.logs("copy is promoted")
		_ = mirror.Stop() // it still waits for the leases of the master, and has not acted
		master.Kill()
		mend()
		mirror.Start()
		mirror.sees("q", "has its master there", func(q info.Queue) bool {
			return strings.Contains(c.log.text(), "queue is running again") && q.State != "down"
		})
		mirror.takes("0", true)
	})
}

// The master fails before the others have noticed that its only mirror is gone with its disk. That mirror is promoted, and may have confirmed
// messages for all they know. So the queue waits for an operator, and the old master's copy is kept for that.
func TestStagedPromotedMirrorHasLostItsDisk(t *testing.T) {
	stageOn(t, 5, func(t *testing.T, c *Cluster) {
		leader, master, mirror := c.roles()
		must(t, setPolicy(leader, placed(master, mirror)))
		c.fill(master, "q", 0)
		leader.store("one")
		time.Sleep(time.Second)
		mirror.wipe()
		master.Kill()
		c.logs(`msg="queue is down"`)
		master.ensure()
		mirror.ensure()
		c.Eventually(recovery, "the queue waits for an operator", func() bool { return strings.Contains(leader.why(), "waits for an operator") })
		must(t, master.Connect().Close())
		must(t, leader.promote())
		leader.seesInSync(1)
		leader.delivers("one")
	})
}

// Only the processes have died, so a bad end of the journal is damage, although no digest says that it was written.
func TestStagedLastWriteIsDamaged(t *testing.T) {
	stageOn(t, 3, func(t *testing.T, c *Cluster) {
		leader, master, mirror := c.roles()
		must(t, setPolicy(leader, placed(master, mirror)))
		c.fill(master, "q", 0)
		master.seesInSync(1)
		master.store("early")
		setBack := master.snapshotOf("digests")
		master.store("in the last write")
		for _, n := range c.Nodes {
			n.Kill()
		}
		setBack()
		master.spoil("in the last write")
		leader.Start()
		master.Start()
		leader.seesQueueWait()
		mirror.Start()
		leader.seesInSync(1)
		leader.delivers("early", "in the last write")
	})
}

// The disk has forgotten the last write, so the journal looks as if the process had died before it.
func TestStagedLastWriteIsForgotten(t *testing.T) {
	stageOn(t, 3, func(t *testing.T, c *Cluster) {
		leader, master, mirror := c.roles()
		must(t, setPolicy(leader, placed(master, mirror)))
		c.fill(master, "q", 0)
		master.seesInSync(1)
		master.store("early")
		time.Sleep(time.Second)
		setBack := master.snapshotOf("journal")
		master.store("in the last write")
		c.crashAll(setBack)
		leader.seesInSync(1)
		leader.delivers("early", "in the last write")
	})
}

// seesQueueWait checks that the queue q is still down when a whole copy would have stopped waiting for the others.
func (n *Node) seesQueueWait() {
	n.c.t.Helper()
	time.Sleep(4 * n.conf.Timing.RecoveryWait)
	if q, _ := n.metadataNow().Queue("/", "q"); q.Status != state.QueueDown {
		n.c.t.Errorf("the queue has continued on %s without its only whole copy", q.Master)
	}
}
