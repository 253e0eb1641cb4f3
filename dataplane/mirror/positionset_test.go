package mirror

import (
	"math/rand/v2"
	"testing"

	"warren/dataplane/storage/backingqueue"
)

// The set must agree with a plain list of runs, and its stored form with the set, whatever is removed.
func TestPositionSetAgreesWithAListAndWithItsRecords(t *testing.T) {
	const end = 20 * runsPerChunk
	for seed := range uint64(10) {
		rng := rand.New(rand.NewPCG(seed, 0))
		list := span(1, end/2) // one long run, which removals split into several chunks, and then many short ones
		for seq := uint64(end/2 + 1); seq < end; seq += 2 + rng.Uint64N(3) {
			list = extend(list, seq)
		}
		g := newRig(t, mB, nil, limitedTo(Limits{WantedRanges: 3}))
		set := &g.rep.meta.lost.wanted
		*set = newPositionSet(list)
		for step := 0; len(list) > 0; step++ {
			first := rng.Uint64N(end)
			gone := span(first, first+1+rng.Uint64N(1+uint64(step/600*step/100)))
			wantEqual(t, "intersection", set.intersect(gone), backingqueue.Union(intersect(list, gone)))
			wantEqual(t, "positions that are removed", set.remove(gone), positionsIn(intersect(list, gone)))
			list = subtract(list, gone)
			if step%7 == 0 {
				g.must(g.rep.saveMeta())
			}
			if step%350 == 0 || len(list) == 0 {
				g.must(g.rep.saveMeta())
				stored, err := New(g.rep.cfg)
				g.must(err)
				wantEqual(t, "stored positions", stored.meta.lost.wanted.ranges(), list)
				wantEqual(t, "positions", set.ranges(), list)
				wantEqual(t, "counts", [2]int{set.count, set.runs}, [2]int{positionsIn(list), len(list)})
			}
		}
	}
}

func TestRemovalWritesOnlyItsOwnListAndTheMeta(t *testing.T) {
	g := newRig(t, mB, nil)
	var list []backingqueue.Range
	for seq := range uint64(100 * runsPerChunk) {
		list = extend(list, 2*seq+1)
	}
	g.rep.meta.lost.add(shortfall{messages: uint64(len(list))}, list)
	g.must(g.rep.saveMeta())
	for _, gone := range [][]backingqueue.Range{list[:5], list[50*runsPerChunk:][:1], list[:runsPerChunk]} {
		before := g.rep.q.Last()
		g.rep.meta.lost.regain(gone)
		g.must(g.rep.saveMeta())
		wantEqual(t, "writes", g.rep.q.Last()-before, 2)
		wantEqual(t, "the meta is small", len(g.rep.q.Meta()) < 100, true)
	}
}
