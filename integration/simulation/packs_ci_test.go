//go:build ci

package simulation

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

// storeBacklog stores enough messages in the queue q to fill several journal files, and waits until some are in packs.
func (n *Node) storeBacklog() (bodies []string) {
	n.c.fill(n, "q", 0)
	for i := range 40 {
		bodies = append(bodies, fmt.Sprint(i, strings.Repeat(" ", 100_000)))
	}
	n.store(bodies...)
	n.c.Eventually(time.Minute, "messages are in packs", func() bool { return n.packs() > 0 })
	return bodies
}

// The first message is consumed. Its pack stays, and the journal file with its removal goes.
func TestStagedOldMessagesOutliveAPowerFailure(t *testing.T) {
	stageOn(t, 1, func(t *testing.T, c *Cluster) {
		n := c.Nodes[0]
		bodies := n.storeBacklog()
		_, _, err := n.channel().Get("q", true)
		must(t, err)
		bodies = append(bodies[1:], n.storeBacklog()...)
		time.Sleep(time.Second)
		n.PowerOff()
		n.PowerOn()
		n.delivers(bodies...)
	})
}

// A queue is deleted while a mirror is away. That node copies its backlog out of the packs after its start.
func TestStagedBacklogOfADeletedQueueLeavesThePacks(t *testing.T) {
	stageOn(t, 3, func(t *testing.T, c *Cluster) {
		leader, master, away := c.roles()
		must(t, setPolicy(leader, placed(master, away)))
		master.storeBacklog()
		leader.seesInSync(1)
		must(t, away.Stop())
		_, err := master.channel().QueueDelete("q", false, false, false)
		must(t, err)
		away.Start()
		c.logs("messages of a deleted queue set aside")
		c.Eventually(time.Minute, "the packs are gone", func() bool { return away.packs() == 0 })
	}, keepNothing)
}

// packs counts the node's files with messages that have outlived the journal.
func (n *Node) packs() int {
	return len(slices.DeleteFunc(below(n.disk.mem, storeDir), func(p string) bool { return filepath.Ext(p) != ".pack" }))
}
