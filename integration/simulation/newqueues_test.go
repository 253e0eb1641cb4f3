package simulation

import (
	"context"
	"errors"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"warren/ctl/admin"
	"warren/dataplane/info"
	"warren/dataplane/vfs"
)

// stallMessages keeps the nodes from storing anything of their queues. Their metadata still work.
func (c *Cluster) stallMessages() (mend func()) {
	var mends []func()
	for _, n := range c.Nodes {
		n.disk.mu.Lock()
		n.disk.raftLive = true
		n.disk.mu.Unlock()
		mends = append(mends, n.disk.hang())
	}
	return func() {
		for _, mend := range mends {
			mend()
		}
	}
}

// running waits until so many queues run and their masters answer, and returns them with their figures.
func (n *Node) running(count int) (queues []info.Queue) {
	n.c.t.Helper()
	n.c.await(recovery, "all queues run", func() error {
		return n.Ask(func(ctx context.Context, a admin.Node) (err error) {
			queues, err = admin.ListQueues.All(ctx, a, admin.QueueQuery{VHost: "/", Figures: true})
			for _, q := range queues {
				if q.State != "running" && q.State != "idle" || !q.Known {
					return lacking(&q)
				}
			}
			if err == nil && len(queues) != count {
				n.c.t.Fatalf("there are %d queues, want %d", len(queues), count)
			}
			return err
		})
	})
	return queues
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
	})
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

// snapshotDisk copies the node's messages, and returns what puts that copy in their place.
func (n *Node) snapshotDisk() (restore func()) {
	files := map[string][]byte{}
	for _, p := range below(n.disk.mem, dataDir+"/queues") {
		files[p], _ = vfs.ReadFile(n.disk.mem, p)
	}
	return func() {
		must(n.c.t, n.disk.mem.RemoveAll(dataDir+"/queues"))
		for p, content := range files {
			must(n.c.t, errors.Join(n.disk.mem.MkdirAll(filepath.Dir(p)), vfs.ReplaceFile(n.disk.mem, p, content)))
		}
	}
}
