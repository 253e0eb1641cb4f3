package mirror

import (
	"testing"

	"warren/dataplane/gm"
	"warren/metadata/state"
)

// meetDamage has a reader find that the disk has lost a message.
func (g *rig) meetDamage(seq uint64) {
	g.t.Helper()
	g.sync()
	g.must(g.store.Corrupt(simQueue, seq))
	if _, _, err := g.rep.Store().Get(seq); err == nil {
		g.t.Fatalf("message %d can be read", seq)
	}
	g.must(g.rep.DiskDamaged())
}

// reopen is the copy after a restart of its node.
func (g *rig) reopen(self gm.Member, configure ...func(*Config)) *rig {
	g.t.Helper()
	g.sync()
	g.must(g.rep.Close())
	return newRig(g.t, self, g.store, configure...)
}

// The queue went down while this copy waited for a baseline. An operator who promotes it was told how much it holds.
func TestCopyOfAQueueThatIsDownKeepsItsMessages(t *testing.T) {
	b2, b3 := member3("b", 2, 9), member3("b", 3, 12)
	rejoin := func(g *rig) *rig {
		g = g.reopen(b2)
		g.assign(9, 1, mA, 1, mA, b2)
		g.must(g.rep.Output(gm.Output{Kind: gm.Joined, Baselines: []gm.Baseline{{Sender: mA}, {Sender: b2}}}))
		return g
	}
	for name, c := range map[string]struct {
		before func(*rig) *rig
		held   int
	}{
		"it had met damage":            {func(g *rig) *rig { g.meetDamage(2); g.assign(2, 1, mA, 1, mA, mB); return g }, 2},
		"it had just joined":           {rejoin, 3},
		"it had joined for its repair": {func(g *rig) *rig { g.meetDamage(2); return rejoin(g) }, 2},
	} {
		g := newRig(t, mB, nil)
		g.mirror(3)
		g = c.before(g).reopen(b3)
		g.must(g.rep.Assign(Assignment{
			Mirrored: true, Status: Running, View: gm.View{Version: 12, Members: []gm.Member{b3}},
			Synchronised: []bool{true}, Master: b3, Epoch: 2, LastLossEpoch: 2,
		}))
		g.must(g.rep.LeaseGrantsExpired(12))
		g.role(Master)
		if held := g.rep.Store().Stats().Messages; held != c.held {
			t.Errorf("%s: it goes on with %d messages, want %d", name, held, c.held)
		}
		if f := g.rep.meta.floor; f != (floor{}) {
			t.Errorf("%s: the floor %+v keeps other copies from giving it what it lacks", name, f)
		}
	}
}

// The master fails before a mirror's report of damage is committed. The mirror has followed the stream, and takes over.
func TestLastMirrorTakesOverWithItsDamage(t *testing.T) {
	g := newRig(t, mB, nil)
	g.mirror(3)
	g.meetDamage(2)
	if report, ok := g.proposed[len(g.proposed)-1].(*state.MirrorUnsynchronised); !ok || !report.UnlessLast {
		t.Fatalf("it proposed %+v", g.proposed)
	}
	g.hear(mA, pubOp(4, 4, "m4"))
	g.assign(3, 2, mB, 1, mB)
	g.closed(mA)
	g.role(Master)
	lost, more := g.rep.Losses()
	if held := g.rep.Store().Stats().Messages; held != 3 || lost != 1 || more || !g.rep.MayRecoverRange(2, 3) {
		t.Errorf("it holds %d messages and has lost %d (perhaps more: %t), at %q", held, lost, more, g.rep.LostPositions())
	}
}

// The message that the disk has lost was consumed while the copy was repaired.
func TestRepairedCopyForgetsItsDamage(t *testing.T) {
	g := newRig(t, mB, nil)
	g.mirror(3)
	g.meetDamage(2)
	g.assign(2, 1, mA, 1, mA, mB)
	g.hear(mA, encodeOrigins(true, nil))
	g.hear(mA, encodePosition(&op{epoch: 1, seq: 4, count: 2, members: []gm.Member{mB}, epochs: []epochStart{{1, 1}}}))
	g.hear(mA, encodeSyncEnd(1, flagOver, []gm.Member{mB}))
	g.assign(2, 1, mA, 2, mA, mB)
	g.assign(3, 2, mB, 1, mB)
	g.closed(mA)
	g.role(Master)
	if lost, _ := g.rep.Losses(); lost != 0 || g.rep.LostPositions() != "" {
		t.Errorf("it has lost %d messages, at %q", lost, g.rep.LostPositions())
	}
}

