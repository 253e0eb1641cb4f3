package simulation

import (
	"strings"

	"warren/dataplane/base/info"
)

// loseOneOfThree leaves the queue q running on two nodes whose disks have lost its second message. The third is stopped.
func loseOneOfThree(c *Cluster) (master, mirror, whole *Node) {
	master, mirror, whole = c.roles()
	must(c.t, setPolicy(master, strings.ReplaceAll(mirrored, "when-synced", "always")))
	c.fill(master, "q", 0)
	master.seesInSync(2)
	master.store("the first", "the second", "the third")
	must(c.t, whole.Stop())
	for _, n := range []*Node{mirror, master} {
		must(c.t, n.Stop())
		n.spoil("the second")
	}
	master.Start()
	mirror.Start()
	master.sees("q", "goes on without the message", func(q info.Queue) bool { return q.State != "down" && len(q.InSync) == 1 })
	if (&damaged{}).queue(master, "q").Node != master.Name() {
		master, mirror = mirror, master
	}
	return master, mirror, whole
}
