package mirror

import (
	"slices"
	"testing"

	"warren/dataplane/gm"
	"warren/dataplane/storage/backingqueue"
)

var (
	second     = []backingqueue.Range{{First: 2, Last: 2}}
	secondLost = lostMessages{shortfall: shortfall{messages: 1}, wanted: newPositionSet(second)}
	secondBack = lostMessages{shortfall: shortfall{messages: 1}, found: 1}
)

// hearPosition has mA, which is at position 4 and holds count messages, tell its losses and name mirrors.
func (g *rig) hearPosition(count int, lost lostMessages, named ...gm.Member) {
	g.t.Helper()
	if len(named) > 0 {
		g.hear(mA, encodeOrigins(true, nil))
	}
	g.hear(mA, encodePosition(&op{epoch: 1, seq: 4, count: count, members: named, epochs: []epochStart{{1, 1}}, lost: lost}))
}

// lackingSecond is a repaired mirror of a queue of three messages that has lost the second.
func lackingSecond(t *testing.T) *rig {
	g := newRig(t, mB, nil)
	g.mirror(3)
	g.meetDamage(2)
	g.assign(2, 1, mA, 1, mA, mB)
	g.hearPosition(2, secondLost, mB)
	g.hear(mA, encodeSyncEnd(1, flagOver, []gm.Member{mB}))
	g.assign(2, 1, mA, 2, mA, mB)
	return g
}

// succeed makes the copy master in place of mA, beside mC, which is not synchronised.
func (g *rig) succeed(lastLoss uint64) {
	g.t.Helper()
	g.must(g.rep.Assign(Assignment{
		Mirrored: true, Status: Running, View: gm.View{Version: 9, Members: []gm.Member{mB, mC}},
		Synchronised: []bool{true, false}, Master: mB, Epoch: 2, LastLossEpoch: lastLoss,
	}))
	g.must(g.rep.LeaseGrantsExpired(9))
	g.closed(mA)
	g.role(Master)
}

// The master has got a lost message back from mC, and fails before either mirror counts as synchronised again.
func TestMasterFailsWhileItPassesOnAFoundMessage(t *testing.T) {
	anew := func(g *rig) { g.hearPosition(3, secondBack, mB) }
	consumed := func(g *rig) { g.hear(mA, encodeRemove(second, 0, 1)) }
	for name, c := range map[string]struct {
		steps []func(*rig)
		lost  uint64
	}{
		"before the new baseline":       {nil, 1},
		"after the new baseline":        {[]func(*rig){anew}, 1},
		"after two new baselines":       {[]func(*rig){anew, anew}, 1},
		"after it has told of the find": {[]func(*rig){func(g *rig) { g.hearPosition(0, secondBack) }}, 1},
		"consumed before the baseline":  {[]func(*rig){consumed}, 0},
		"consumed after the baseline":   {[]func(*rig){anew, consumed}, 0},
	} {
		t.Run(name, func(t *testing.T) {
			g := lackingSecond(t)
			g.assign(3, 1, mA, 1, mA, mB, mC)
			for _, step := range c.steps {
				step(g)
			}
			g.succeed(2)
			lost, more := g.rep.Losses()
			if held := g.rep.Store().Stats().Messages; held != 2 || lost != c.lost || more || g.rep.MayRecoverRange(2, 3) != (c.lost > 0) {
				t.Errorf("it holds %d messages and has lost %d (perhaps more: %t), at %q", held, lost, more, g.rep.LostPositions())
			}
			whole := newRig(t, mB, nil)
			whole.mirror(3)
			// The whole copy keeps the second message if the queue has lost it, and drops it if it was consumed.
			if kept, err := whole.rep.keepSharedHistory(g.lastOf(opPosition), nil); uint64(kept) != 2+c.lost || err != nil {
				t.Errorf("a whole copy keeps %d of its 3 messages under the new master (%v)", kept, err)
			}
		})
	}
}

// A new baseline tells a copy that has missed operations exactly what it lacks.
func TestMirrorWithAGapAsksForWhatItLacks(t *testing.T) {
	g := lackingSecond(t)
	g.assign(3, 1, mA, 1, mA, mB, mC)
	g.must(g.rep.Output(gm.Output{Kind: gm.BaselineRaised, Sender: mA}))
	g.hearPosition(3, secondBack, mB)
	g.succeed(2)
	if p := g.lastOf(opPosition); p.floor.epoch != 0 || !slices.Equal(p.lost.wanted.ranges(), second) {
		t.Errorf("the floor is %+v, and %v are wanted", p.floor, p.lost.wanted.ranges())
	}
}

// joinedLate is a mirror that has joined a queue whose master holds the messages 1 to 3, 6 and 8 to 9.
func joinedLate(t *testing.T, limits Limits) *rig {
	g := newRig(t, mB2, nil, limitedTo(limits))
	g.rejoin(Assignment{}, nil, op{
		epoch: 1, seq: 10, oldest: 1, count: 6, epochs: []epochStart{{1, 1}},
		held: []backingqueue.Range{{First: 1, Last: 3}, {First: 6, Last: 6}, {First: 8, Last: 9}},
	})
	return g
}

