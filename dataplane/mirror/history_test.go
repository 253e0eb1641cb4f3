package mirror

import (
	"cmp"
	"reflect"
	"slices"
	"testing"

	"warren/dataplane/gm"
	"warren/dataplane/storage/backingqueue"
	"warren/metadata/state"
)

// mB2 is mB after a restart of its node.
var mB2 = member3("b", 2, 9)

func outdatedCopy(c *Config) { c.Outdated = true }

// reported returns the copy's last event of a kind, or the zero Event.
func (g *rig) reported(kind EventKind) (last Event) {
	for _, e := range g.reports {
		if e.Kind == kind {
			last = e
		}
	}
	return last
}

// rejoin brings mB2 into the view of mA as an unsynchronised mirror, with the losses and late copies of a, and gives it a baseline.
func (g *rig) rejoin(a Assignment, lines []originLine, position op) {
	g.t.Helper()
	a.Mirrored, a.Status, a.Master, a.Epoch = true, Running, mA, position.epoch
	a.View, a.Synchronised = gm.View{Version: 9, Members: []gm.Member{mA, mB2}}, []bool{true, false}
	g.must(g.rep.Assign(a))
	g.must(g.rep.Output(gm.Output{Kind: gm.Joined, Baselines: []gm.Baseline{{Sender: mA}, {Sender: mB2}}}))
	position.members = []gm.Member{mB2}
	g.hear(mA, encodeOrigins(true, lines))
	g.hear(mA, encodePosition(&position))
}

func TestOrderOfHistories(t *testing.T) {
	ascending := []History{
		{Epoch: 1, Next: 9, Held: 1},
		{Epoch: 2, Next: 4},
		{Epoch: 2, Next: 5, Partial: true, Held: 1},
		{Epoch: 2, Next: 5, Partial: true},
		{Epoch: 2, Next: 5, Held: 4},
		{Epoch: 2, Next: 5, Held: 3},
		{Epoch: 2, Next: 6, Partial: true, Held: 5},
	}
	for i, a := range ascending {
		for j, b := range ascending {
			if got := a.Compare(b); got != cmp.Compare(i, j) {
				t.Errorf("%+v against %+v: %d", a, b, got)
			}
		}
	}
}

func TestEndOfALateCopyIsSetAsideBeforeTheCopyIsDeleted(t *testing.T) {
	for name, c := range map[string]struct {
		late state.LateCopy
		why  string // "": nothing is set aside
	}{
		"a disk may have forgotten":        {state.LateCopy{Epoch: 2, Next: 4}, WhyLate},
		"that disk forgot a whole epoch":   {state.LateCopy{Epoch: 3, Next: 4, Behind: true}, WhyLate},
		"only one copy was there":          {state.LateCopy{Epoch: 2, Next: 4, NoPowerLoss: true, Alone: true}, WhyLate},
		"sound copies were compared":       {state.LateCopy{Epoch: 2, Next: 4, NoPowerLoss: true}, WhyUnconfirmed},
		"the copy is no longer":            {state.LateCopy{Epoch: 2, Next: 6}, ""},
		"the copy has seen the next epoch": {state.LateCopy{Epoch: 1, Next: 4}, ""},
	} {
		g := newRig(t, mB2, earlier(t, 5))
		g.must(g.rep.QuarantineLateEnd(c.late))
		var aside []uint64
		if c.why != "" {
			aside = []uint64{4, 5}
		}
		if why := g.reported(SetAside).Detail; why != c.why || !slices.Equal(g.aside, aside) {
			t.Errorf("%s: %v are set aside, because %q", name, g.aside, why)
		}
		if owed := g.label.GiveBack; (owed != nil && owed.Since == 2 && g.label.Messages == 2) != (c.why == WhyLate) {
			t.Errorf("%s: owed to the queue: %+v", name, owed)
		}
	}
}

