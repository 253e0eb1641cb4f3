package mirror

import (
	"errors"
	"maps"
	"slices"
	"testing"

	"warren/dataplane/queue"
	"warren/dataplane/storage/backingqueue"
	"warren/metadata/base/clock"
)

func TestAHundredThousandDeliveryCountsAreStored(t *testing.T) {
	const limit = 100_000
	g := newRig(t, mB, nil)
	for seq := range uint64(limit + 1) {
		g.rep.returns.set(returnCount{seq + 1, 1, 0})
	}
	g.storeAsSingleCounts()
	g.rep.returns.set(returnCount{1, 2, 0}) // a stored count goes on at the limit
	g.storeAsSingleCounts()

	restarted, err := New(g.rep.cfg)
	g.must(err)
	if counts := countsOf(restarted); len(counts) != limit || counts[1] != 2 || counts[limit] != 1 {
		t.Errorf("the store has %d counts, the first %d and the last %d; want %d, 2 and 1", len(counts), counts[1], counts[limit], limit)
	}
	if got := countsOf(g.rep)[limit+1]; got != 1 {
		t.Errorf("the count beyond the limit is %d in memory, want 1", got)
	}
}

func TestPagesReplaceSingleCounts(t *testing.T) {
	messages := 2 * uint64(defaultLimits.CountRecords)
	g := newRig(t, mB, nil)
	of := func(seq uint64) returnCount { return returnCount{seq, int(1 + seq%5), clock.Even(seq%3) << 40} }
	g.rep.returns.set(of(queue.DoubtMarkerPosition))
	g.rep.returns.set(returnCount{seq: 7, count: 99})
	g.storeAsSingleCounts()

	for seq := range uint64(messages) {
		g.rep.returns.set(of(seq + 1))
	}
	g.must(g.rep.storeReturns())
	restarted, err := New(g.rep.cfg)
	g.must(err)
	for seq := range uint64(messages + 1) {
		if got := restarted.returns.get(seq); got != of(seq) {
			t.Fatalf("the store has %v, want %v", got, of(seq))
		}
	}
	restarted.returns.forget([]backingqueue.Range{{Last: messages}})
	g.must(restarted.storeReturns())
	if lines := restarted.q.Origins(); len(lines) != 1 || restarted.returns.disk.bytes != 0 {
		t.Errorf("%d lines of %d bytes are left, want the doubt line", len(lines), restarted.returns.disk.bytes)
	}
}

func TestRewritingAPageOfCountsUsesUpNoRoom(t *testing.T) {
	limits := defaultLimits
	limits.CountBytes = 20
	g := newRig(t, mB, nil, func(cfg *Config) {
		cfg.Limits = &limits
	})
	for count := range 20 {
		g.rep.returns.set(returnCount{seq: 1, count: count + 1})
		g.must(g.rep.storeReturns())
	}
	g.rep.returns.set(returnCount{seq: 2 * pageSize, count: 7})
	g.must(g.rep.storeReturns())

	restarted, err := New(g.rep.cfg)
	g.must(err)
	if counts := countsOf(restarted); counts[1] != 20 || counts[2*pageSize] != 7 {
		t.Errorf("the store has the counts %v", counts)
	}
}

// refusedRecords is a store that cannot write the records of counts.
type refusedRecords struct{ backingqueue.Queue }

func (refusedRecords) SetOrigin(backingqueue.Origin) (backingqueue.LSN, error) {
	return 0, backingqueue.ErrFull
}

func TestCopyFailsIfADeathMarkCannotBeStored(t *testing.T) {
	g := alone(t, 2).a
	g.sync()
	g.rep.q = refusedRecords{g.rep.q}
	g.rep.Backing().SetReturns(1, queue.DeathMark+int(queue.ReasonRejected))
	g.rep.Backing().SetReturns(2, 1)
	if err := g.rep.Flush(); !errors.Is(err, backingqueue.ErrFull) {
		t.Errorf("the error is %v", err)
	}
}

// storeAsSingleCounts writes the changed counts as releases before 0.5 have.
func (g *rig) storeAsSingleCounts() {
	counts := &g.rep.returns
	for _, number := range slices.Sorted(maps.Keys(counts.changed)) {
		g.must(counts.storeSingly(g.rep.records(), number, counts.changed[number]))
	}
	counts.changed = nil
}
