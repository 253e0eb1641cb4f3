//go:build ci

package integration

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"warren/integration/cluster"
	"warren/integration/harness"
)

// TestTwoOfThreeAreLost: two nodes are lost for good with their disks. The third becomes a cluster again, with everything that was
// confirmed, and two new nodes join it. This is refused while a majority could still exist. The two old nodes are ignored if they
// return on their old disks.
func TestTwoOfThreeAreLost(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, 3)
	c.Ctl(1, harness.MirrorAll...)
	harness.DeclareQueue(t, c, 1, "orders")
	harness.MirrorsListed(t, c, 3, "orders", 2)
	c.Ctl(1, "set_policy", "--priority", "9", "alone", "^alone$", `{"max-length":9}`)
	harness.DeclareQueue(t, c, 1, "alone")
	p := harness.NewPublisher("p1")
	p.Run(c.URI(2), "orders", 2000)
	if p.Err != nil {
		t.Fatal(p.Err)
	}
	c.Kill(3)
	harness.RefusedWith(t, c.Recover(3, c.Name(1), c.Name(2)), 69, "answers at")
	c.Kill(1)
	c.Kill(2)
	harness.RefusedWith(t, c.Recover(3, c.Name(1)), 69, "name it with --lost")
	recovered := c.Recover(3, c.Name(1), c.Name(2))
	harness.RefusedWith(t, recovered, 0, "a cluster of its own, without")
	if out := recovered.Stdout + recovered.Stderr; !strings.Contains(out, "Queue 'alone' in vhost '/' is deleted") || strings.Contains(out, "'orders'") {
		t.Errorf("does not say which queues are lost:\n%s", out)
	}
	c.StartNode(3)
	masterOf(t, c, 3, "orders")
	harness.DeclareQueue(t, c, 3, "made.after")
	doubts := c.Ctl(3, "list_queues", "name", "messages_lost_unknown")
	if !strings.Contains(doubts, "orders\ttrue") || !strings.Contains(doubts, "made.after\tfalse") {
		t.Errorf("after the recovery the queues are\n%s", doubts)
	}
	if kinds, _ := diagnose(t, c, 3); !slices.Contains(kinds, "queues_recovered") {
		t.Errorf("after the recovery the doctor finds %v", kinds)
	}
	// The lost nodes return after all: together they are a majority of the old cluster.
	for _, i := range []int{1, 2} {
		endsWith(t, c, i, "was recovered without "+c.Name(i))
		if err := os.RemoveAll(c.DataDir(i)); err != nil {
			t.Fatal(err)
		}
	}
	c.StartNodes(1, 2) // empty: they are let in
	harness.AllAgree(t, c, 1, 2, 3)
	harness.MirrorsListed(t, c, 1, "orders", 2)
	harness.DrainAll(t, c, 2, "orders", map[string]map[int]bool{"p1": p.Confirmed})
	if !strings.Contains(c.Log(1), "joined the cluster of a peer") {
		t.Error("the new node formed a cluster of its own")
	}
}

// TestTwoOfThreeAreEmpty: after a power failure two of three nodes start with empty disks. They neither begin anew, alone or with the
// third, nor does the third go on by itself: the tools say what to do, and then all that it had is there again. The same command lets a
// new cluster begin without a node that does not exist.
func TestTwoOfThreeAreEmpty(t *testing.T) {
	t.Parallel()
	c := cluster.Prepare(t, 3)
	c.Spawn(2)
	c.Spawn(1)
	missing := c.Name(3) + " did not answer, and may have the data of an existing cluster"
	waits := func(i int, text string) {
		t.Helper()
		cluster.Eventually(t, harness.Hang, fmt.Sprintf("%s says %q", c.Name(i), text), func() bool {
			return strings.Contains(c.Tool("rabbitmqctl", i, "cluster_status").Stdout, text)
		})
	}
	waits(2, missing)
	c.StopNode(2)
	harness.RefusedWith(t, c.Recover(2), 69, "name it with --lost")
	harness.RefusedWith(t, c.Recover(2, c.Name(3)), 0, "without "+c.Name(3))
	c.StartNodes(2, 3)
	harness.AllAgree(t, c, 1, 2, 3)

	c.Ctl(1, harness.MirrorAll...)
	harness.DeclareQueue(t, c, 1, "orders")
	harness.MirrorsListed(t, c, 3, "orders", 2)
	c.Ctl(1, "set_policy", "--priority", "9", "alone", "^alone$", `{"max-length":9}`)
	harness.DeclareQueue(t, c, 1, "alone")
	p := harness.NewPublisher("p1")
	p.Run(c.URI(2), "orders", 1000)
	if p.Err != nil {
		t.Fatal(p.Err)
	}
	for i := 1; i <= 3; i++ {
		c.Kill(i)
	}
	for _, i := range []int{1, 2} {
		if err := os.RemoveAll(c.DataDir(i)); err != nil {
			t.Fatal(err)
		}
		c.Spawn(i)
	}
	waits(1, missing)
	c.Spawn(3)
	waits(3, "--lost "+c.Name(1)+" --lost "+c.Name(2))
	if found := c.Tool("warren", 3, "doctor").Stdout; !strings.Contains(found, c.Name(1)+" runs with an empty disk") {
		t.Errorf("the doctor says\n%s", found)
	}
	for i := 1; i <= 3; i++ {
		if c.Up(i) {
			t.Errorf("%s serves", c.Name(i))
		}
	}
	c.StopNode(3)
	harness.RefusedWith(t, c.Recover(3, c.Name(1), c.Name(2)), 0, "a cluster of its own, without")
	c.StartNode(3)
	harness.AllAgree(t, c, 1, 2, 3)
	if queues := c.Ctl(3, "list_queues", "name"); strings.Contains(queues, "alone") {
		t.Errorf("a queue that the recovery has given up is still there:\n%s", queues)
	}
	harness.MirrorsListed(t, c, 1, "orders", 2)
	harness.DrainAll(t, c, 2, "orders", map[string]map[int]bool{"p1": p.Confirmed})
}
