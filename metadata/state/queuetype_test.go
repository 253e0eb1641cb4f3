package state

import (
	"testing"
)

// TestQuorumBecomesMirrored: before the cluster has types, a queue declared as a quorum queue is mirrored by itself, as its arguments say, and goes back to that
// when a policy that mirrors it otherwise is gone.
func TestQuorumBecomesMirrored(t *testing.T) {
	m := newMachine(t, "a", "b", "c", "d", "e")
	quorum := Argument{ArgQueueType, "longstr", "quorum"}
	q := DeclareQueue{Vhost: "/", Name: "q", Durable: true, Node: "a", EquivalenceArgs: []Argument{quorum}}
	wide := DeclareQueue{Vhost: "/", Name: "wide", Durable: true, Node: "a", EquivalenceArgs: []Argument{quorum, {"x-quorum-initial-group-size", "signedint", "5"}}}
	plain := DeclareQueue{Vhost: "/", Name: "plain", Durable: true, Node: "a"}
	for _, d := range []DeclareQueue{q, wide, plain} {
		m.ok(&d)
	}
	copies := func(name string, want int, sync string) {
		t.Helper()
		got, _ := m.s.Queue("/", name)
		if ha := got.Effective.HA(); len(got.Members) != want || ha.SyncMode != sync {
			t.Errorf("%s has %d members, %s", name, len(got.Members), ha.SyncMode)
		}
	}
	copies("q", 3, "automatic")
	copies("wide", 5, "automatic")
	copies("plain", 1, "manual")
	m.policy("p", "", `{"ha-mode":"exactly","ha-params":2}`)
	copies("q", 2, "manual")
	m.ok(&ClearPolicy{Vhost: "/", Name: "p"})
	copies("q", 3, "automatic")
}

// supportingTypes is a cluster whose nodes support queue types; the flag is not enabled yet.
func supportingTypes(t *testing.T, nodes ...string) *machine {
	m := newMachine(t)
	for _, n := range nodes {
		m.back(n)
	}
	return m
}

// back brings a node up with its next incarnation.
func (m *machine) back(node string) {
	m.t.Helper()
	incarnation := uint64(1)
	if n, ok := m.s.Node(node); ok {
		incarnation += n.Incarnation
	}
	m.ok(&NodeUp{Node: node, Incarnation: incarnation, Versions: Versions{Features: SupportedFeatures()}})
}

func (m *machine) enableTypes() *machine {
	m.t.Helper()
	m.ok(&EnableFeature{Names: []string{FeatureQueueTypes}})
	return m
}

func (m *machine) quorum(name string, more ...Argument) uint64 {
	m.t.Helper()
	compared := append([]Argument{{ArgQueueType, "longstr", "quorum"}}, more...)
	return m.ok(&DeclareQueue{Vhost: "/", Name: name, Durable: true, Node: "a", EquivalenceArgs: compared}).Queue
}

func (m *machine) needs(id uint64, copies int) {
	m.t.Helper()
	if q := m.queue(id); q.MinCopies() != copies {
		m.t.Fatalf("a confirm of %q needs %d copies, want %d", show(q), q.MinCopies(), copies)
	}
}

func (m *machine) confess(id uint64, node string) {
	m.t.Helper()
	mem, _ := m.queue(id).Member(node)
	m.ok(&MirrorUnsynchronised{Queue: id, Node: node, Incarnation: mem.Incarnation, JoinIndex: mem.JoinIndex})
}

func TestFlagGivesOldQueuesTheirTypes(t *testing.T) {
	m := supportingTypes(t, "a", "b", "c", "d", "e")
	m.policy("1-wide", "^wide", `{"ha-mode":"all","ha-promote-on-failure":"always"}`)
	m.policy("1-single", "^single", `{"ha-mode":"exactly","ha-params":1}`)
	m.policy("1-poison", "^classic", `{"delivery-limit":1}`)
	m.policy("2-mirrors", "^classic", `{"ha-mode":"all"}`)
	wide, single, classic := m.quorum("wide"), m.quorum("single"), m.declare("classic", "a").ID
	m.needs(wide, 1)
	m.enableTypes()
	m.expect(wide, "running a e1: a+ b+ c+ d+ e+")
	m.needs(wide, 3)
	if q := m.queue(wide); q.Type != Quorum || q.HasPolicy || q.allowsUnsyncedPromotion(ReasonFailure) || len(q.PolicyDefinition()) > 0 {
		t.Errorf("the wide queue is %+v", q)
	}
	m.expect(single, "running a e1: a+ b. c.")
	m.needs(single, 1) // publishers do not wait for the new members
	m.ready(single, "b")
	m.synchronised(single, "b")
	m.needs(single, 2)
	if q := m.queue(classic); q.Policy != "2-mirrors" || len(q.Members) != 5 {
		t.Errorf("the classic queue has policy %q and %d members", q.Policy, len(q.Members))
	}
}

