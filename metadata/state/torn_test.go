package state

import "testing"

// tornEverywhere makes a queue whose three nodes have crashed and are back, and returns a way to report damage.
func tornEverywhere(t *testing.T) (m *machine, id uint64, report func(node string, known bool) Command) {
	m = newMachine(t, "a", "b", "c")
	m.policy("ha", "^", haAll)
	id = m.declare("q", "a").ID
	m.down(ReasonFailure, "a", "b", "c")
	for _, node := range []string{"a", "b", "c"} {
		m.up(node, 2)
	}
	return m, id, func(node string, known bool) Command {
		return &MirrorUnsynchronised{Queue: id, Node: node, Incarnation: 2, JoinIndex: id, Written: true, UnlessLast: known}
	}
}

func TestLastTornCopyKeepsVouching(t *testing.T) {
	m, id, report := tornEverywhere(t)
	m.ok(report("b", true))
	m.ok(report("c", true))
	m.refused(report("a", true), ErrStale)
	m.ok(&RecoverQueue{Queue: id, Epoch: 1, Node: "a", Incarnation: 2})
	m.expect(id, "running a e2: a+ b. c. last:a")
	if torn := m.queue(id).Torn; len(torn) > 0 {
		t.Errorf("the copies of %v count as torn while the queue runs", torn)
	}
}

func TestTornCopyVouchesAgainWhenNoBetterOneReturns(t *testing.T) {
	m, id, report := tornEverywhere(t)
	m.ok(report("b", true))
	m.ok(report("c", true))
	m.ok(report("a", false))
	m.expect(id, "down a e1: a. b. c. last:b")
	m.ok(report("b", false)) // its damage has grown
	m.expect(id, "down a e1: a. b. c. last:c")
}

func TestTornCopyVouchesAgainWhenTheOthersAreForgotten(t *testing.T) {
	m, id, report := tornEverywhere(t)
	m.ok(report("b", true))
	m.ok(report("c", true))
	m.down(ReasonFailure, "a")
	m.ok(&ForgetNode{Node: "a"})
	m.expect(id, "running b e2: b+ c. last:b")
}

func TestTornCopyMayReportTwice(t *testing.T) {
	m, id, report := tornEverywhere(t)
	m.ok(report("b", true))
	m.ok(report("b", true))
	m.ok(report("c", false))
	m.ok(report("a", false))
	m.expect(id, "down a e1: a. b. c. last:b")
}
