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
