package mirror

import (
	"testing"

	"warren/dataplane/mirror/internal/standing"
	"warren/dataplane/storage/backingqueue"
	"warren/metadata/state"
)

// This file tests what a copy concludes about its own content when it returns, or has to continue its queue.

// returning returns an idle copy that was a synchronised mirror in epoch 1, and holds the positions from 1 to 3.
func returning(t *testing.T) *rig {
	g := newRig(t, mB, nil)
	g.mirror(3)
	return g.reopen(mB)
}

func TestHistoriesPartAtTheEndOfTheirNewestCommonEpoch(t *testing.T) {
	for _, c := range []struct {
		a, b []epochStart
		want uint64
	}{
		{[]epochStart{{1, 1}, {2, 8}}, []epochStart{{1, 1}, {3, 5}}, 5},
		{[]epochStart{{1, 1}, {2, 8}}, []epochStart{{1, 1}, {2, 5}}, 5},
		{[]epochStart{{1, 1}}, []epochStart{{2, 1}}, 0},
	} {
		wantEqual(t, "end", commonEnd(c.a, 20, c.b, 30), c.want)
		wantEqual(t, "end with the tables exchanged", commonEnd(c.b, 30, c.a, 20), c.want)
	}
	wantEqual(t, "an empty table is truncated", isTruncated(nil), false)
}

func TestSharedHistoryBeginsAtAFloorThatTheCopyHasNotSeen(t *testing.T) {
	epochs := []epochStart{{1, 1}, {2, 4}, {3, 7}}
	for _, c := range []struct {
		mine, theirs floor
		want         uint64
	}{
		{floor{}, floor{epoch: 2}, 4},
		{floor{}, floor{epoch: 2, seq: 3, known: true}, 3},
		{floor{epoch: 2}, floor{epoch: 2}, 0},
		{floor{epoch: 2}, floor{}, 0},
	} {
		r := &Replica{meta: meta{epochs: epochs, floor: c.mine}, next: 10}
		lo, _ := r.sharedHistory(&op{epochs: epochs, seq: 10, floor: c.theirs})
		wantEqual(t, "beginning", lo, c.want)
	}
}

func TestWhatBecomesOfMessagesOutsideTheSharedHistory(t *testing.T) {
	truncated := []epochStart{{5, 9}}
	for _, c := range []struct {
		name     string
		position op
		common   uint64
		change   func(*Replica)
		why      string // of the quarantine, or empty if they are deleted
	}{
		{"nothing was lost", op{}, 0, nil, ""},
		{"a loss that the copy has seen", op{}, 0, func(r *Replica) { r.assignment.LastLossEpoch = 1 }, ""},
		{"a later loss", op{}, 0, func(r *Replica) { r.assignment.LastLossEpoch = 2 }, WhyDiverged},
		{"a later loss by a mirror that was following", op{}, 3, func(r *Replica) { r.assignment.LastLossEpoch = 2 }, WhyUnconfirmed},
		{"the same after one that was not", op{}, 3, func(r *Replica) { r.assignment.LastLossEpoch, r.assignment.LastGapEpoch = 3, 2 }, WhyDiverged},
		{
			"the same after a recovery without this copy", op{}, 3,
			func(r *Replica) { r.assignment.LastLossEpoch, r.assignment.Late = 2, state.LateCopy{Epoch: 3} }, WhyDiverged,
		},
		{"a new floor", op{floor: floor{epoch: 2}}, 0, nil, WhyDiverged},
		{"a known floor", op{floor: floor{epoch: 1}}, 0, func(r *Replica) { r.meta.floor.epoch = 1 }, ""},
		{"a floor that only the copy has", op{}, 0, func(r *Replica) { r.meta.floor.epoch = 1 }, ""},
		{"forgotten epochs before a common one", op{epochs: truncated}, 3, nil, ""},
		{"a forgotten common epoch", op{epochs: truncated}, 0, nil, WhyIncomparable},
		{"the same with a lost message", op{epochs: truncated, lost: lostMessages{shortfall: shortfall{messages: 1}}}, 0, nil, WhyDiverged},
		{"the same with unknown losses", op{epochs: truncated, lost: lostMessages{shortfall: shortfall{more: true}}}, 0, nil, WhyDiverged},
	} {
		g := returning(t)
		if c.change != nil {
			c.change(g.rep)
		}
		g.must(g.rep.removeUnshared(&c.position, nil, runsOf(3, 3), c.common))
		g.holds(c.name, 1, 2)
		wantEqual(t, c.name+": reason of the quarantine", g.label.Why, c.why)
		wantEqual(t, c.name+": a deletion is reported", g.timesReported(Discarded) == 1, c.why == "")
	}
}

func TestCopyIsReturningIfItHoldsMessagesOrWasSynchronised(t *testing.T) {
	for _, c := range []struct {
		messages, baseline uint64
		want               bool
	}{{0, 0, false}, {0, wholeHistory, true}, {1, 0, true}} {
		g := newRig(t, mB, nil)
		g.mirror(c.messages)
		g.rep.meta.baseline, g.rep.meta.baselineKnown = c.baseline, false
		_, err := g.rep.keepSharedHistory(&op{epochs: g.rep.meta.epochs, seq: g.rep.next}, nil)
		g.must(err)
		wantEqual(t, "returning", g.rep.isReturningCopy, c.want)
	}
}