// The queue has continued after the second of five messages. The master has refused the third, and has got as far as the fourth.
func TestLateMirrorSetsAsideWhatTheMasterCannotAccountFor(t *testing.T) {
	lines := []originLine{{origin: backingqueue.Origin{ID: chX, Ref: 7, Number: 4}, refused: []backingqueue.Range{{First: 3, Last: 3}}}}
	for name, c := range map[string]struct {
		late     state.LateCopy
		outdated bool
		aside    []uint64
		why      string
	}{
		"an ordinary failover":      {},
		"a disk may have forgotten": {late: state.LateCopy{Epoch: 2}, aside: []uint64{4, 5}, why: WhyLate},
		"no disk has forgotten":     {late: state.LateCopy{Epoch: 2, NoPowerLoss: true}, aside: []uint64{5}, why: WhyUnconfirmed},
		"the store was away":        {outdated: true, aside: []uint64{4, 5}, why: WhyLate},
	} {
		g := newRig(t, mB2, earlier(t, 5), func(cfg *Config) { cfg.Outdated = c.outdated })
		g.rejoin(Assignment{Late: c.late}, lines, op{epoch: 2, seq: 3, count: 2, epochs: []epochStart{{1, 1}, {2, 3}}})
		if why := g.reported(SetAside).Detail; why != c.why || !slices.Equal(g.aside, c.aside) {
			t.Errorf("%s: %v are set aside, because %q", name, g.aside, why)
		}
		g.holds(name, 1, 2)
	}
}

func TestDivergedMessagesAreOwedWithTheirEpochs(t *testing.T) {
	g := newRig(t, mB2, earlier(t, 5))
	g.rep.meta.epochs = []epochStart{{1, 1}, {2, 4}}
	g.rejoin(Assignment{LastLossEpoch: 3}, nil, op{epoch: 4, seq: 1, epochs: []epochStart{{4, 1}}})
	want := Quarantine{Why: WhyDiverged, Messages: 5, GiveBack: &GiveBackInfo{Since: 3, Epochs: []state.Span{{Epoch: 1, First: 1, Last: 3}, {Epoch: 2, First: 4, Last: 5}}}}
	if !reflect.DeepEqual(g.label, want) {
		t.Errorf("the set is described as %+v, %+v", g.label, g.label.GiveBack)
	}
}

// The master cannot name what it lacks, so the absence of a message does not prove its removal.
func TestBelowAFloorOnlyWhatTheMasterLacksIsQuarantined(t *testing.T) {
	for name, c := range map[string]struct {
		held  []backingqueue.Range
		aside []uint64
	}{
		"the master names its messages": {[]backingqueue.Range{{First: 1, Last: 2}, {First: 4, Last: 5}}, []uint64{3}},
		"the master's list is coarse":   {[]backingqueue.Range{{First: 1, Last: 5}}, nil},
	} {
		g := newRig(t, mB2, earlier(t, 5))
		g.rejoin(Assignment{LastLossEpoch: 2}, nil, op{
			epoch: 2, seq: 6, oldest: 1, count: 4, held: c.held, epochs: []epochStart{{1, 1}, {2, 6}}, floor: floor{epoch: 2},
		})
		if kept := g.rep.q.Stats().Messages; !slices.Equal(g.aside, c.aside) || kept+g.label.Messages != 5 || g.label.GiveBack == nil {
			t.Errorf("%s: %d messages are kept, and %v are set aside as %+v", name, kept, g.aside, g.label)
		}
	}
}

func TestCopyThatHasNotSeenALossSetsItsOwnMessagesAside(t *testing.T) {
	g := newRig(t, mB2, earlier(t, 5))
	g.rejoin(Assignment{LastLossEpoch: 1}, nil, op{epoch: 1, seq: 4, count: 3, epochs: []epochStart{{1, 1}}, floor: floor{epoch: 1}})
	if !slices.Equal(g.aside, []uint64{4, 5}) {
		t.Errorf("%v are set aside", g.aside)
	}
}

