//go:build ci

package integration

import (
	"fmt"
	"testing"

	"warren/integration/cluster"
)

func TestMasterStopsInGoodOrder(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, 3)
	c.Ctl(1, mirrorAll...)
	master := others(c, raftLeader(t, c, 1))[0]
	declareQueue(t, c, master, "orders")
	l := startLoad(c, "orders", failoverMessages)
	l.reach(t, failoverMessages/c.Nodes/3)
	c.StopNode(master)
	l.underWay(t, master)
	confirmed := l.finish(t, failoverMessages, master)
	survivor := others(c, master)[0]
	noRepeats(t, drain(t, c.URI(survivor), "orders", confirmed, hang))
	c.StartNode(master)
	for i := 1; i <= c.Nodes; i++ {
		mirrorsListed(t, c, i, "orders", 2)
	}
}

// TestPowerFailure kills all nodes at once, with a queue that is mirrored and one that is not.
func TestPowerFailure(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, 3)
	want := mirroredAndNot(t, c, 2000)
	for i := 1; i <= c.Nodes; i++ {
		c.Kill(i)
	}
	c.StartNodes(2, 3, 1)
	for queue, confirmed := range want {
		masterOf(t, c, 2, queue)
		cluster.Eventually(t, hang, "all messages of "+queue+" are counted", func() bool {
			cols := queueColumns(c, 2, queue, "messages", "state")
			return cols != nil && cols[0] == fmt.Sprint(len(confirmed["p1"])) && cols[1] == "running"
		})
		noRepeats(t, drain(t, c.URI(3), queue, confirmed, hang))
	}
}