func TestNoPolicyWeakensAQuorumQueue(t *testing.T) {
	m := supportingTypes(t, "a", "b", "c", "d").enableTypes()
	id := m.quorum("q")
	m.policy("1", "", `{"ha-mode":"exactly","ha-params":1,"max-length":1}`)
	m.policy("2", "", `{"target-group-size":1}`)
	m.expect(id, "running a e1: a+ b+ c+")
	m.needs(id, 2)
	if q := m.queue(id); q.Policy != "2" {
		t.Errorf("policy %q applies", q.Policy)
	}
	m.policy("2", "", `{"target-group-size":4}`)
	m.expect(id, "running a e1: a+ b+ c+ d.")
	m.refused(&DeleteMember{Queue: id, Node: "b"}, ErrInvalid)
}

func TestMajorityCountsNodesThatAreDown(t *testing.T) {
	m := supportingTypes(t, "a", "b").enableTypes()
	m.down(ReasonShutdown, "b")
	id := m.quorum("q")
	m.expect(id, "running a e1: a+")
	m.needs(id, 2)
	m.ok(&ForgetNode{Node: "b"})
	m.needs(id, 1)
}

func TestReserve(t *testing.T) {
	lone := func(t *testing.T) (*machine, uint64) { // c has missed confirmed messages, b has not
		m := supportingTypes(t, "a", "b", "c").enableTypes()
		id := m.quorum("q")
		m.down(ReasonFailure, "c")
		m.down(ReasonFailure, "b")
		return m, id
	}
	t.Run("it vouches", func(t *testing.T) {
		m, id := lone(t)
		m.down(ReasonFailure, "a")
		m.expect(id, "down a e1: a/ b/ c/ last:a last:b")
	})
	t.Run("also while it is synchronised again", func(t *testing.T) {
		m, id := lone(t)
		m.back("b")
		m.ready(id, "b")
		m.down(ReasonFailure, "a")
		m.expect(id, "down a e1: a/ b. c/ last:a last:b")
	})
	t.Run("not with a damaged copy", func(t *testing.T) {
		m, id := lone(t)
		m.back("b")
		m.confess(id, "b")
		m.down(ReasonFailure, "a")
		m.expect(id, "down a e1: a/ b. c/ last:a")
	})
	t.Run("not once the queue has confirmed without it", func(t *testing.T) {
		m, id := lone(t)
		m.back("c")
		m.ready(id, "c")
		m.synchronised(id, "c")
		m.down(ReasonFailure, "a", "c")
		m.expect(id, "down a e1: a/ b/ c/ last:a last:c")
	})
}

func TestMembersComeAndGo(t *testing.T) {
	m := supportingTypes(t, "a", "b", "c", "d", "e").enableTypes()
	id := m.quorum("q")
	if !m.ok(&AddMember{Queue: id, Node: "e"}).Created || m.ok(&AddMember{Queue: id, Node: "e"}).Created {
		t.Error("a node becomes a member once")
	}
	m.needs(id, 2)
	m.ready(id, "e")
	m.synchronised(id, "e")
	m.needs(id, 3)
	m.refused(&DeleteMember{Queue: id, Node: "a"}, ErrInUse)
	for _, node := range []string{"b", "c", "d", "e"} {
		m.ok(&DeleteMember{Queue: id, Node: node})
	}
	m.expect(id, "running a e1: a+")
	m.needs(id, 1)
	m.refused(&DeleteMember{Queue: id, Node: "a"}, ErrInvalid)
	m.down(ReasonFailure, "d")
	m.refused(&AddMember{Queue: id, Node: "d"}, ErrNoNode)
	m.refused(&AddMember{Queue: m.declare("classic", "a").ID, Node: "b"}, ErrInvalid)
}
