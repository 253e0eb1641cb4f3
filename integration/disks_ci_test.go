//go:build ci

package integration

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"warren/integration/cluster"
	"warren/integration/harness"
)

// TestDisks restarts a node under load: on damaged metadata; on a copy of its data directory that was made while it was stopped; on a
// copy since which it
// has run, which it refuses every time; on an empty disk; with a new address; and after force_reset. No message is lost or doubled.
// Another node name for the same disk is refused.
func TestDisks(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, 3)
	c.Ctl(1, harness.MirrorAll...)
	harness.DeclareQueue(t, c, 1, "orders")
	harness.MirrorsListed(t, c, 1, "orders", 2)
	const each = failoverMessages / 4
	l := startLoadOnFirst(c, 2, "orders", 2*each)
	l.Reach(t, 200)

	copied := filepath.Join(t.TempDir(), "copy")
	c.StopNode(3)
	restore(t, copied, c.DataDir(3))
	r := c.Shell(fmt.Sprintf("bin/warren server --node other@localhost --data %s --config %s", c.DataDir(3), filepath.Join(c.Dir, "rabbit3", "rabbitmq.conf")))
	if out, err := r.CombinedOutput(); err == nil || !strings.Contains(string(out), "a node cannot be renamed") {
		t.Errorf("another name for the same disk: %v\n%s", err, out)
	}
	harness.RefusedWith(t, c.Tool("rabbitmqctl", 3, "rename_cluster_node", c.Name(3), "other@localhost"), 69, "A node cannot be renamed")

	restore(t, c.DataDir(3), copied)
	c.StartNode(3)
	harness.MirrorsListed(t, c, 3, "orders", 2)
	c.StopNode(3)
	alter(t, filepath.Join(c.DataDir(3), "raft", "raft.db"))
	c.StartNode(3) // what it has of the metadata is damaged: it gets them from the others, and keeps its messages
	harness.MirrorsListed(t, c, 3, "orders", 2)
	if log := c.Log(3); !strings.Contains(log, "the other members send them again") {
		t.Error("nothing is logged about damaged metadata")
	}
	l.Reach(t, each/2)
	c.StopNode(3)
	restore(t, c.DataDir(3), copied)
	c.StartNode(3)
	harness.MirrorsListed(t, c, 3, "orders", 2)
	if !strings.Contains(c.Log(3), "is older than what the cluster knows") {
		t.Error("nothing is logged about the old disk")
	}
	c.StopNode(3)
	if err := os.RemoveAll(c.DataDir(3)); err != nil {
		t.Fatal(err)
	}
	c.StartNode(3)
	harness.MirrorsListed(t, c, 1, "orders", 2)
	confirmed := l.Finish(t, 2*each)

	moves := harness.NewPublisher("moves")
	l.Done.Go(func() { moves.Run(c.URI(1), "orders", each) })
	moves.Wait(t, harness.Hang, "the load goes on", func(p *harness.Publisher) bool { return len(p.Confirmed) > 200 })
	address := harness.FreeAddress(t)
	c.StopNode(2)
	c.Configure(2, "warren.internode.listen = "+address+"\nwarren.internode.address = "+address)
	shiftClock(t, c, 2, -time.Hour)
	c.Spawn(2)
	cluster.Eventually(t, harness.Hang, "the others know the new address", func() bool {
		return knownAddress(c, 1, 2) == address && knownAddress(c, 3, 2) == address
	})
	harness.AllAgree(t, c, 1, 2, 3)
	livesAMinute(t, c, 2, 1)
	c.Ctl(3, "stop_app")
	c.Ctl(3, "force_reset")
	c.Ctl(3, "start_app") // it finds its cluster by the list of peers, and is let in as a node that lost its disk
	harness.AllAgree(t, c, 1, 2, 3)
	harness.MirrorsListed(t, c, 3, "orders", 2)
	l.Done.Wait()
	if moves.Err != nil || len(moves.Confirmed) != each {
		t.Errorf("%d of %d confirmed: %v", len(moves.Confirmed), each, moves.Err)
	}
	confirmed[moves.Name] = moves.Confirmed
	harness.DrainAll(t, c, 2, "orders", confirmed)
}
