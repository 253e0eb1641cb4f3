package mirror

import (
	"strings"
	"testing"
)

// waitsFor fails unless operators are told that the synchronisation of a node's mirror waits for a cause that contains a text.
func (g *rig) waitsFor(node, cause string) {
	g.t.Helper()
	if s := g.rep.SyncState(); s.Node != node || !strings.Contains(s.Cause, cause) || (cause == "") != (s.Cause == "") {
		g.t.Errorf("the synchronisation of %q waits for %q, want %q and %q", s.Node, s.Cause, node, cause)
	}
}

func TestMasterSaysWhatASynchronisationWaitsFor(t *testing.T) {
	p := alone(t, 4)
	if p.a.rep.SyncPending() {
		t.Error("a master without mirrors has a synchronisation pending")
	}
	p.a.waitsFor("", "")
	p.join(SyncPolicy{Automatic: true}, nil)
	p.a.waitsFor("b", "does not say which messages it holds")
	p.offers()
	p.a.waitsFor("b", "")
	batches := steps(p.a)
	p.a.waitsFor("b", "does not take what it is sent")
	before := p.a.rep.SyncState().Steps
	p.take(batches)
	if p.a.rep.SyncState().Steps <= before {
		t.Error("the mirror's answer does not count as progress")
	}
	p.b.sync()
	p.take(nil)
	p.take(steps(p.a))
	p.a.waitsFor("b", "has not stored the end")
	p.a.progress(p.a.number, p.a.number)
	p.a.waitsFor("b", "the metadata have not recorded")
	p.a.assign(9, 1, mA, 2, mA, p.self)
	p.a.waitsFor("", "")
}

func TestMasterSaysWhyAMirrorWasLeftOutOfASynchronisation(t *testing.T) {
	p := newPair(t, 4, SyncPolicy{Automatic: true}, nil)
	for range 2 * stalledTicks {
		p.a.rep.SyncSending(p.self.Node, p.self.Incarnation)
		p.a.must(p.a.rep.SyncTick())
		p.a.waitsFor("b", "does not say which messages it holds")
	}
	for range stalledTicks {
		p.a.rep.SyncSending(p.self.Node, p.self.Incarnation+1)
		p.a.rep.SyncSending("c", p.self.Incarnation)
		p.a.must(p.a.rep.SyncTick())
	}
	p.a.waitsFor("b", "left out, because it does not answer")
}

func TestNothingWaitsForAMirrorThatNobodyAsksToFill(t *testing.T) {
	p := newPair(t, 4, SyncPolicy{}, nil)
	p.offers()
	p.take(steps(p.a))
	p.a.waitsFor("", "")
}

func TestMasterSaysWhatLostMessagesWaitFor(t *testing.T) {
	g := askingForSecond(t)
	g.waitsFor("c", "does not send the lost messages")
	g.must(g.rep.LinkDown(mC.Node, mC.Incarnation))
	g.waitsFor("c", "the link is down")
}
