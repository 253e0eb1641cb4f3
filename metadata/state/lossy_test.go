package state

import (
	"reflect"
	"testing"
)

func TestMirrorThatWasNotFollowingWithdraws(t *testing.T) {
	m, id := afterLoss(t)
	withdrawal := &ReportFollowing{Queue: id, Epoch: 2, Node: "b", Incarnation: 1}
	m.refused(&ReportFollowing{Queue: id, Epoch: 1, Node: "b", Incarnation: 1}, ErrStale)
	m.refused(&ReportFollowing{Queue: id, Epoch: 2, Node: "a", Incarnation: 1}, ErrStale)
	m.ok(withdrawal)
	m.expect(id, "down a e2: a/ b. last:a")
	m.refused(withdrawal, ErrStale)
	m.up8("a", 2)
	m.ok(&RecoverQueue{Queue: id, Epoch: 2, Node: "a", Incarnation: 2})
	if q := m.queue(id); q.Master != "a" || q.LastLossEpoch != 0 || q.LossyPromotion != nil || q.PromotionUndo != nil {
		t.Errorf("%s continues with %+v and %+v", show(q), q.LossyPromotion, q.PromotionUndo)
	}
}

func TestNextMirrorIsPromotedAfterAWithdrawal(t *testing.T) {
	m := newMachine8(t, "a", "b", "c")
	id := unsynchronisedMirror(m, `{"ha-mode":"all"}`)
	m.down(ReasonFailure, "a")
	m.ok(&ReportFollowing{Queue: id, Epoch: 2, Node: "b", Incarnation: 1})
	m.expect(id, "running c e3: c+ a/ b. loss:3")
	m.expectThat(id, "holders", isHolder, "a b")
	if got := *m.queue(id).LossyPromotion; got != (LossyPromotion{Predecessor: "a"}) {
		t.Errorf("the promotion is %+v", got)
	}
	m.ok(&ReportFollowing{Queue: id, Epoch: 3, Node: "c", Incarnation: 1})
	m.expect(id, "down a e3: a/ b. c. last:a")
}

// The promotion has taken the copy off the list, although it has not quarantined its late end.
func TestLateCopyThatWithdrawsIsLateAgain(t *testing.T) {
	m := newMachine8(t, "a", "b", "c")
	m.policy("ha", "^", haTwo)
	id := m.declare("q", "a").ID
	m.down(ReasonFailure, "a", "b")
	m.up8("a", 2)
	m.ok(&RecoverQueue{Queue: id, Epoch: 1, Node: "a", Incarnation: 2, Next: 5})
	m.ok(&MasterActing{Queue: id, Epoch: 2, Node: "a", Incarnation: 2})
	m.up8("b", 2)
	m.ready(id, "b")
	late := m.queue(id).LateCopies
	m.down(ReasonFailure, "a")
	m.ok(&ReportFollowing{Queue: id, Epoch: 3, Node: "b", Incarnation: 2})
	if got := m.queue(id).LateCopies; len(late) != 1 || !reflect.DeepEqual(got, late) || len(m.queue(id).FormerLateCopies) > 0 {
		t.Errorf("the late copies were %+v, and are %+v", late, got)
	}
}

func TestOnlyAReportOfFollowingClosesTheGapOfItsOwnPromotion(t *testing.T) {
	m, id := afterLoss(t)
	wantGap := func(when string, want uint64) {
		t.Helper()
		if got := m.queue(id).LastGapEpoch(); got != want {
			t.Errorf("%s, the last gap is in epoch %d, want %d", when, got, want)
		}
	}
	m.ok(&MasterActing{Queue: id, Epoch: 2, Node: "b", Incarnation: 1})
	wantGap("without a report", 2)
	m.up8("a", 2)
	m.ready(id, "a")
	m.down(ReasonFailure, "b")
	m.ok(&ReportFollowing{Queue: id, Epoch: 3, Node: "a", Incarnation: 2, Following: true})
	wantGap("after the report for a second promotion", 2)
	m.refused(&ReportFollowing{Queue: id, Epoch: 3, Node: "a", Incarnation: 2}, ErrStale)

	m, id = afterLoss(t)
	m.ok(&ReportFollowing{Queue: id, Epoch: 2, Node: "b", Incarnation: 1, Following: true})
	wantGap("after the report", 0)
}

func TestFallbackThatWasNotFollowingWithdraws(t *testing.T) {
	m := newMachine8(t, "a", "b", "c")
	id := unsynchronisedMirror(m, `{"ha-mode":"all"}`)
	m.ok(&NodesDown{Nodes: []DownNode{{Node: "a", Incarnation: 1, Reason: ReasonFailure, Answers: true}}})
	for _, step := range [][2]string{{"b", "c"}, {"c", ""}} {
		m.ok(&ReportFollowing{Queue: id, Epoch: 1, Node: step[0], Incarnation: 1})
		if got := m.queue(id).Fallback(); got != step[1] {
			t.Errorf("after %s has withdrawn, the fallback is %q", step[0], got)
		}
	}
}

func TestPromotionIsRecordedOnlyWithItsFeatureFlag(t *testing.T) {
	m := &machine{t: t, s: New()}
	m.ok(&InitCluster{ID: "id", Name: "test", User: "guest", Features: floorFeatures})
	m.up8("a", 1)
	m.up8("b", 1)
	id := unsynchronisedMirror(m, haTwo)
	m.down(ReasonFailure, "a")
	if q := m.queue(id); q.LossyPromotion != nil || q.PromotionUndo != nil || q.AwaitsFollowingReport() || q.LastGapEpoch() != 2 {
		t.Errorf("%s has %+v and %+v", show(q), q.LossyPromotion, q.PromotionUndo)
	}
}

