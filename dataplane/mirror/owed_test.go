package mirror

import (
	"testing"

	"warren/dataplane/backingqueue"
	"warren/dataplane/gm"
)

var (
	second     = []backingqueue.Range{{First: 2, Last: 2}}
	secondLost = lostMessages{shortfall: shortfall{messages: 1}, wanted: second}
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
	g.must(g.rep.GrantsClear(9))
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
			if held := g.rep.Store().Stats().Messages; held != 2 || lost != c.lost || more || g.rep.Wants(2, 3) != (c.lost > 0) {
				t.Errorf("it holds %d messages and has lost %d (perhaps more: %t), at %q", held, lost, more, g.rep.LostPositions())
			}
			whole := newRig(t, mB, nil)
			whole.mirror(3)
			if kept, err := whole.rep.keepShared(g.lastOf(opPosition), nil); kept != 3 || err != nil {
				t.Errorf("a whole copy keeps %d of its 3 messages under the new master (%v)", kept, err)
			}
		})
	}
}

// A copy that has missed operations cannot tell consumed messages from lost ones, though it was synchronised before.
func TestMirrorWithAGapStillSetsAFloor(t *testing.T) {
	g := lackingSecond(t)
	g.assign(3, 1, mA, 1, mA, mB, mC)
	g.must(g.rep.Output(gm.Output{Kind: gm.BaselineRaised, Sender: mA}))
	g.hearPosition(3, secondBack, mB)
	g.succeed(2)
	if f := g.lastOf(opPosition).floor; f.epoch != 2 {
		t.Errorf("the floor is %+v", f)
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

func TestPurgeDoesNotHideALoss(t *testing.T) {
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
	g.must(g.rep.endRun([]gm.Member{mC}, flagOver))
	if told := g.lastOf(opPosition).lost; !told.wants(2) {
		t.Errorf("the mirror was told of the losses %+v", told)
	}
}

// A consumer held the message when the disk lost it, and acknowledges it when all mirrors are synchronised again.
func TestSynchronisedMirrorsHearThatALostMessageWasConsumed(t *testing.T) {
	g := masterWithoutSecond(t)
	g.flush()
	g.must(g.rep.endRun([]gm.Member{mC}, flagOver))
	g.assign(9, 2, mB, 2, mB, mC)
	g.must(g.rep.Backing().Consumed(2))
	g.flush()
	if told := g.lastOf(opPosition).lost; told.found != 1 || told.wants(2) {
		t.Errorf("the mirror was told of the losses %+v", told)
	}
}
