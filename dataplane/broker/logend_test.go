package broker

import (
	"testing"
)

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