func TestPromotionIsTakenBackIfItsCopyFailsBeforeItHasAnswered(t *testing.T) {
	for name, fail := range map[string]func(m *machine, id uint64){
		"its node": func(m *machine, _ uint64) { m.down(ReasonFailure, "b") },
		"the copy": func(m *machine, id uint64) {
			b, _ := m.queue(id).Member("b")
			m.ok(&MirrorUnsynchronised{Queue: id, Node: "b", Incarnation: 1, JoinIndex: b.JoinIndex})
		},
	} {
		m := newMachine8(t, "a", "b", "c")
		id := unsynchronisedMirror(m, `{"ha-mode":"all"}`)
		m.down(ReasonFailure, "a")
		fail(m, id)
		m.ok(&ReportFollowing{Queue: id, Epoch: 3, Node: "c", Incarnation: 1})
		if q := m.queue(id); q.Status != QueueDown || !q.Vouches("a") || q.Vouches("b") || q.LastLossEpoch != 0 {
			t.Errorf("after %s has failed, the queue is %s", name, show(q))
		}
	}
}

func TestPromotionIsFinalOnceItsCopyWillAct(t *testing.T) {
	for _, answer := range []func(id uint64) Command{
		func(id uint64) Command { return &MasterActing{Queue: id, Epoch: 2, Node: "b", Incarnation: 1} },
		func(id uint64) Command {
			return &ReportFollowing{Queue: id, Epoch: 2, Node: "b", Incarnation: 1, Following: true}
		},
	} {
		m, id := afterLoss(t)
		m.ok(answer(id))
		m.refused(&ReportFollowing{Queue: id, Epoch: 2, Node: "b", Incarnation: 1}, ErrStale)
		m.down(ReasonFailure, "b")
		m.expect(id, "down b e2: a/ b/ last:b loss:2")
	}
}

// Node b was following, but has died before it stored its epoch. Node c has left the view later, with an older content.
func TestCopyThatHasWithdrawnIsTheLastChoiceForAContinuationWithLoss(t *testing.T) {
	m := newMachine8(t, "a", "b", "c")
	id := unsynchronisedMirror(m, `{"ha-mode":"all"}`)
	m.down(ReasonFailure, "a")
	m.ok(&ReportFollowing{Queue: id, Epoch: 2, Node: "b", Incarnation: 1, Following: true})
	m.down(ReasonFailure, "b")
	m.ok(&ReportFollowing{Queue: id, Epoch: 3, Node: "c", Incarnation: 1})
	m.up8("b", 2)
	b, _ := m.queue(id).Member("b")
	m.ok(&MirrorUnsynchronised{Queue: id, Node: "b", Incarnation: 2, JoinIndex: b.JoinIndex, Written: true})
	if q := m.queue(id); q.Status != QueueRunning || q.Master != "b" {
		t.Errorf("the queue is %s", show(q))
	}
}

func TestStandInThatWithdrawsIsAStandInAgain(t *testing.T) {
	m, id := withStandIn(t, "a", "b", "c")
	m.down(ReasonFailure, "a")
	m.ok(&ReportFollowing{Queue: id, Epoch: 2, Node: "c", Incarnation: 1})
	if c, _ := m.queue(id).Member("c"); !c.Temporary {
		t.Errorf("the stand-in has become %+v", c)
	}
}

func TestNoteOfReturnedMessagesDoesNotOutliveALoss(t *testing.T) {
	m := newMachine8(t, "a", "b", "c")
	id := unsynchronisedMirror(m, haTwo)
	giver, first := NodeIncarnation{"c", 1}, []Span{{Epoch: 1, First: 1, Last: 5}}
	m.ok(&GiveBack{Queue: id, GiveBackNode: giver})
	m.ok(&GiveBack{Queue: id, GiveBackNode: giver, Spans: first})
	m.down(ReasonFailure, "a")
	m.refused(&GiveBack{Queue: id, GiveBackNode: giver, Spans: []Span{{Epoch: 1, First: 6, Last: 9}}}, ErrStale)
	if got := m.queue(id).GivenBack; got != nil {
		t.Errorf("after a loss, %v count as returned", got)
	}
}

// Node b has answered that it was following, and has died. Only if it had not stored its epoch does node a still have all that is missing.
func TestUnusedPromotionLeavesItsPredecessorToTheNext(t *testing.T) {
	for unused, want := range map[bool]LossyPromotion{true: {Predecessor: "a"}, false: {Predecessor: "b", EarlierLossEpoch: 2}} {
		m, id := afterLoss(t)
		m.ok(&ReportFollowing{Queue: id, Epoch: 2, Node: "b", Incarnation: 1, Following: true})
		m.down(ReasonFailure, "b")
		m.up8("b", 2)
		b, _ := m.queue(id).Member("b")
		m.ok(&MirrorUnsynchronised{Queue: id, Node: "b", Incarnation: 2, JoinIndex: b.JoinIndex, Written: true, BeforeLastLoss: unused})
		if q := m.queue(id); q.LastLossEpoch != 3 || *q.LossyPromotion != want {
			t.Errorf("%s has %+v, want %+v", show(q), q.LossyPromotion, want)
		}
	}
}
