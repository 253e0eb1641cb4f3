//go:build ci

package integration

import (
	"fmt"
	"testing"

	"warren/integration/cluster"
	"warren/integration/harness"
)

func TestMasterStopsInGoodOrder(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, 3)
	c.Ctl(1, harness.MirrorAll...)
	master := others(c, raftLeader(t, c, 1))[0]
	harness.DeclareQueue(t, c, master, "orders")
	l := startLoad(c, "orders", failoverMessages)
	l.Reach(t, failoverMessages/c.Nodes/3)
	c.StopNode(master)
	l.UnderWay(t, master)
	confirmed := l.Finish(t, failoverMessages, master)
	survivor := others(c, master)[0]
	harness.NoRepeats(t, harness.Drain(t, c.URI(survivor), "orders", confirmed, harness.Hang))
	c.StartNode(master)
	for i := 1; i <= c.Nodes; i++ {
		harness.MirrorsListed(t, c, i, "orders", 2)
	}
}

// TestPowerFailure kills all nodes at once, with a queue that is mirrored and one that is not.
func TestPowerFailure(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, 3)
	want := harness.MirroredAndNot(t, c, 2000)
	for i := 1; i <= c.Nodes; i++ {
		c.Kill(i)
	}
	c.StartNodes(2, 3, 1)
	for queue, confirmed := range want {
		masterOf(t, c, 2, queue)
		cluster.Eventually(t, harness.Hang, "all messages of "+queue+" are counted", func() bool {
			cols := harness.QueueColumns(c, 2, queue, "messages", "state")
			return cols != nil && cols[0] == fmt.Sprint(len(confirmed["p1"])) && cols[1] == "running"
		})
		harness.NoRepeats(t, harness.Drain(t, c.URI(3), queue, confirmed, harness.Hang))
	}
}
