package state

import (
	"slices"
	"testing"
)

func declarationWith(key, value string) Declaration {
	return Declaration{Durable: true, Arguments: []byte(key + "=" + value), EquivalenceArgs: []Argument{{key, "longstr", value}}}
}

var quorumDeclaration = declarationWith(ArgQueueType, "quorum")

// alteration returns the command that gives a queue a declaration, and keeps its present one as a former declaration.
func (m *machine) alteration(id uint64, to Declaration) *AlterQueue {
	q := m.queue(id)
	return &AlterQueue{
		Queue: id, Vhost: q.Vhost, Name: q.Name, To: to, FormerDeclarations: append(slices.Clone(q.FormerDeclarations), q.Declaration()),
		SeenAltered: q.Altered, SeenPolicies: m.s.policyVersion(q.Vhost),
	}
}

func TestAlteredQueueAdmitsBothDeclarationsUntilTheFinish(t *testing.T) {
	m := newMachine8(t, "a")
	id, ranked := m.declare("q", "a").ID, declarationWith("x-max-priority", "5")
	m.ok(m.alteration(id, ranked))
	old := &DeclareQueue{Vhost: "/", Name: "q", Durable: true}
	m.ok(old)
	m.ok(&DeclareQueue{Vhost: "/", Name: "q", Durable: true, EquivalenceArgs: ranked.EquivalenceArgs})
	m.refused(&DeclareQueue{Vhost: "/", Name: "q", Durable: true, EquivalenceArgs: quorumDeclaration.EquivalenceArgs}, ErrInequivalent)
	if q := m.queue(id); !q.Declaration().Equal(ranked) {
		t.Errorf("an old client's declaration has changed the queue to %s", q.Arguments)
	}

	m.down(ReasonFailure, "a") // the finish needs no master
	finish := m.alteration(id, ranked)
	finish.FormerDeclarations = nil
	m.ok(finish)
	if r := Redeclare(m.queue(id).WithDeclaration(ranked), old); len(m.queue(id).FormerDeclarations) > 0 || r.Err == nil {
		t.Errorf("after the finish, the queue has the former declarations %v", m.queue(id).FormerDeclarations)
	}
	m.refused(m.alteration(id, quorumDeclaration), ErrQueueDown)
}

func TestAlterationThatWasCheckedAgainstOlderFactsIsRefused(t *testing.T) {
	m := newMachine8(t, "a")
	id := m.declare("q", "a").ID
	overtaken := m.alteration(id, quorumDeclaration)
	m.ok(m.alteration(id, declarationWith("x-max-priority", "5")))
	m.refused(overtaken, ErrInUse)
	overtaken = m.alteration(id, quorumDeclaration)
	m.policy("ttl", "^", `{"message-ttl":5}`)
	m.refused(overtaken, ErrInUse)
}

func TestImpossibleAlterationsAreRefused(t *testing.T) {
	m := newMachine8(t, "a", "b", "c")
	id := m.declare("q", "a").ID
	m.refused(m.alteration(id, Declaration{}), ErrInvalid)
	m.refused(m.alteration(id, declarationWith(ArgQueueType, "stream")), ErrInvalid)

	voted := m.ok(&DeclareQueue{Vhost: "/", Name: "voted", Durable: true, Node: "a", Arguments: []byte("quorum"), EquivalenceArgs: quorumDeclaration.EquivalenceArgs}).Queue
	m.down(ReasonFailure, "b", "c")
	m.refused(m.alteration(voted, Declaration{Durable: true}), ErrInvalid) // as a classic queue, it would confirm on one disk
}

func TestChangeOfTypeKeepsTheMembersAndMatchesPoliciesAgain(t *testing.T) {
	m := newMachine8(t, "a", "b", "c")
	m.policy("ha", "^", `{"ha-mode":"all"}`)
	id := m.declare("q", "a").ID
	m.down(ReasonFailure, "c")
	before := m.queue(id)
	stalePlan, err := BeginPreparation(&SetPolicy{Policy: Policy{Vhost: "/", Name: "other", Pattern: "^", ApplyTo: "all"}}, m.s).Complete(never)
	if err != nil {
		t.Fatal(err)
	}

	m.ok(m.alteration(id, quorumDeclaration))
	m.expect(id, "running a e1: a+ b+ c/")
	if q := m.queue(id); q.Type != Quorum || q.HasPolicy || q.Voters != 3 || !q.HasMinCopies() || q.ViewVersion != before.ViewVersion {
		t.Errorf("the quorum queue is %+v", q)
	}
	if _, fits := m.s.checkPlanCurrent("/", "other", stalePlan.(*SetPolicy).Plan); fits {
		t.Error("a policy that was matched against the classic queue is still accepted")
	}

	m.ok(m.alteration(id, Declaration{Durable: true}))
	m.expect(id, "running a e1: a+ b+ c/")
	if q := m.queue(id); q.Type != Classic || q.Policy != "ha" || q.Voters != 0 {
		t.Errorf("the classic queue is %+v", q)
	}
}

func TestUnmirroredQueueConfirmsWhileItGrowsIntoAQuorumQueue(t *testing.T) {
	m := newMachine8(t, "a", "b", "c")
	id := m.declare("q", "a").ID
	m.ok(m.alteration(id, quorumDeclaration))
	m.expect(id, "running a e1: a+ b. c.")
	if !m.queue(id).HasMinCopies() {
		t.Error("publishers have to wait for the new members")
	}
	m.ready(id, "b")
	m.synchronised(id, "b")
	if voters := m.queue(id).Voters; voters != 3 {
		t.Errorf("with two synchronised copies, it has %d voters", voters)
	}
}

func TestQueueThatBecomesDurableGetsANewViewAndOutlivesItsNode(t *testing.T) {
	m := newMachine8(t, "a")
	id := m.ok(&DeclareQueue{Vhost: "/", Name: "q", Node: "a"}).Queue
	view := m.queue(id).ViewVersion
	m.ok(m.alteration(id, Declaration{Durable: true}))
	if m.queue(id).ViewVersion <= view {
		t.Error("a mirror could take a persistent message before it is durable")
	}
	m.ok(&DeclareQueue{Vhost: "/", Name: "q"})
	m.down(ReasonFailure, "a")
	m.expect(id, "down a e1: a/ last:a")
}

func TestRestoredQueueHasItsFormerDeclarations(t *testing.T) {
	m := newMachine8(t, "a")
	m.ok(&DeclareQueue{Vhost: "/", Name: "q", Durable: true, Node: "a", EquivalenceArgs: quorumDeclaration.EquivalenceArgs, FormerDeclarations: []Declaration{{}}})
	m.ok(&DeclareQueue{Vhost: "/", Name: "q"})
}
