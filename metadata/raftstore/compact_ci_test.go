//go:build ci

package raftstore

import (
	"testing"

	"warren/metadata/state"
)

func TestSnapshotAfterManyChanges(t *testing.T) {
	c := newCluster(t, "a").start("a")
	c.leader()
	c.propose("a", &state.EnableFeature{Names: []string{state.FeatureImport}})
	var vhosts []state.Command
	for i := range heavyChanges / 7 { // each comes with its exchanges
		vhosts = append(vhosts, vhost(i))
	}
	all, err := state.NewImport(vhosts)
	if err != nil {
		t.Fatal(err)
	}
	c.propose("a", all)
	c.eventually("one entry with many changes is followed by a snapshot", func() bool { return c.at("a").raft.Stats()["last_snapshot_index"] != "0" })
}
