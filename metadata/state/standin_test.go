package state

import (
	"strings"
	"testing"
)

// newMachine8 is newMachine with all feature flags.
func newMachine8(t testing.TB, nodes ...string) *machine {
	m := &machine{t: t, s: New()}
	m.ok(&InitCluster{ID: "id", Name: "test", User: "guest", Features: SupportedFeatures()})
	for _, n := range nodes {
		m.up8(n, 1)
	}
	return m
}

func (m *machine) up8(node string, incarnation uint64) {
	m.t.Helper()
	m.ok(&NodeUp{Node: node, Incarnation: incarnation, EndedIncarnation: incarnation - 1, Versions: Versions{Features: SupportedFeatures()}})
}

// expectThat compares the nodes of the members that have a property.
func (m *machine) expectThat(id uint64, what string, has func(Member) bool, want string) {
	m.t.Helper()
	var nodes []string
	for _, member := range m.queue(id).Members {
		if has(member) {
			nodes = append(nodes, member.Node)
		}
	}
	if got := strings.Join(nodes, " "); got != want {
		m.t.Fatalf("%s are %q, want %q", what, got, want)
	}
}

func isFilled(m Member) bool    { return m.AutoSync }
func isTemporary(m Member) bool { return m.Temporary }

// withStandIn returns a queue with two copies whose mirror b is away, and for which c stands in.
func withStandIn(t *testing.T, nodes ...string) (*machine, uint64) {
	m := newMachine8(t, nodes...)
	m.policy("ha", "^", haTwo)
	id := m.declare("q", "a").ID
	m.refused(&AddStandIn{Queue: id, View: m.queue(id).ViewVersion}, ErrStale) // the master is not alone
	m.down(ReasonFailure, "b")
	m.ok(&AddStandIn{Queue: id, View: m.queue(id).ViewVersion})
	m.ready(id, "c")
	m.expect(id, "running a e1: a+ c- b/")
	return m, id
}

func TestMemberThatWasSynchronisedStaysFilled(t *testing.T) {
	m := newMachine8(t, "a", "b")
	m.policy("ha", "^", haAll)
	id := m.declare("q", "a").ID
	m.down(ReasonShutdown, "b")
	m.up8("b", 2)
	m.up8("c", 1)
	m.expectThat(id, "filled", isFilled, "a b")
}

func TestTemporaryStandInStaysUntilTheOldMirrorIsSynchronised(t *testing.T) {
	m, id := withStandIn(t, "a", "b", "c")
	m.synchronised(id, "c")
	m.expect(id, "running a e1: a+ c+ b/")
	m.up8("b", 2)
	m.ready(id, "b")
	m.expect(id, "running a e1: a+ c+ b-")
	m.synchronised(id, "b")
	m.expect(id, "running a e1: a+ b+")
}

func TestTemporaryStandInBecomesTheReplacement(t *testing.T) {
	m, id := withStandIn(t, "a", "b", "c", "d")
	m.expectThat(id, "filled", isFilled, "a b")
	m.ok(&ReplaceMirror{Queue: id, Node: "b"})
	m.expectThat(id, "temporary", isTemporary, "")
	m.expectThat(id, "filled", isFilled, "a c b")
	m.synchronised(id, "c")
	m.expect(id, "running a e1: a+ c+")
}

// The stand-in may have the only second copy of what was confirmed since it joined.
func TestUnsynchronisedReplacementIsNotDeletedEarly(t *testing.T) {
	for name, event := range map[string]func(*machine){
		"the old mirror returns": func(m *machine) { m.up8("b", 2) },
		"its own node goes down": func(m *machine) { m.down(ReasonFailure, "c") },
	} {
		t.Run(name, func(t *testing.T) {
			m, id := withStandIn(t, "a", "b", "c", "d")
			m.ok(&ReplaceMirror{Queue: id, Node: "b"})
			event(m)
			m.expectThat(id, "temporary", isTemporary, "c")
		})
	}
}

func TestFilledReplacementKeepsAFreePlaceWhileItIsAway(t *testing.T) {
	m, id := withStandIn(t, "a", "b", "c")
	m.ok(&ReplaceMirror{Queue: id, Node: "b"})
	q := m.queue(id).clone()
	q.Members = []Member{
		{Node: "b", State: MemberUp, Synchronised: true, AutoSync: true},
		{Node: "c", State: MemberAway, AutoSync: true, Replaces: "b"},
	}
	q.reviewStandIns()
	if c := q.member("c"); c.Temporary || c.Replaces != "" {
		t.Errorf("the queue's only other copy is %+v", *c)
	}
}

func TestStandInNeedsAFreeNodeAndThePolicyExactly(t *testing.T) {
	for _, definition := range []string{haAll, `{"ha-mode":"nodes","ha-params":["a","b"]}`, haTwo} {
		m := newMachine8(t, "a", "b", "c")
		m.ok(&SetDraining{Node: "c", On: definition != `{"ha-mode":"nodes","ha-params":["a","b"]}`})
		m.policy("ha", "^", definition)
		id := m.declare("q", "a").ID
		m.down(ReasonFailure, "b")
		m.refused(&AddStandIn{Queue: id, View: m.queue(id).ViewVersion}, ErrNoNode)
	}
}

func TestSuccessorOfARemovedNodeIsFilled(t *testing.T) {
	m, id := withStandIn(t, "a", "b", "c")
	m.ok(&ForgetNode{Node: "b"})
	m.expectThat(id, "temporary", isTemporary, "")
	m.expectThat(id, "filled", isFilled, "a c")
}

func TestMemberOfTheLastViewContinuesAfterTheLossOfTheMastersDisk(t *testing.T) {
	m, id := withStandIn(t, "a", "b", "c")
	m.down(ReasonShutdown, "a")
	m.up8("b", 2)
	m.up8("a", 2)
	a, _ := m.queue(id).Member("a")
	m.ok(&MirrorUnsynchronised{Queue: id, Node: "a", Incarnation: 2, JoinIndex: a.JoinIndex})
	m.expect(id, "running c e2: c+ a. b. loss:2")
}

// The original returns while another member is away, so the stand-in stays, and is an ordinary member from then on.
func TestStandInInheritsThePlaceOfAnotherMember(t *testing.T) {
	m := newMachine8(t, "a", "b", "c", "d")
	m.ok(&SetDraining{Node: "d", On: true})
	m.policy("ha", "^", `{"ha-mode":"exactly","ha-params":3}`)
	id := m.declare("q", "a").ID
	m.ok(&SetDraining{Node: "d"})
	m.down(ReasonFailure, "b", "c")
	m.ok(&ReplaceMirror{Queue: id, Node: "b"})
	m.ready(id, "d")
	m.synchronised(id, "d")
	m.up8("b", 2)
	m.ready(id, "b")
	m.synchronised(id, "b")
	m.up8("c", 2)
	if q := m.queue(id); len(q.Members) != 3 || q.permanentMemberCount() != 3 {
		t.Errorf("%d members hold %d places: %+v", len(q.Members), q.permanentMemberCount(), q.Members)
	}
}

func TestHostThatHasJoinedBeforeSucceedsARemovedOne(t *testing.T) {
	m := newMachine8(t, "a", "b")
	m.policy("ha", "^", haAll)
	id := m.declare("q", "a").ID
	m.up8("c", 1)
	m.up8("d", 1)
	m.expectThat(id, "filled", isFilled, "a b")
	m.down(ReasonShutdown, "b")
	m.ok(&ForgetNode{Node: "b"})
	m.expectThat(id, "filled", isFilled, "a c")
}