func TestMasterKnowsWhetherItHasMissedAnEpoch(t *testing.T) {
	for name, c := range map[string]struct {
		copy  func() *rig
		self  gm.Member
		epoch uint64
		want  bool
	}{
		"restarted, in the next epoch": {func() *rig { return newRig(t, mB2, earlier(t, 3)) }, mB2, 2, false},
		"restarted, in a later epoch":  {func() *rig { return newRig(t, mB2, earlier(t, 3)) }, mB2, 3, true},
		"outdated":                     {func() *rig { return newRig(t, mB2, earlier(t, 3), outdatedCopy) }, mB2, 2, true},
		"a mirror that has followed":   {func() *rig { g := newRig(t, mB, nil); g.mirror(3); return g }, mB, 3, false},
	} {
		g := c.copy()
		g.must(g.rep.Assign(Assignment{
			Mirrored: true, Status: Running, View: gm.View{Version: 9, Members: []gm.Member{c.self}},
			Synchronised: []bool{true}, Master: c.self, Epoch: c.epoch, LastLossEpoch: c.epoch,
		}))
		g.must(g.rep.LeaseGrantsExpired(9))
		g.closed(mA)
		g.role(Master)
		if got := g.terms[0].MissedEpochs; got != c.want {
			t.Errorf("%s: missed: %t", name, got)
		}
	}
}

// A mirror holds the positions 1 and 2 of an earlier membership and has got 5 since its baseline, when the queue goes down.
func TestCopyInTheReserveIsPartialAndAStreamEndsAtItsGap(t *testing.T) {
	for isStream, want := range map[bool]History{
		false: {Epoch: 1, Next: 6, Partial: true, Held: 3},
		true:  {Epoch: 1, Next: 3, Partial: true, Held: 2},
	} {
		kind := func(c *Config) { c.Log = isStream }
		g := newRig(t, mB2, earlier(t, 2), kind)
		if got := g.rep.History(); got != (History{Epoch: 1, Next: 3, Held: 2}) {
			t.Errorf("the history of a whole copy: %+v", got)
		}
		lines := []originLine{{origin: backingqueue.Origin{ID: chX, Ref: 1, Number: 4}}}
		g.rejoin(Assignment{}, lines, op{epoch: 1, seq: 5, count: 4, epochs: []epochStart{{1, 1}}})
		g.hear(mA, pubOp(5, 5, "m5"))
		g = g.reopen(member3("b", 3, 12), kind)
		g.must(g.rep.AcceptReserve())
		if got := g.rep.History(); got != want {
			t.Errorf("stream: %t: history %+v, want %+v", isStream, got, want)
		}
	}
}

// The copy has a floor from a promotion that the master's history does not contain. The master's table has forgotten the first epoch.
func TestOnlyTheMastersFloorLimitsWhatACopyKeeps(t *testing.T) {
	g := newRig(t, mB2, earlier(t, 5))
	g.rep.meta.epochs, g.rep.meta.floor = []epochStart{{1, 1}, {2, 3}, {3, 6}}, floor{epoch: 3}
	g.rejoin(Assignment{}, nil, op{epoch: 4, seq: 6, oldest: 1, count: 5, epochs: []epochStart{{2, 3}, {4, 6}}})
	g.holds("the copy", 1, 2, 3, 4, 5)
}

func TestWhichCopiesMayHoldLostMessages(t *testing.T) {
	for name, c := range map[string]struct {
		outdated bool
		wanted   uint64
		want     bool
	}{
		"an ordinary copy":                       {},
		"an outdated copy that was not compared": {outdated: true, want: true},
		"a copy that has a wanted message":       {wanted: 5, want: true},
		"a copy that lacks the wanted message":   {wanted: 6},
	} {
		g := newRig(t, mB2, earlier(t, 5), func(cfg *Config) { cfg.Outdated = c.outdated })
		g.rep.meta.unreconciled, g.rep.meta.lost.wanted = true, newPositionSet(span(c.wanted, c.wanted+1))
		if got := g.rep.MayHoldLostMessages(); got != c.want {
			t.Errorf("%s: %t", name, got)
		}
	}
}
