package state

import "testing"

func isHolder(m Member) bool { return m.Holder }

// afterLoss returns a queue whose master a has failed, and whose unsynchronised mirror b has been promoted.
func afterLoss(t *testing.T) (*machine, uint64) {
	m := newMachine8(t, "a", "b", "c")
	id := unsynchronisedMirror(m, haTwo)
	m.down(ReasonFailure, "a")
	m.expect(id, "running b e2: b+ a/ loss:2")
	m.expectThat(id, "holders", isHolder, "a")
	return m, id
}

func TestHolderKeepsItsPlaceDespiteAReplacement(t *testing.T) {
	m, id := afterLoss(t)
	m.ok(&ReplaceMirror{Queue: id, Node: "a"})
	m.ready(id, "c")
	m.synchronised(id, "c")
	m.expect(id, "running b e2: b+ c+ a/ loss:2")
	m.refused(&ReplaceMirror{Queue: id, Node: "a"}, ErrStale)
	m.up8("a", 2)
	m.ready(id, "a")
	m.synchronised(id, "a")
	m.expect(id, "running b e2: b+ c+ loss:2")
}

func TestHolderKeepsItsPlaceAndARingWithoutAPolicy(t *testing.T) {
	m, id := afterLoss(t)
	m.ok(&ClearPolicy{Vhost: "/", Name: "ha"})
	m.up8("a", 2)
	m.ready(id, "a")
	if q := m.queue(id); q.Mirrored() || !q.HasRing() {
		t.Errorf("%s is mirrored: %t, and has a ring: %t", show(q), q.Mirrored(), q.HasRing())
	}
	m.synchronised(id, "a")
	m.expect(id, "running b e2: b+ loss:2")
	if m.queue(id).HasRing() {
		t.Error("the queue keeps its ring")
	}
}

func TestReadmittedCopyLeavesWhenItIsSynchronised(t *testing.T) {
	m := newMachine8(t, "a", "b", "c")
	m.policy("ha", "^", haTwo)
	id := m.declare("q", "a").ID
	m.refused(&ReadmitCopy{Queue: id, Node: "b", Incarnation: 1}, ErrStale)
	m.refused(&ReadmitCopy{Queue: id, Node: "c", Incarnation: 2}, ErrStale)
	m.ok(&ReadmitCopy{Queue: id, Node: "c", Incarnation: 1})
	m.ready(id, "c")
	m.expect(id, "running a e1: a+ b+ c-")
	m.synchronised(id, "c")
	m.expect(id, "running a e1: a+ b+")
}

// A late copy that stayed in Queue.LateCopies after it has lost its place would ask for that place again and again.
func TestLateCopyIsForgottenBeforeItLosesItsPlace(t *testing.T) {
	m := newMachine8(t, "a", "b")
	m.policy("ha", "^", haTwo)
	id := m.declare("q", "a").ID
	m.down(ReasonFailure, "a", "b")
	m.up8("a", 2)
	m.ok(&RecoverQueue{Queue: id, Epoch: 1, Node: "a", Incarnation: 2, Next: 5})
	m.ok(&MasterActing{Queue: id, Epoch: 2, Node: "a", Incarnation: 2})
	m.ok(&ClearPolicy{Vhost: "/", Name: "ha"})
	m.up8("b", 2)
	m.ok(&ReadmitCopy{Queue: id, Node: "b", Incarnation: 2})
	m.ready(id, "b")
	m.synchronised(id, "b")
	if q := m.queue(id); len(q.Members) != 1 || len(q.LateCopies) > 0 {
		t.Errorf("%s has the late copies %v", show(q), q.LateCopies)
	}
}

func TestOneNodeGivesBackAtATime(t *testing.T) {
	m, id := afterLoss(t)
	b, c := NodeIncarnation{"b", 1}, NodeIncarnation{"c", 1}
	m.ok(&GiveBack{Queue: id, GiveBackNode: c})
	m.ok(&GiveBack{Queue: id, GiveBackNode: c, Spans: []Span{{1, 3, 4}}})
	m.refused(&GiveBack{Queue: id, GiveBackNode: b}, ErrInUse)
	m.ok(&GiveBack{Queue: id, GiveBackNode: c, Spans: []Span{{1, 5, 6}}, Done: true})
	m.ok(&GiveBack{Queue: id, GiveBackNode: b, Done: true})
	m.ok(&GiveBack{Queue: id, GiveBackNode: c})
	m.down(ReasonFailure, "c")
	m.ok(&GiveBack{Queue: id, GiveBackNode: b})
	if q := m.queue(id); len(q.GivenBack) != 1 || !q.IsReturnedOrPurged(1, 3) || !q.IsReturnedOrPurged(1, 6) || q.IsReturnedOrPurged(1, 7) || q.IsReturnedOrPurged(2, 3) {
		t.Errorf("given back are %v", q.GivenBack)
	}
}

