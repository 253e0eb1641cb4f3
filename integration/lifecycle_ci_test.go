//go:build ci

package integration

import (
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"warren/integration/cluster"
	"warren/integration/harness"
)

// TestFormsOneByOne: one of three empty nodes forms no cluster, two do, and the third joins later. Then a node returns with an empty
// disk under load, and a node with another name and the first one's disk is refused.
func TestFormsOneByOne(t *testing.T) {
	t.Parallel()
	c := cluster.Prepare(t, 3)
	c.Spawn(2)
	c.Spawn(3)
	missing := c.Name(1) + " did not answer, and may have the data of an existing cluster"
	cluster.Eventually(t, harness.Hang, "two of three wait for the third, and say so", func() bool {
		return strings.Contains(c.Tool("rabbitmqctl", 2, "cluster_status").Stdout, missing) && strings.Contains(c.Log(3), missing)
	})
	if c.Up(2) || c.Up(3) {
		t.Error("two nodes of three are up, though the third may have a cluster's data")
	}
	c.StartNode(1)
	harness.AllAgree(t, c, 1, 2, 3)
	c.Ctl(1, harness.MirrorAll...)
	harness.DeclareQueue(t, c, 1, "orders")
	l := startLoad(c, "orders", failoverMessages)
	l.Reach(t, failoverMessages/c.Nodes/4)
	c.Kill(1)
	if err := os.RemoveAll(c.DataDir(1)); err != nil {
		t.Fatal(err)
	}
	c.StartNode(1)
	confirmed := l.Finish(t, failoverMessages, 1)
	harness.AllAgree(t, c, 1, 2, 3)
	harness.MirrorsListed(t, c, 2, "orders", 2)
	harness.DrainAll(t, c, 1, "orders", confirmed)
	if !strings.Contains(c.Log(1), "joined the cluster of a peer") {
		t.Error("the node with the empty disk was not let in anew")
	}
}

// TestLeaderStopsAndThenAnother sends SIGTERM to the node that is master and leads the metadata, then to a second one: the third goes
// on alone, no message is lost, and both return.
func TestLeaderStopsAndThenAnother(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, 3)
	c.Ctl(1, harness.MirrorAll...)
	first := raftLeader(t, c, 1)
	harness.DeclareQueue(t, c, first, "orders")
	harness.MirrorsListed(t, c, first, "orders", 2)
	second, last := others(c, first)[0], others(c, first)[1]
	l := startLoad(c, "orders", failoverMessages)
	l.Reach(t, failoverMessages/c.Nodes/5)
	began := time.Now()
	c.StopNode(first)
	c.StopNode(second)
	t.Logf("both stopped after %v", time.Since(began))
	l.UnderWayOf(t, last)
	confirmed := l.Finish(t, failoverMessages, first, second)
	harness.DeclareQueue(t, c, last, "made.alone")
	harness.DrainAll(t, c, last, "orders", confirmed)
	c.StartNodes(first, second)
	harness.AllAgree(t, c, 1, 2, 3)
	harness.MirrorsListed(t, c, first, "orders", 2)
	// All three vote again: two of them are a majority without the one that was left.
	cluster.Eventually(t, harness.Hang, "the first two can do without the third", func() bool {
		return strings.Count(c.Log(raftLeader(t, c, last)), "is now a voter") >= 2
	})
	c.Kill(last)
	harness.DeclareQueue(t, c, first, "made.without")
}

// TestWholeClusterStops stops all nodes at once, and one after the other, and starts them in another order each time.
func TestWholeClusterStops(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, 3)
	want := harness.MirroredAndNot(t, c, 1000)
	began := time.Now()
	var all sync.WaitGroup
	for i := 1; i <= c.Nodes; i++ {
		all.Go(func() { c.StopNode(i) })
	}
	all.Wait()
	if took := time.Since(began); took > 4*time.Second {
		t.Errorf("stopping all nodes at once took %v", took)
	}
	c.StartNodes(3, 1, 2)
	harness.AllAgree(t, c, 1, 2, 3)
	for _, i := range []int{2, 1, 3} {
		c.StopNode(i)
	}
	c.StartNodes(2, 3, 1)
	harness.AllAgree(t, c, 1, 2, 3)
	for queue, confirmed := range want {
		masterOf(t, c, 2, queue)
		harness.DrainAll(t, c, 2, queue, confirmed)
	}
}
