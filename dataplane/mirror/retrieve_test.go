package mirror

import (
	"slices"
	"testing"

	"warren/dataplane/backingqueue"
)

func askingMaster(t *testing.T, positions ...uint64) *rig {
	g := newRig(t, mA, nil)
	g.assign(2, 1, mA, 1, mA, mB)
	var wanted []backingqueue.Range
	for _, seq := range positions {
		wanted = append(wanted, backingqueue.Range{First: seq, Last: seq})
	}
	g.rep.retrieve(mB, wanted)
	return g
}

func TestMirrorIsAskedOnceForEachPosition(t *testing.T) {
	g := askingMaster(t, 14, 24, 4, 13, 14, 24)
	var asked []backingqueue.Range
	g.must(decodeSync(g.synced[len(g.synced)-1].payload, func(m *syncMessage) (bool, error) { asked = m.gone; return false, nil }, nil))
	if want := []backingqueue.Range{{First: 4, Last: 4}, {First: 13, Last: 14}, {First: 24, Last: 24}}; !slices.Equal(asked, want) {
		t.Errorf("asked for %v", asked)
	}
}

func TestRetrievalEndsWhenItsMirrorLeaves(t *testing.T) {
	g := askingMaster(t, 4)
	began := g.rep.Retrieving()
	g.assign(3, 1, mA, 1, mA)
	if !began || g.rep.Retrieving() {
		t.Errorf("retrieving before: %t, after: %t", began, g.rep.Retrieving())
	}
}