func TestDamagedMessagesAreLeftOutOfAQuarantine(t *testing.T) {
	g := returning(t)
	g.must(g.store.Corrupt(simQueue, 2))
	g.must(g.rep.setAsidePart(runsOf(1, 3), 3, Quarantine{}))
	wantEqual(t, "quarantined", g.aside, []uint64{1, 3})
	for e := range returning(t).rep.entries(runsOf(2, 3)) {
		wantEqual(t, "first message", e.Seq, 2)
		break
	}
}

func TestWhichReturningCopySaysThatItIsComplete(t *testing.T) {
	for _, c := range []struct {
		name   string
		change func(*rig, *op)
		want   int
	}{
		{"a complete one", func(*rig, *op) {}, 1},
		{"an unsynchronised one", func(g *rig, _ *op) { g.rep.meta.baseline = 2 }, 0},
		{"one that follows already", func(g *rig, _ *op) { g.rep.copyState.Follow() }, 0},
		{"a damaged one", func(g *rig, _ *op) { g.rep.copyState.MarkDamaged() }, 0},
		{"one whose damage is not handled yet", func(g *rig, _ *op) { g.rot(1) }, 0},
		{"one whose master knows its losses", func(_ *rig, p *op) { p.lost.more = false }, 0},
		{"one with unknown losses of its own", func(g *rig, _ *op) { g.rep.meta.lost.more = true }, 0},
		{"one with a lost message", func(g *rig, _ *op) { g.rep.meta.lost.messages = 1 }, 0},
	} {
		g, p := returning(t), &op{lost: lostMessages{shortfall: shortfall{more: true}}}
		g.must(g.rep.awaitBaseline())
		c.change(g, p)
		g.rep.reportIfComplete(mA, p)
		wantEqual(t, "notices of "+c.name, len(g.synced), c.want)
	}
}

func TestOnlyAnIdleCopyThatCanNameItsDamageWritesItOff(t *testing.T) {
	for _, c := range []struct {
		name   string
		change func(*Replica)
		lost   uint64
	}{
		{"it can", func(*Replica) {}, 1},
		{"it is a mirror", func(r *Replica) { r.role = Mirror }, 0},
		{"it is outdated", func(r *Replica) { r.copyState = standing.Open(standing.Disk{Damaged: true, Outdated: true}) }, 0},
		{"it may lack others", func(r *Replica) { r.lackingUnlisted.more = true }, 0},
		{"it was not synchronised", func(r *Replica) { r.meta.unreconciled = true }, 0},
	} {
		g := returning(t)
		g.rot(2)
		g.must(g.rep.DiskDamaged())
		c.change(g.rep)
		g.must(g.rep.AcceptDamage())
		wantEqual(t, c.name+": messages that count as lost", g.rep.meta.lost.messages, c.lost)
	}
}

func TestOnlyAnIdleIntactAndUnsynchronisedCopyIsAcceptedAsAReserve(t *testing.T) {
	for _, c := range []struct {
		name   string
		change func(*rig)
		want   bool
	}{
		{"such a copy", func(*rig) {}, true},
		{"a mirror", func(g *rig) { g.rep.role = Mirror }, false},
		{"a synchronised copy", func(g *rig) { g.rep.meta.unreconciled = false }, false},
		{"a damaged copy", func(g *rig) { g.rep.copyState.MarkDamaged() }, false},
		{"one whose damage is not handled yet", func(g *rig) { g.rot(1) }, false},
	} {
		g := returning(t)
		g.rep.meta.unreconciled = true
		c.change(g)
		g.must(g.rep.AcceptReserve())
		wantEqual(t, c.name+" is accepted", g.rep.copyState.Extent() == standing.Partial, c.want)
	}
}

func TestStreamIsCutOnlyAtAGapBelowItsBaseline(t *testing.T) {
	for missing, want := range map[backingqueue.Range][]uint64{{First: 1, Last: 2}: {3}, {First: 2, Last: 2}: {1}, {}: {1, 2, 3}} {
		g := returning(t)
		g.rep.cfg.Log, g.rep.meta.baseline, g.rep.meta.baselineKnown = true, 3, true
		_, _, err := g.rep.drop([]backingqueue.Range{missing})
		g.must(err)
		g.must(g.rep.cutAtGap())
		g.holds("after the cut", want...)
	}
}

func TestMirrorCountsTheMessagesThatItLacksOrIsOwed(t *testing.T) {
	g := returning(t)
	g.rep.lacking, g.rep.owed = lacking{positions: runsOf(5, 6)}, runsOf(8, 8)
	messages, more := g.rep.MissingCount()
	wantEqual(t, "missing", shortfall{uint64(messages), more}, shortfall{messages: 3})
	wantEqual(t, "an inexact list that has become empty", (&lacking{surplus: 2}).count(), shortfall{})
}
