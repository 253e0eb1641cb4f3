package mirror

import (
	"slices"
	"testing"

	"warren/dataplane/gm"
	"warren/dataplane/queue"
	"warren/metadata/state"
)

func TestPurgeGivesLostMessagesUpOnAllCopies(t *testing.T) {
	g := masterWithoutSecond(t)
	g.flush()
	op, err := g.rep.Backing().Remove(runsOf(2, 2), queue.ReasonPurged, 0)
	g.must(err)
	purge := g.sent[len(g.sent)-1]
	g.sync()
	g.progress(g.number, g.number-1)
	g.wants("before the mirrors have stored the purge")
	g.progress(g.number, g.number)
	g.wants("afterwards", "stable 1")
	if lost, _ := g.reopen(mB2).rep.Losses(); op != 1 || lost != 0 {
		t.Errorf("after the operation %d and a restart, %d messages count as lost", op, lost)
	}

	mirror := lackingSecond(t)
	mirror.sync()
	mirror.hear(mA, purge.payload)
	mirror.flush()
	if mirror.persisted[mA] == mirror.from[mA] || mirror.rep.MayRecoverRange(2, 3) {
		t.Errorf("before its disk has synced, the mirror reports message %d of %d and wants %q", mirror.persisted[mA], mirror.from[mA], mirror.rep.LostPositions())
	}
}

func TestPurgeIsDescribedWithWhatItSpared(t *testing.T) {
	p := alone(t, 5)
	p.remove(1, 2, 5)
	got := p.a.rep.DescribePurge()
	if got.Epoch != 1 || got.Next != 6 || !slices.Equal(got.Spared, []state.Span{{Epoch: 1, First: 3, Last: 4}}) {
		t.Errorf("the purge is %+v", got)
	}
}

func TestCopyThatContinuesAfterAMissedPurgeDropsWhatWasPurged(t *testing.T) {
	g := newRig(t, mB2, earlier(t, 5))
	g.must(g.rep.Assign(Assignment{
		Mirrored: true, Status: Running, View: gm.View{Version: 9, Members: []gm.Member{mB2}}, Synchronised: []bool{true}, Master: mB2,
		Epoch: 2, LastLossEpoch: 2, Purge: &state.Purge{Epoch: 1, Next: 9, Spared: []state.Span{{Epoch: 1, First: 2, Last: 3}}},
	}))
	g.must(g.rep.LeaseGrantsExpired(9))
	g.role(Master)
	g.holds("the new master", 2, 3)
}
