package mirror

import (
	"testing"

	"warren/dataplane/gm"
)

// What keeps a copy that was named master from acting: each obstacle alone, and the first one that counts.
func TestObstacle(t *testing.T) {
	old := gm.Member{Node: "old", Incarnation: 1, JoinIndex: 1}
	for _, tc := range []struct {
		name   string
		change func(*Replica)
		want   obstacle
	}{
		{"nothing", func(*Replica) {}, none},
		{"the ring has not told where its stream begins", func(r *Replica) { r.awaitingBaseline = true }, streamUnknown},
		{"a member left and may still be heard", func(r *Replica) { r.departed[old] = false }, senderOpen},
		{"it left and is closed", func(r *Replica) { r.departed[old] = true }, none},
		{"a planned move, and the old master acts", func(r *Replica) {
			r.awaitedMasterEnd, r.stream = stream{1, old, true}, stream{1, old, false}
			r.view.Members = append(r.view.Members, old)
		}, masterActs},
		{"a planned move, and the old master has ended", func(r *Replica) {
			r.awaitedMasterEnd, r.stream = stream{1, old, true}, stream{1, old, true}
			r.view.Members = append(r.view.Members, old)
		}, none},
		{"a planned move, and the old master has died", func(r *Replica) { r.awaitedMasterEnd = stream{1, old, true} }, none},
		{"grants of an older view are gone", func(r *Replica) { r.grants = 4 }, leasesLeft},
		{"the master of the previous epoch has ended its term", func(r *Replica) { r.grants, r.stream = 4, stream{2, old, true} }, none},
		{"it has ended an earlier term, and may act in a later one", func(r *Replica) { r.grants, r.stream = 4, stream{1, old, true} }, leasesLeft},
		{"it has taken its move back", func(r *Replica) { r.grants, r.stream = 4, stream{2, old, false} }, leasesLeft},
		{"there was no ring, so nobody granted anything", func(r *Replica) { r.ring, r.wasInRing, r.grants = nil, false, 0 }, none},
		{"the policy was removed after the promotion", func(r *Replica) { r.ring, r.grants = nil, 0 }, leasesLeft},
		{"it is damaged", func(r *Replica) { r.copyState.MarkForeign() }, contentLacking},
		{"it was not brought up to date", func(r *Replica) { r.meta.unreconciled = true }, contentLacking},
		{"it did not see a loss", func(r *Replica) { r.lastLoss = 2 }, contentLacking},
		{"it is damaged, and the loss is counted", func(r *Replica) { r.copyState.MarkForeign(); r.assignment.LastLossEpoch = 3 }, none},
		{"it is damaged, and the record knows", func(r *Replica) { r.copyState.MarkForeign(); r.assignment.Synchronised[0] = false }, none},
		{"the queue was down", func(r *Replica) { r.assignment.Recovering = true }, uncommitted},
		{"the promotion is provisional", func(r *Replica) { r.assignment.Provisional = true }, uncommitted},
		{"grants before content", func(r *Replica) { r.copyState.MarkForeign(); r.grants = 4 }, leasesLeft},
	} {
		r := &Replica{
			self: mA, ring: simRing{}, wasInRing: true, grants: 5, departed: map[gm.Member]bool{}, view: gm.View{Version: 5, Members: []gm.Member{mA}},
			meta: meta{epochs: []epochStart{{1, 1}}},
			assignment: Assignment{
				Mirrored: true, Status: Running, Epoch: 3, Master: mA, Synchronised: []bool{true}, View: gm.View{Version: 5, Members: []gm.Member{mA}},
			},
		}
		tc.change(r)
		if got := r.obstacle(); got != tc.want {
			t.Errorf("%s: obstacle %d, want %d", tc.name, got, tc.want)
		}
	}
}
