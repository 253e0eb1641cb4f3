package archive

import (
	"testing"

	"warren/dataplane/mirror/snapshot"
)

func TestLostSince(t *testing.T) {
	older := &Queue{Term: "3 7", LossEpoch: 2, Lost: 5, Next: 10}
	for name, c := range map[string]struct {
		now  Queue
		lost bool
	}{
		"an earlier loss":       {Queue{Term: "4 9", LossEpoch: 2, Lost: 5, Next: 20}, false},
		"a promotion with loss": {Queue{Term: "4 9", LossEpoch: 4, Lost: 5, Next: 20}, true},
		"damage":                {Queue{Term: "3 7", LossEpoch: 2, Lost: 6, Next: 20}, true},
		"an older disk":         {Queue{Term: "3 7", LossEpoch: 2, Lost: 5, Next: 9}, true},
	} {
		if got := c.now.LostSince(older); got != c.lost {
			t.Errorf("%s: LostSince is %v", name, got)
		}
	}
}

func TestSharedWithTellsEpochsApart(t *testing.T) {
	one := &Queue{Blocks: []Block{{Epoch: 1, Positions: snapshot.Between(0, 10)}}}
	other := &Queue{Blocks: []Block{{Epoch: 1, Positions: snapshot.Between(2, 5)}, {Epoch: 2, Positions: snapshot.Between(5, 10)}}}
	if got := one.SharedWith(other); got != 3 {
		t.Errorf("the backups share %d messages, want 3", got)
	}
}
