//go:build ci

package simulation

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sys/unix"
)

// A node whose disk does not answer, or fails, keeps nobody waiting: its masters are elsewhere soon, new queues do without it, and it comes back
// when its disk does.
func TestBadDisk(t *testing.T) {
	for i, kind := range []string{"hangs", "fails", "hangs", "fails"} {
		apart := i < 2 // the metadata lie on another disk
		t.Run(fmt.Sprintf("%s,apart=%t", kind, apart), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { badDisk(t, kind, i%3, apart) })
		})
	}
}

// A node stops although its disk hangs, also if it notices that only when it closes its files.
func TestStagedStopOnAHungDisk(t *testing.T) {
	stageOn(t, 3, func(t *testing.T, c *Cluster) {
		leader, n, third := c.roles()
		c.fill(n, "q", 1)
		_, err := n.channel().QueueDelete("q", false, false, false) // there is a journal to close, but no copy
		must(t, err)
		third.Kill()
		leader.Kill() // nobody is left to be told, or waited for
		time.Sleep(10 * time.Second)
		defer n.disk.hang()()
		if n.Stop() == nil {
			t.Error("the node says that it has closed its files")
		}
	}, keepNothing)
}

// A node stops although its disk has begun to hang before it was up.
func TestStagedStopOfAStartThatHangs(t *testing.T) {
	stageOn(t, 3, func(t *testing.T, c *Cluster) {
		_, n, _ := c.roles()
		must(t, n.Stop())
		n.disk.raftLive = true
		join := c.cut(n.touches)
		n.Start()
		time.Sleep(500 * time.Millisecond) // it has opened its files, and waits for the others
		defer n.disk.hang()()
		join()
		time.Sleep(10 * time.Second)
		if n.Stop() == nil {
			t.Error("the node says that it has closed its files")
		}
		time.Sleep(time.Minute) // the goroutines of a simulated process have to end by themselves
	})
}

// Another program fills the disk while the node writes a message that is larger than its reserve. Removals are still stored.
func TestStagedDiskFillsDuringALargeWrite(t *testing.T) {
	for name, size := range map[string]int{"in a batch": 6 << 20, "in a lane": 17 << 20} {
		t.Run(name, func(t *testing.T) {
			stageOn(t, 1, func(t *testing.T, c *Cluster) {
				n := c.Nodes[0]
				c.fill(n, "q", 1)
				consumer := n.channel()
				d, _, err := consumer.Get("q", false)
				must(t, err)
				ch := n.channel()
				n.disk.setSpeed(Speed{Sync: 400 * time.Millisecond})
				send(t, ch, 1) // the large one waits for this commit
				time.Sleep(10 * time.Millisecond)
				confirmed := send(t, ch, size)
				time.Sleep(300 * time.Millisecond)
				free := n.disk.occupy(0)
				n.disk.setSpeed(c.o.Disk)
				must(t, d.Ack(false))
				if !confirmed() {
					t.Error("the accepted message is not confirmed")
				}
				time.Sleep(time.Second)
				n.PowerOff()
				free()
				n.PowerOn()
				if d, _, err := n.channel().Get("q", true); err != nil || len(d.Body) != 1 || d.Body[0] != 0 {
					t.Errorf("the first message is %.10q, error %v: the removal was not stored", d.Body, err)
				}
			})
		})
	}
}

// The node is to stand for election while its Raft waits for the disk.
func TestStagedStopOnAFailedDiskAfterTheLeaderHasDied(t *testing.T) {
	stageOn(t, 3, func(t *testing.T, c *Cluster) {
		leader, n, _ := c.roles()
		must(t, setPolicy(leader, mirrored))
		c.fill(n, "q", 1)
		defer n.disk.fail(unix.EIO)()
		send(t, n.channel(), 1)
		c.logs("the metadata cannot be written")
		leader.Kill()
		c.logs("starting an election. node=" + n.Name())
		time.Sleep(time.Minute)
		began := time.Now()
		_ = n.Stop()
		if time.Since(began) > 30*time.Second {
			t.Errorf("the stop took %v", time.Since(began))
		}
	})
}
