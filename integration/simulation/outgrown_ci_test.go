//go:build ci

package simulation

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"warren/ctl/admin"
	"warren/dataplane/base/files/vfs"
	"warren/dataplane/broker/config"
)

// snapshotMachine is snapshotDisk for the whole data directory, with the metadata.
func (n *Node) snapshotMachine() (restore func()) {
	restoreMessages, files := n.snapshotDisk(), map[string][]byte{}
	for _, name := range []string{"/node", "/members"} {
		files[name], _ = vfs.ReadFile(n.disk.mem, dataDir+name)
	}
	n.disk.mu.Lock()
	defer n.disk.mu.Unlock()
	metadata := n.disk.metadata[dataDir+"/raft"].clone()
	return func() {
		restoreMessages()
		for name, content := range files {
			must(n.c.t, vfs.ReplaceFile(n.disk.mem, dataDir+name, content))
		}
		n.disk.mu.Lock()
		defer n.disk.mu.Unlock()
		n.disk.metadata[dataDir+"/raft"] = metadata
	}
}

// The first node's disk is set back to a time when the node was alone. The node serves by itself until its cluster reaches it.
func TestStagedDiskFromBeforeTheClusterGrewLosesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := usual
		o.Nodes, o.Configure = 3, func(c *config.Config) { c.Peers = nil }
		c := New(t, o)
		first, second := c.Nodes[0], c.Nodes[1]
		first.Start()
		c.fill(first, "q", 0)
		restore := first.snapshotMachine()
		for _, n := range c.Nodes[1:] {
			n.Start()
			must(t, n.Connect().Close())
			insist(n, admin.StopApp, admin.None{})
			insist(n, admin.JoinCluster, admin.ObjectName{Name: first.Name()})
			insist(n, admin.StartApp, admin.None{})
		}
		c.roles()
		must(t, setPolicy(first, mirrored))
		first.seesInSync(2)
		c.awaitVoters(func() *Node { return second })
		first.Kill()
		second.seesInSync(1)
		second.store("in the cluster")

		mend := c.cut(func(from, to string) bool { return from != "client" && to != "client" && (from == "n1" || to == "n1") })
		restore()
		first.Start()
		first.store("alone")
		mend()
		second.seesInSync(2)
		first.store("together")
		c.awaitVoters(func() *Node { return second })
		second.Kill() // so that another copy has to deliver
		first.seesInSync(1)
		diagnosis, err := answer(first, time.Minute, admin.Examine, admin.Scope{})
		must(t, err)
		if text := fmt.Sprint(diagnosis.Findings); !strings.Contains(text, "salvage") {
			t.Errorf("the doctor does not name the quarantined message: %s", text)
		}
		first.salvageAll()
		var got []string
		for _, d := range first.takeAll("q") {
			got = append(got, string(d.Body))
		}
		if slices.Sort(got); !slices.Equal(got, []string{"alone", "in the cluster", "together"}) {
			t.Errorf("the queue has %q", got)
		}
	})
}