// A copy is named master after a reader has met damage, and before it is told of that.
func TestCopyWithUntoldDamageLeavesTheQueueToAWholeOne(t *testing.T) {
	g := newRig(t, mB, nil)
	g.mirror(3)
	g.sync()
	g.must(g.store.Corrupt(simQueue, 2))
	if _, _, err := g.rep.Store().Get(2); err == nil {
		t.Fatal("the message can be read")
	}
	g.assign(3, 2, mB, 2, mB, member3("c", 1, 3))
	g.closed(mA)
	g.must(g.rep.LeaseGrantsExpired(3))
	g.role(Promoting)
}

// A consumer holds a message that the next master's disk has lost.
func TestAcknowledgedMessageIsNotLost(t *testing.T) {
	g := newRig(t, mB, nil)
	g.mirror(3)
	g.meetDamage(2)
	g.assign(3, 2, mB, 1, mB)
	g.closed(mA)
	g.role(Master)
	g.acknowledge(2)
	if lost, _ := g.rep.Losses(); lost != 0 || g.rep.MayRecoverRange(2, 3) {
		t.Errorf("it has lost %d messages, at %q", lost, g.rep.LostPositions())
	}
}

// The copy that gives lost messages back fails after the first of them. Nobody would ask for that one again.
func TestQueueLearnsOfMessagesFromAnInterruptedRetrieval(t *testing.T) {
	g := newRig(t, mB, nil)
	g.mirror(3)
	first, _, err := g.rep.Store().Get(1)
	g.must(err)
	g.meetDamage(1)
	g.meetDamage(2)
	giver := member3("c", 1, 4)
	g.assign(3, 2, mB, 1, mB, giver)
	g.closed(mA)
	g.role(Master)
	g.askFor(giver, 1)
	found := syncMessage{kind: syncFound, epoch: 2, to: 1, count: 1}
	g.must(g.rep.SyncMessage(giver.Node, giver.Incarnation, appendEntry(found.encode(), &first)))
	g.wants("the first batch has come", "restored 1")
	g.synced = nil
	g.must(g.rep.LinkDown(giver.Node, giver.Incarnation))
	g.wants("the link has ended")
	if g.rep.MayRecoverRange(1, 2) || !g.rep.MayRecoverRange(2, 3) {
		t.Errorf("it wants %q", g.rep.LostPositions())
	}
	g.must(g.rep.SyncTick())
	if len(g.synced) != 1 || !g.rep.Retrieving() {
		t.Errorf("it has asked for the rest %d times", len(g.synced))
	}
}

// The master has vouched for a mirror, whose disk loses a message before that is committed.
func TestLateRecordDoesNotMakeADamagedMirrorWhole(t *testing.T) {
	g := newRig(t, mB, nil)
	g.mirror(3)
	g.assign(2, 1, mA, 1, mA, mB)
	g.meetDamage(2)
	g.hear(mA, encodeOrigins(true, nil))
	g.hear(mA, encodePosition(&op{epoch: 1, seq: 4, oldest: 1, count: 3, members: []gm.Member{mB}, epochs: []epochStart{{1, 1}}}))
	g.proposed = nil
	g.assign(2, 1, mA, 2, mA, mB)
	g.holds("the mirror", 1, 3)
	if g.rep.Synchronised() || len(g.proposed) != 1 {
		t.Fatalf("it counts as synchronised: %v; it proposes %v", g.rep.Synchronised(), g.proposed)
	}
	if _, objects := g.proposed[0].(*state.MirrorUnsynchronised); !objects {
		t.Errorf("it proposes %T", g.proposed[0])
	}
}

// The report lets the metadata keep this copy as the last resort, in case the other copy is not whole either.
func TestRestartedCopyThatIsNamedMasterReportsThatItKnowsItsDamage(t *testing.T) {
	g := newRig(t, mB, nil)
	g.mirror(3)
	g.meetDamage(2)
	g = g.reopen(mB2)
	g.must(g.rep.Assign(Assignment{
		Mirrored: true, Status: Running, View: gm.View{Version: 12, Members: []gm.Member{mB2}},
		Synchronised: []bool{true}, Master: mB2, Epoch: 2, Recovering: true,
	}))
	g.must(g.rep.LeaseGrantsExpired(12))
	g.role(Promoting)
	if len(g.proposed) != 1 {
		t.Fatalf("the copy proposes %+v", g.proposed)
	}
	if report, ok := g.proposed[0].(*state.MirrorUnsynchronised); !ok || !report.UnlessLast {
		t.Errorf("the copy proposes %+v", g.proposed[0])
	}
}
