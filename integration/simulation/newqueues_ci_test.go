//go:build ci

package simulation

import (
	"strings"
	"testing"
	"time"
)

// A queue that its node has lost with its files is not taken for one that was never stored, however often the node starts.
func TestStagedLostQueueIsNotTakenForNew(t *testing.T) {
	for name, gone := range map[string]func(path string) bool{
		"all files":           func(string) bool { return true },
		"journal and digests": func(p string) bool { return holdsMessages(p) || strings.Contains(p, ".digest") },
	} {
		t.Run(name, func(t *testing.T) {
			stageOn(t, 3, func(t *testing.T, c *Cluster) {
				leader, n, _ := c.roles()
				c.fill(n, "q", 1)
				time.Sleep(time.Second)
				n.Kill()
				for _, p := range below(n.disk.mem, dataDir+"/queues") {
					if gone(p) {
						must(t, n.disk.mem.Remove(p))
					}
				}
				n.Start()
				c.logs("message store opened")
				n.Kill()
				n.Start()
				if q := leader.running(1)[0]; !q.LostMore {
					t.Error("the queue reports no loss")
				}
			})
		})
	}
}

// A node returns on a snapshot from before a queue was declared. Its copy looks as if it was never written, and must not replace the others.
func TestStagedOldSnapshotDoesNotEmptyANewerQueue(t *testing.T) {
	for set := range 3 {
		stageOn(t, 3, func(t *testing.T, c *Cluster) {
			leader, _, _ := c.roles()
			must(t, setPolicy(leader, mirrored))
			restore := c.Nodes[set].snapshotDisk()
			c.fill(c.Nodes[0], "q", 0)
			leader.seesInSync(2)
			leader.store("one", "two")
			for _, n := range c.Nodes {
				n.PowerOff()
			}
			restore()
			for _, n := range c.Nodes {
				n.PowerOn()
			}
			leader.seesInSync(2)
			leader.delivers("one", "two")
		})
	}
}

// The messages of a queue that ended with its node are set aside at the next start. That casts no doubt on a queue that was never stored.
func TestStagedSettingAsideSparesNewQueues(t *testing.T) {
	stageOn(t, 3, func(t *testing.T, c *Cluster) {
		leader, n, _ := c.roles()
		must(t, setPolicy(leader, mirrored))
		c.fill(n, "deleted", 1)
		mend := c.stallMessages()
		c.fill(n, "alone", 0)
		n.PowerOff()
		mend()
		_, err := leader.channel().QueueDelete("deleted", false, false, false)
		must(t, err)
		n.PowerOn()
		c.logs("messages of a deleted queue set aside")
		if q := leader.running(1)[0]; q.Lost > 0 || q.LostMore {
			t.Errorf("%s reports %d lost messages, perhaps more: %t", q.Name, q.Lost, q.LostMore)
		}
	}, keepNothing)
}

// The power fails before any copy of new queues is stored, and one node comes back empty. The copies of the others are whole.
func TestStagedNewQueuesOutliveALostDisk(t *testing.T) {
	for lost := range 3 {
		stageOn(t, 3, func(t *testing.T, c *Cluster) {
			leader, _, _ := c.roles()
			must(t, setPolicy(leader, mirrored))
			time.Sleep(time.Second) // an empty node takes its incarnation from the clock's seconds
			mend := c.stallMessages()
			must(t, leader.importQueues(3))
			for _, n := range c.Nodes {
				n.PowerOff()
			}
			mend()
			c.Nodes[lost].empty()
			for _, n := range c.Nodes {
				n.PowerOn()
			}
			for _, q := range leader.running(3) {
				if q.Lost > 0 || q.LostMore {
					t.Errorf("%s reports %d lost messages, perhaps more: %t", q.Name, q.Lost, q.LostMore)
				}
			}
		})
	}
}

// No comparison of the copies corrects the judgement of the old snapshot here, since the other copy is away.
func TestStagedOldSnapshotWaitsForTheOtherCopy(t *testing.T) {
	stageOn(t, 3, func(t *testing.T, c *Cluster) {
		leader, old, whole := c.roles()
		must(t, setPolicy(leader, placed(old, whole)))
		restore := old.snapshotDisk()
		c.fill(old, "q", 0)
		leader.seesInSync(1)
		leader.store("one", "two")
		for _, n := range c.Nodes {
			n.Kill()
		}
		restore()
		leader.Start()
		old.Start()
		leader.seesQueueWait()
		whole.Start()
		leader.seesInSync(1)
		leader.delivers("one", "two")
	})
}

// One node returns on a snapshot from before a queue was declared, the other with a damaged message. The empty copy must not pass for whole,
// whichever comes first.
func TestStagedOldSnapshotDoesNotReplaceADamagedCopy(t *testing.T) {
	for _, oldFirst := range []bool{true, false} {
		stageOn(t, 3, func(t *testing.T, c *Cluster) {
			leader, old, damaged := c.roles()
			must(t, setPolicy(leader, strings.ReplaceAll(placed(old, damaged), "when-synced", "always")))
			restore := old.snapshotDisk()
			c.fill(old, "q", 0)
			leader.seesInSync(1)
			leader.store("damaged")
			leader.store("whole")
			time.Sleep(5 * time.Second) // the digest is written, by which the copy knows what it has lost
			for _, n := range c.Nodes {
				n.Kill()
			}
			restore()
			damaged.spoil("damaged")
			first, second := old, damaged
			if !oldFirst {
				first, second = second, first
			}
			leader.Start()
			first.Start()
			time.Sleep(10 * time.Second)
			second.Start()
			c.Eventually(recovery, "the queue reports a loss", func() bool {
				q := leader.running(1)[0]
				return q.Lost > 0 || q.LostMore
			})
			if oldFirst {
				leader.delivers("whole")
			}
		})
	}
}

// The power fails after a declaration and an import were answered, and before any copy is stored. The queues run again and report no loss.
func TestStagedPowerFailsBeforeNewQueuesAreStored(t *testing.T) {
	for name, policy := range map[string]string{"when-synced": mirrored, "always": `{"ha-mode":"all","ha-sync-mode":"automatic"}`} {
		t.Run(name, func(t *testing.T) {
			stageOn(t, 3, func(t *testing.T, c *Cluster) {
				leader, other, _ := c.roles()
				must(t, setPolicy(leader, policy))
				mend := c.stallMessages()
				c.fill(other, "alone", 0)
				c.fill(other, "q", 0)
				must(t, leader.importQueues(5))
				for _, n := range c.Nodes {
					n.PowerOff()
				}
				mend()
				for _, n := range c.Nodes {
					n.PowerOn()
				}
				for _, q := range leader.running(7) {
					if q.Lost > 0 || q.LostMore {
						t.Errorf("%s reports %d lost messages, perhaps more: %t", q.Name, q.Lost, q.LostMore)
					}
				}
				leader.store("first")
				leader.seesInSync(2)
				leader.delivers("first")
			})
		})
	}
}