func TestGivenBackSpansAreLimitedAndEndWithALoss(t *testing.T) {
	m := newMachine8(t, "a", "b", "c")
	id := unsynchronisedMirror(m, haTwo)
	var spans []Span
	for i := range uint64(MaxSpans + 1) {
		spans = append(spans, Span{1, 2*i + 1, 2*i + 1})
	}
	m.ok(&GiveBack{Queue: id, GiveBackNode: NodeIncarnation{"c", 1}})
	m.ok(&GiveBack{Queue: id, GiveBackNode: NodeIncarnation{"c", 1}, Spans: spans})
	if q := m.queue(id); q.IsReturnedOrPurged(1, 1) || !q.IsReturnedOrPurged(1, 3) {
		t.Errorf("%d spans are kept, from %v on", len(q.GivenBack), q.GivenBack[0])
	}
	m.down(ReasonFailure, "a")
	if m.queue(id).IsReturnedOrPurged(1, 3) {
		t.Error("a message counts as given back, although the new master may lack it")
	}
}

func TestGivenBackSpansEndWhenTheQueueContinuesFromDisk(t *testing.T) {
	m := newMachine8(t, "a", "b")
	m.policy("ha", "^", haTwo)
	id := m.declare("q", "a").ID
	m.ok(&GiveBack{Queue: id, GiveBackNode: NodeIncarnation{"b", 1}})
	m.ok(&GiveBack{Queue: id, GiveBackNode: NodeIncarnation{"b", 1}, Spans: []Span{{1, 3, 6}}, Done: true})
	m.down(ReasonFailure, "a", "b")
	m.up8("a", 2)
	m.ok(&RecoverQueue{Queue: id, Epoch: 1, Node: "a", Incarnation: 2, Next: 5})
	if m.queue(id).IsReturnedOrPurged(1, 3) {
		t.Error("a message counts as given back, although the new master's disk may have lost it")
	}
}

func TestPurgeSettlesAllEarlierMessagesButTheSpared(t *testing.T) {
	m, id := afterLoss(t)
	m.ok(&NotePurge{Queue: id, Purge: Purge{Epoch: 3, Next: 20, Spared: []Span{{3, 12, 14}}}})
	m.ok(&NotePurge{Queue: id, Purge: Purge{Epoch: 3, Next: 10}}) // overtaken
	for message, want := range map[[2]uint64]bool{
		{1, 13}: true, {1, 900}: true, {3, 11}: true, {3, 12}: false, {3, 14}: false, {3, 19}: true, {3, 20}: false, {4, 1}: false, {0, 1}: false,
	} {
		if got := m.queue(id).IsReturnedOrPurged(message[0], message[1]); got != want {
			t.Errorf("position %d of epoch %d is settled: %t", message[1], message[0], got)
		}
	}
}

func TestPurgeNeedsARecordOnlyIfACopyCanUndoIt(t *testing.T) {
	m := newMachine8(t, "a", "b")
	m.policy("ha", "^", haAll)
	id := m.declare("q", "a").ID
	whole := m.queue(id).MayGetMessagesBack()
	m.down(ReasonFailure, "b")
	if away := m.queue(id).MayGetMessagesBack(); whole || !away {
		t.Errorf("with all copies: %t, with one away: %t", whole, away)
	}
}

func TestReleasedHolderLeavesOnceThePolicysCopiesAreSynchronised(t *testing.T) {
	m, id := afterLoss(t)
	m.up8("a", 2)
	a, _ := m.queue(id).Member("a")
	m.refused(&ReleaseHolder{Queue: id, Epoch: 2, Node: "a", JoinIndex: a.JoinIndex}, ErrStale)
	m.ready(id, "a")
	a, _ = m.queue(id).Member("a")
	m.refused(&ReleaseHolder{Queue: id, Epoch: 1, Node: "a", JoinIndex: a.JoinIndex}, ErrStale)
	m.policy("ha", "^", `{"ha-mode":"nodes","ha-params":["b","c"]}`)
	m.ok(&ReleaseHolder{Queue: id, Epoch: 2, Node: "a", JoinIndex: a.JoinIndex})
	m.expect(id, "running b e2: b+ a- c. loss:2")
	m.expectThat(id, "holders", isHolder, "")
	m.ready(id, "c")
	m.synchronised(id, "c")
	m.expect(id, "running b e2: b+ c+ loss:2")
}

func TestReleasedHolderIsStillFilled(t *testing.T) {
	m := newMachine8(t, "a", "b", "c")
	id := m.declare("q", "a").ID
	m.policy("ha", "^", `{"ha-mode":"all"}`)
	m.ready(id, "b")
	m.ready(id, "c")
	m.down(ReasonFailure, "a")
	c, _ := m.queue(id).Member("c")
	m.ok(&ReleaseHolder{Queue: id, Epoch: 2, Node: "c", JoinIndex: c.JoinIndex})
	if c, _ = m.queue(id).Member("c"); !m.queue(id).SyncsAutomatically(c) {
		t.Errorf("the released holder %+v waits for sync_queue", c)
	}
}
