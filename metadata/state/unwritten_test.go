package state

import "testing"

func TestUnwrittenCopyStandsBack(t *testing.T) {
	m := newMachine(t, "a", "b", "c")
	m.policy("ha", "^", haAll)
	id := m.declare("q", "a").ID
	m.down(ReasonFailure, "a", "b", "c")
	for _, node := range []string{"a", "b"} {
		m.up(node, 2)
		m.ok(&MirrorUnsynchronised{Queue: id, Node: node, Incarnation: 2, JoinIndex: id, Unwritten: true})
	}
	goOn := &RecoverQueue{Queue: id, Epoch: 1, Node: "b", Incarnation: 2}
	m.refused(goOn, ErrStale) // c may have messages
	m.up("c", 2)
	m.ok(&MirrorUnsynchronised{Queue: id, Node: "c", Incarnation: 2, JoinIndex: id, Reason: "empty disk"})
	m.expect(id, "down a e1: a. b. c. last:a last:b")
	m.ok(goOn)
	m.expect(id, "running b e2: b+ a. c. last:a last:b")
	if q := m.queue(id); len(q.Unwritten) > 0 {
		t.Errorf("the copies of %v count as never written while the queue runs", q.Unwritten)
	}
}

func TestUnwrittenHoldsUntilARestart(t *testing.T) {
	m := newMachine(t, "a", "b")
	m.policy("ha", "^", haAll)
	id := m.declare("q", "a").ID
	m.down(ReasonFailure, "a", "b")
	m.up("b", 2)
	m.ok(&MirrorUnsynchronised{Queue: id, Node: "b", Incarnation: 2, JoinIndex: id, Unwritten: true})
	m.up("b", 3)
	m.ok(&RecoverQueue{Queue: id, Epoch: 1, Node: "b", Incarnation: 3})
	m.expect(id, "running b e2: b+ a/ last:a last:b")
}

func TestPromotingAnUnwrittenCopyCountsAsALoss(t *testing.T) {
	m := newMachine(t, "a", "b")
	m.policy("ha", "^", haAll)
	id := m.declare("q", "a").ID
	m.down(ReasonFailure, "a", "b")
	m.up("b", 2)
	m.ok(&MirrorUnsynchronised{Queue: id, Node: "b", Incarnation: 2, JoinIndex: id, Unwritten: true})
	m.ok(&PromoteMirror{Queue: id, Epoch: 1, Node: "b", Incarnation: 2})
	m.expect(id, "running b e2: b+ a/ loss:2")
}

func TestEmptyCopyWaitsUntilTheOtherIsForgotten(t *testing.T) {
	m := newMachine(t, "a", "b", "c")
	flags := []string{FeatureUnwritten, FeatureRelease3}
	m.s.addFeatures(flags)
	m.policy("ha", "^", `{"ha-mode":"nodes","ha-params":["a","b"]}`)
	id := m.declare("q", "a").ID
	m.down(ReasonFailure, "b", "c")
	m.down(ReasonFailure, "a")
	m.ok(&NodeUp{Node: "a", Incarnation: 2, Versions: Versions{Features: flags}})
	m.ok(&MirrorUnsynchronised{Queue: id, Node: "a", Incarnation: 2, JoinIndex: id})
	m.ok(&NodeUp{Node: "c", Incarnation: 2, Versions: Versions{Features: flags}}) // which has no copy
	m.expect(id, "down a e1: a. b/")
	m.ok(&ForgetNode{Node: "b"})
	m.expect(id, "running a e2: a+ loss:2")
}
