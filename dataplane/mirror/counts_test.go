package mirror

import (
	"maps"
	"slices"
	"testing"

	"warren/dataplane/queue"
	"warren/dataplane/storage/backingqueue"
)

func TestRemovalForgetsExactlyTheCountsOfItsRange(t *testing.T) {
	for last, want := range map[uint64][]uint64{63: {61, 64, 65, 200}, 64: {61, 65, 200}, 199: {61, 200}, 1 << 60: {61}} {
		var counts returns
		for _, seq := range []uint64{61, 62, 64, 65, 200} {
			counts.set(returnCount{seq: seq, count: 1})
		}
		counts.forget(runsOf(62, last))
		var left []uint64
		for c := range counts.all() {
			left = append(left, c.seq)
		}
		slices.Sort(left)
		wantEqual(t, "positions with counts", left, want)
	}
}

func TestOnlyDeathMarksAndTheDoubtLineAreUrgent(t *testing.T) {
	for c, want := range map[returnCount]bool{
		{seq: 1, count: queue.DeathMark}: false, {seq: 1, count: queue.DeathMark + 1}: true, {seq: queue.DoubtMarkerPosition, count: 1}: true,
	} {
		wantEqual(t, "urgent", c.urgent(), want)
	}
	var counts returns
	counts.resend()
	wantEqual(t, "urgent counts for a new mirror of a queue without a doubt line", len(counts.marks), 0)
}

// sentCounts returns how many counts each broadcast has carried, and forgets the broadcasts.
func (g *rig) sentCounts() (sizes []int) {
	for _, m := range g.sent {
		for _, o := range m.ops {
			if len(o.returns) > 0 {
				sizes = append(sizes, len(o.returns))
			}
		}
	}
	g.sent = nil
	return sizes
}

func TestCountsAreBroadcastInMessagesOfBoundedSize(t *testing.T) {
	g := newRig(t, mA, nil, limitedTo(Limits{CountsPerMessage: pageSize + 1}))
	g.assign(2, 1, mA, 2, mA, mB)
	for page := range uint64(5) {
		g.rep.Backing().SetReturns(page*pageSize+1, 1)
	}
	g.flush()
	wantEqual(t, "counts in each message", g.sentCounts(), []int{2, 2, 1})
	for seq := range uint64(pageSize + 2) {
		g.rep.Backing().SetReturns(seq+1, queue.DeathMark+1)
	}
	g.flush()
	wantEqual(t, "death marks in each message", g.sentCounts(), []int{pageSize + 1, 1})
}

func TestCountsWaitForAFullRingUnlessTheMasterMoves(t *testing.T) {
	g := newRig(t, mA, nil, limitedTo(Limits{CountsPerMessage: 1}))
	g.assign(2, 1, mA, 2, mA, mB)
	for page := range uint64(3) {
		g.rep.Backing().SetReturns(page*pageSize+1, 1)
	}
	g.full = true
	g.flush()
	g.flush()
	wantEqual(t, "operations in the outbox", len(g.rep.term.outbox), 1)
	g.must(g.rep.broadcastCounts(true))
	wantEqual(t, "operations in the outbox at a move", len(g.rep.term.outbox), 3)
}

func TestRetryTimesReachTheMirrors(t *testing.T) {
	counts := []returnCount{{seq: 1, count: 2, due: 7000}}
	err := decodeOps(encodeReturns(counts), &op{}, func(o *op) error {
		wantEqual(t, "counts", o.returns, counts)
		return nil
	})
	wantEqual(t, "error", err, nil)
}

func TestStoredCountsStopAtTheirLimitsButTheDoubtLineDoesNot(t *testing.T) {
	page := len(pageRecord(0, []tally{{slot: 1, count: 1}}).page)
	for _, limits := range []Limits{{CountRecords: 2}, {CountBytes: 2 * page}} {
		g := newRig(t, mA, nil, limitedTo(limits))
		g.assign(1, 1, mA, 1, mA)
		b := g.rep.Backing()
		for _, c := range []returnCount{{seq: 65, count: 1}, {seq: 129, count: 1}, {seq: 193, count: 1}, {seq: 65, count: 2}, {count: 9}} {
			b.SetReturns(c.seq, c.count)
			g.flush()
		}
		wantEqual(t, "counts of messages in single records", g.rep.returns.disk.singles, false)
		counts := &g.reopen(mA).rep.returns
		got := []int{counts.get(65).count, counts.get(129).count, counts.get(193).count, counts.line}
		wantEqual(t, "counts after a restart", got, []int{2, 1, 0, 9})
	}
}

// Releases before 0.5 have stored each count in a record of its own.
func TestPageReplacesOnlyItsOwnSingleCounts(t *testing.T) {
	g := newRig(t, mA, nil)
	for _, seq := range []uint64{63, 64, 127, 128} {
		g.must(g.rep.returns.disk.put(g.rep.records(), singleRecord(returnCount{seq: seq, count: 1})))
	}
	g = g.reopen(mA)
	g.rep.returns.set(returnCount{seq: 65, count: 1})
	g.must(g.rep.storeReturns())
	wantEqual(t, "records", slices.Sorted(maps.Keys(g.rep.returns.disk.sizes)), []countKey{singleKey(63), singleKey(128), pageKey(1)})
	wantEqual(t, "counts", countsOf(g.reopen(mA).rep), map[uint64]int{63: 1, 64: 1, 65: 1, 127: 1, 128: 1})
}

func TestDeliveryMarksThatMissedTheRingAreSentAsRuns(t *testing.T) {
	g := alone(t, 6).a
	g.rep.limits = new(Limits{RangesPerMessage: 1}.WithDefaults())
	_, err := g.rep.q.SetDelivered(runsOf(2, 3, 5, 6))
	g.must(err)
	g.rep.term.untold.include(runsOf(5, 5, 2, 3))
	g.sent = nil
	g.must(g.rep.broadcastUnsentDeliveredMarks())
	var got [][]backingqueue.Range
	for _, m := range g.sent {
		got = append(got, m.ops[0].ranges)
	}
	wantEqual(t, "marks", got, [][]backingqueue.Range{runsOf(2, 3), runsOf(5, 5)})
}
