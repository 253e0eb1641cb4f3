package broker

import (
	"os"
	"path/filepath"
	"testing"
)

// An older log has no wrong checksum. bbolt makes one of a log whose newer header is damaged.
func TestMetadataThatHaveLostTheirEnd(t *testing.T) {
	t.Parallel()
	cfg := settings(t, t.TempDir())
	run := func() {
		n := start(t, cfg)
		n.Stop()
		check(t, <-n.ended)
	}
	run()
	log := filepath.Join(cfg.DataDir, "raft", "raft.db")
	older, err := os.ReadFile(log)
	check(t, err)
	run()
	check(t, os.WriteFile(log, older, 0o600))
	_, err = Start(cfg)
	fails(t, err, "were applied, and are missing")
	check(t, os.Remove(filepath.Join(cfg.DataDir, "raft", "applied")))
	run()
}

// No configuration names the peers of a node that came by join_cluster.
func TestMemberWithoutPeersGetsItsLostMetadata(t *testing.T) {
	inCluster(t, 3, "", func(t *testing.T, n []*member) {
		n[2].client().declare("alone", nil).publish("alone", "kept")
		stopAll(n[2])
		disk := n[2].disk
		n[2].format()
		n[2].disk, n[2].config.Peers = disk, nil
		startAll(n[2])
		n[2].client().empties("alone", "kept")
	})
}

func TestEmptiedNodeVotesWhenItIsReady(t *testing.T) {
	inCluster(t, 3, "", func(t *testing.T, n []*member) {
		for range 3 {
			stopAll(n[2])
			n[2].format()
			n[2].launch()
			until(t, "it is ready", n[2].Ready)
			if voters := n[2].meta.Voters(); len(voters) != 3 {
				t.Errorf("the voters are %v", voters)
			}
		}
	})
}
