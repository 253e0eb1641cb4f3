package mirror

import "testing"

func TestAHundredThousandDeliveryCountsAreStored(t *testing.T) {
	const limit = 100_000
	g := newRig(t, mB, nil)
	g.rep.a.StoreReturns = true
	for seq := range uint64(limit + 1) {
		g.rep.returns.set(seq+1, 1)
	}
	g.must(g.rep.storeReturns())
	g.rep.returns.set(1, 2) // a stored count goes on at the limit
	g.must(g.rep.storeReturns())

	restarted, err := New(g.rep.cfg)
	g.must(err)
	if counts := restarted.returns.counts; len(counts) != limit || counts[1] != 2 || counts[limit] != 1 {
		t.Errorf("the store has %d counts, the first %d and the last %d; want %d, 2 and 1", len(counts), counts[1], counts[limit], limit)
	}
	if got := g.rep.returns.counts[limit+1]; got != 1 {
		t.Errorf("the count beyond the limit is %d in memory, want 1", got)
	}
}
