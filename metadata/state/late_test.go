package state

import "testing"

// The copy on b returns after a recovery, follows the queue without becoming synchronised, and then misses a second recovery.
func TestCopyThatMissesASecondRecoveryIsLateAgain(t *testing.T) {
	q := &Queue{Epoch: 10, Members: []Member{{Node: "a"}, {Node: "b"}}, LastSynchronised: []NodeIncarnation{{Node: "a"}}}
	q.recordLateCopies(&RecoverQueue{Node: "a", Next: 50}, true)
	q.Epoch++
	if late, _ := q.LateCopy("b"); !late.Concerns(10) || late.Concerns(11) {
		t.Fatalf("after the first recovery: %+v", late)
	}
	q.recordLateCopies(&RecoverQueue{Node: "a", Next: 80}, true)
	if late, _ := q.LateCopy("b"); !late.Concerns(10) || !late.Concerns(11) || late.Concerns(12) || late.Next != 50 {
		t.Errorf("after the second recovery: %+v", late)
	}
}

func TestSynchronisedCopyIsLateAgainIfItsDiskForgetsTheRecovery(t *testing.T) {
	m := newMachine8(t, "a", "b", "c")
	m.policy("ha", "^", haTwo)
	id := m.declare("q", "a").ID
	m.down(ReasonFailure, "a", "b")
	m.up8("a", 2)
	m.ok(&RecoverQueue{Queue: id, Epoch: 1, Node: "a", Incarnation: 2, Next: 5})
	m.ok(&MasterActing{Queue: id, Epoch: 2, Node: "a", Incarnation: 2})
	want, _ := m.queue(id).LateCopy("b")
	m.up8("b", 2)
	m.ready(id, "b")
	m.synchronised(id, "b")
	q := m.queue(id)
	if late, isLate := q.LateCopyAt("b", 2); isLate {
		t.Errorf("a copy that has stored the new epoch is late: %+v", late)
	}
	if late, _ := q.LateCopyAt("b", 1); late != want || !late.Concerns(1) {
		t.Errorf("a copy that has forgotten the new epoch has %+v, not %+v", late, want)
	}
	if late, isLate := q.LateCopyAt("a", 1); isLate {
		t.Errorf("the copy that continued the queue is late: %+v", late)
	}
}

func TestFormerEntryOfALateCopyDoesNotHideANewerOne(t *testing.T) {
	q := &Queue{
		FormerLateCopies: []LateCopy{{Node: "b", Epoch: 5, Next: 80, NoPowerLoss: true, Behind: true}},
		LateCopies:       []LateCopy{{Node: "b", Epoch: 7, Next: 50, Alone: true}},
	}
	for epoch, want := range map[uint64]LateCopy{2: {Node: "b", Epoch: 5, Again: 7, Next: 50, Alone: true}, 5: q.LateCopies[0]} {
		if got, _ := q.LateCopyAt("b", epoch); got != want {
			t.Errorf("a copy of epoch %d has %+v, want %+v", epoch, got, want)
		}
	}
}
