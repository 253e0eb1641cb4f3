package simulation

import (
	"errors"
	"slices"
	"strings"
	"time"
)

// A start reads no pack, so only the daily scrub finds damage in one that nobody reads.

// scrubbing is how long a scrub that is due may take after a start. It begins after a minute.
const scrubbing = 80 * time.Second

// killBeforeScrub ends the node, and makes its scrub due: no history lasts for a day.
func (n *Node) killBeforeScrub() {
	n.Kill()
	const progress = storeDir + "/SCRUB"
	if !slices.Contains(below(n.disk.mem, storeDir), progress) {
		return
	}
	if err := errors.Join(n.disk.mem.Remove(progress), n.disk.mem.SyncDir(storeDir)); err != nil {
		n.c.t.Errorf("make the scrub of %s due: %v", n.Name(), err)
	}
}

// awaitScrubs lets the nodes find what their packs have lost, and fetch it from the other copies.
func (c *Cluster) awaitScrubs(t *Topology) {
	isPack := func(path string) bool { return strings.HasSuffix(path, ".pack") }
	hasPacks := func(n *Node) bool { return slices.ContainsFunc(below(n.disk.mem, storeDir), isPack) }
	if slices.ContainsFunc(c.Nodes, hasPacks) {
		time.Sleep(scrubbing)
		c.settled(t)
	}
}
