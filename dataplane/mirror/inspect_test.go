package mirror

import (
	"errors"
	"math"
	"slices"
	"testing"

	"warren/dataplane/storage/backingqueue"
)

func TestWhatABackupLearnsOfACopy(t *testing.T) {
	synchronised := func() *rig {
		g := newRig(t, mB, nil)
		g.mirror(3)
		return g
	}
	withUnnamedDamage := func() *rig {
		g := synchronised()
		g.must(g.rep.Close())
		g.open(mB2, true)
		return g
	}
	second := []backingqueue.Range{{First: 2, Last: 2}}
	for name, c := range map[string]struct {
		copy              func() *rig
		complete, follows bool
		gaps              []backingqueue.Range
	}{
		"a master":              {func() *rig { return alone(t, 3).a }, true, false, nil},
		"a damaged master":      {func() *rig { g := alone(t, 3).a; g.rot(2); return g }, false, false, second},
		"a synchronised mirror": {synchronised, true, true, nil},
		"a damaged mirror":      {func() *rig { g := synchronised(); g.rot(2); return g }, false, true, second},
		"a new mirror":          {func() *rig { return newPair(t, 3, SyncPolicy{}, nil).b }, false, true, []backingqueue.Range{{First: 1, Last: 3}}},
		"a copy outside a view": {func() *rig { return synchronised().reopen(mB2) }, false, false, nil},
		"unnamed damage":        {withUnnamedDamage, false, false, []backingqueue.Range{{First: 1, Last: math.MaxUint64 - 1}}},
	} {
		r := c.copy().rep
		if r.IsComplete() != c.complete || r.IsFollowing() != c.follows || !slices.Equal(r.Gaps(), c.gaps) {
			t.Errorf("%s: complete: %t, follows: %t, gaps: %v", name, r.IsComplete(), r.IsFollowing(), r.Gaps())
		}
	}
}

func TestCopyTellsItsEpochsAndLossesWithoutARecord(t *testing.T) {
	r := masterWithoutSecond(t).reopen(mB2).rep
	var epochs []epochStart
	r.Epochs(func(epoch, first uint64) { epochs = append(epochs, epochStart{epoch, first}) })
	wanted, lossEpoch := r.Recoverable()
	if !slices.Equal(epochs, []epochStart{{1, 1}, {2, 4}}) || !slices.Equal(wanted, []backingqueue.Range{{First: 2, Last: 2}}) || lossEpoch != 0 || r.TotalLost() != 1 {
		t.Errorf("epochs %v; %d messages are lost, at %v; the last loss by a promotion was in epoch %d", epochs, r.TotalLost(), wanted, lossEpoch)
	}
}

func TestStateOfAnUnknownVersionIsRefused(t *testing.T) {
	stored := slices.Clone(alone(t, 1).a.rep.Store().Meta())
	if _, err := decodeMeta(stored); err != nil {
		t.Fatal(err)
	}
	stored[slices.Index(stored, metaVersion)]++
	if _, err := decodeMeta(stored); !errors.Is(err, ErrDefect) {
		t.Errorf("error %v", err)
	}
}