func limitedTo(limits Limits) func(*Config) {
	limits = limits.WithDefaults()
	return func(c *Config) { c.Limits = &limits }
}

func TestPromotedMirrorAsksForExactlyWhatItLacks(t *testing.T) {
	for name, c := range map[string]struct {
		restart bool
		limits  Limits
		wanted  string
		unknown bool
	}{
		"at once":                         {false, Limits{}, "1, 3, 6, 8-9", false},
		"after a restart":                 {true, Limits{}, "1, 3, 6, 8-9", false},
		"after a restart, with many gaps": {true, Limits{LackingRanges: 2}, "1, 3-9", true},
	} {
		g := joinedLate(t, c.limits)
		g.hear(mA, encodeRemove(second, 0, 1))
		if c.restart {
			g = g.reopen(mB2, limitedTo(c.limits))
		}
		g.promoteWithLoss(mB2)
		lost, unknown := g.rep.Losses()
		if got := g.rep.LostPositions(); got != c.wanted || lost != 5 || unknown != c.unknown {
			t.Errorf("%s: it wants %s, and has lost %d messages (unknown: %t)", name, got, lost, unknown)
		}
	}
}

func TestPositionNamesTheMastersMessages(t *testing.T) {
	for runs, want := range map[int]string{10: "1, 3, 5-7", 2: "1, 3-7"} {
		p := alone(t, 7)
		limitedTo(Limits{HeldRanges: runs})(&p.a.rep.cfg)
		p.a.rep.limits = p.a.rep.cfg.Limits
		p.remove(2, 4)
		p.join(SyncPolicy{}, earlier(t, 2))
		if got := describe(p.a.lastOf(opPosition).held); got != want {
			t.Errorf("with %d runs, the Position names %s", runs, got)
		}
		p.b.holds("the mirror has dropped what was consumed", 1)
	}
}

func TestCutTakesPositionsOutOfAList(t *testing.T) {
	list := []backingqueue.Range{{First: 2, Last: 4}, {First: 6, Last: 6}, {First: 8, Last: 11}}
	for first := uint64(0); first < 13; first++ {
		for last := first; last < 13; last++ {
			g := backingqueue.Range{First: first, Last: last}
			if got, want := cut(slices.Clone(list), g), subtract(list, []backingqueue.Range{g}); !slices.Equal(got, want) {
				t.Errorf("without %v: %v, want %v", g, got, want)
			}
		}
	}
}

// The mirror has given the master a lost message, which then leaves the queue.
func TestFoundMessageThatWasRemovedIsNotLost(t *testing.T) {
	for name, remove := range map[string][]byte{
		"acknowledged": encodeRemove(second, 0, 1),
		"purged":       encodeRemove([]backingqueue.Range{{First: 0, Last: 3}}, 0, 3),
	} {
		g := newRig(t, mB, nil)
		g.mirror(3)
		g.hearPosition(0, secondLost)
		g.hear(mA, remove)
		g.succeed(0)
		if lost, _ := g.rep.Losses(); lost != 0 || g.rep.LostPositions() != "" {
			t.Errorf("%s: it has lost %d messages, at %q", name, lost, g.rep.LostPositions())
		}
	}
}

// A removal of a range of positions says nothing about the lost messages in that range. The master names those separately.
func TestRemovalOfARangeDoesNotHideALoss(t *testing.T) {
	g := lackingSecond(t)
	g.hear(mA, encodeRemove([]backingqueue.Range{{First: 1, Last: 3}}, 0, 2))
	g.succeed(0)
	if lost, _ := g.rep.Losses(); lost != 1 {
		t.Errorf("it has lost %d messages, want 1", lost)
	}
}

// masterWithoutSecond has given up the second of three messages, beside mC, which is not synchronised.
func masterWithoutSecond(t *testing.T) *rig {
	g := newRig(t, mB, nil)
	g.mirror(3)
	g.succeed(0)
	g.meetDamage(2)
	return g
}

// A mirror that is like its master keeps the floor if it is promoted, so it must know by then what to ask others for.
func TestLossIsToldBeforeASynchronisationEnds(t *testing.T) {
	g := masterWithoutSecond(t)
	g.must(g.rep.declareComplete([]gm.Member{mC}, 0))
	if told := g.lastOf(opPosition).lost; !told.wants(2) {
		t.Errorf("the mirror was told of the losses %+v", told)
	}
}

// A consumer held the message when the disk lost it, and acknowledges it when all mirrors are synchronised again.
func TestSynchronisedMirrorsHearThatALostMessageWasConsumed(t *testing.T) {
	g := masterWithoutSecond(t)
	g.flush()
	g.must(g.rep.declareComplete([]gm.Member{mC}, 0))
	g.assign(9, 2, mB, 2, mB, mC)
	g.acknowledge(2)
	g.flush()
	wantEqual(t, "positions that the mirror is told to remove", g.lastOf(opRemove).ranges, second)
	wantEqual(t, "messages at those positions", g.lastOf(opRemove).count, 1)
}
