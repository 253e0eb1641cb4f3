package mirror

import (
	"slices"
	"testing"

	"warren/dataplane/gm"
	"warren/dataplane/queue"
	"warren/dataplane/storage/backingqueue"
	"warren/metadata/state"
)

func askingMaster(t *testing.T, positions ...uint64) *rig {
	g := newRig(t, mA, nil)
	g.assign(2, 1, mA, 1, mA, mB)
	var wanted []backingqueue.Range
	for _, seq := range positions {
		wanted = append(wanted, backingqueue.Range{First: seq, Last: seq})
	}
	g.rep.meta.lost.add(shortfall{messages: uint64(len(wanted))}, wanted)
	g.askFor(mB, slices.Min(positions))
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

// foundSecond is a mirror's answer that brings back the message at position 2.
func foundSecond(epoch uint64) []byte {
	found := syncMessage{kind: syncFound, epoch: epoch, to: 2, count: 1}
	return appendEntry(found.encode(), &backingqueue.Entry{Seq: 2, Ref: 1, Number: 2, Message: msgOf("m2")})
}

// askingForSecond is a master that has lost the second of three messages, as its synchronised mirror mB has, and asks mC for it.
func askingForSecond(t *testing.T) *rig {
	g := alone(t, 3).a
	g.meetDamage(2)
	g.assign(2, 1, mA, 2, mA, mB, mC)
	g.askFor(mC, 2)
	return g
}

func TestLostMessageIsTakenOnlyFromTheMirrorThatWasAsked(t *testing.T) {
	g := askingForSecond(t)
	g.must(g.rep.SyncMessage(mB.Node, mC.Incarnation, foundSecond(1)))
	g.must(g.rep.SyncMessage(mC.Node, mC.Incarnation+1, foundSecond(1)))
	g.must(g.rep.SyncMessage(mC.Node, mC.Incarnation, foundSecond(2)))
	g.holds("after the answers of another node, incarnation and epoch", 1, 3)
	if n := g.rep.RecoverableCount(); n != 1 {
		t.Errorf("%d messages are wanted", n)
	}
	g.must(g.rep.SyncMessage(mC.Node, mC.Incarnation, foundSecond(1)))
	g.holds("after the answer", 1, 2, 3)
}

func TestOtherMirrorsStopCountingWhenALostMessageReturns(t *testing.T) {
	g := askingForSecond(t)
	g.proposed = nil
	g.must(g.rep.SyncMessage(mC.Node, mC.Incarnation, foundSecond(1)))
	for m, want := range map[gm.Member]bool{mA: false, mB: true, mC: false} {
		if got := slices.ContainsFunc(g.proposed, func(c state.Command) bool { return unsynchronised(c, m) }); got != want {
			t.Errorf("%s is reported as unsynchronised: %t", m.Node, got)
		}
	}
}

// A mirror's offer covers the positions below its baseline. For a later position it needs a new baseline.
func TestJoinerBeginsAnewOnlyForALossThatItsOfferWouldMiss(t *testing.T) {
	for lost, want := range map[uint64]bool{3: false, 4: true} {
		p := newPair(t, 3, SyncPolicy{}, nil)
		p.a.publish(4, queue.PublishStored)
		p.a.meetDamage(lost)
		p.a.flush()
		anew := false
		for _, m := range p.a.sent[p.heard:] {
			anew = anew || slices.ContainsFunc(m.ops, func(o op) bool { return o.code == opPosition && slices.Contains(o.members, p.self) })
		}
		if anew != want {
			t.Errorf("position %d is lost, and the mirror gets a new baseline: %t", lost, anew)
		}
	}
}

// A backlog returns faster than the disk takes it, so the master asks for more only when it has stored what has come.
func TestRetrievalWaitsForTheMastersDisk(t *testing.T) {
	g := alone(t, 3).a
	limits := Limits{UnstoredBytes: 1}.WithDefaults()
	g.rep.limits = &limits
	g.meetDamage(2)
	g.meetDamage(3)
	g.assign(2, 1, mA, 1, mA, mC)
	g.askFor(mC, 2)
	g.synced = nil
	g.must(g.rep.SyncMessage(mC.Node, mC.Incarnation, foundSecond(1)))
	early := len(g.synced)
	g.sync()
	if early != 0 || len(g.synced) != 1 {
		t.Errorf("the master has asked %d times before its sync, and %d times in all", early, len(g.synced))
	}
}

func TestGiverIsNotSynchronisedWhileItHasLostMessages(t *testing.T) {
	g := askingForSecond(t)
	g.must(g.rep.declareComplete([]gm.Member{mC}, 0))
	proposed := func() bool {
		g.settled()
		return slices.ContainsFunc(g.proposed, func(c state.Command) bool { _, is := c.(*state.MirrorSynchronised); return is })
	}
	if proposed() {
		t.Error("the mirror is proposed as synchronised, and could be deleted with the message")
	}
	g.must(g.rep.SyncMessage(mC.Node, mC.Incarnation, foundSecond(1)))
	if !proposed() {
		t.Error("the mirror is not proposed after it has given the message back")
	}
}
