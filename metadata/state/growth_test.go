package state

import (
	"fmt"
	"testing"

	"warren/metadata/base/must"
	"warren/metadata/policy"
)

// importInto prepares and applies the commands as one import.
func importInto(t *testing.T, s *State, cmds ...Command) {
	t.Helper()
	all, err := NewImport(cmds)
	must.Succeed(t, err)
	must.Succeed(t, s.TryInPlace(t.Context().Err, all))
}

func TestImportOfOneUserDoesNotRebuildTheBindings(t *testing.T) {
	allocations := func(bindings int) float64 {
		m := newMachine8(t, "a")
		m.declare("q", "a")
		var cmds []Command
		for i := range bindings {
			cmds = append(cmds, &Bind{Binding: Binding{Vhost: "/", Source: "amq.direct", Kind: KindQueue, Destination: "q", RoutingKey: fmt.Sprint(i)}})
		}
		importInto(t, m.s, cmds...)
		return testing.AllocsPerRun(3, func() { importInto(t, m.s, &PutUser{User: User{Name: "new"}}) })
	}
	if few, many := allocations(100), allocations(10_000); many > 1.5*few {
		t.Errorf("the import makes %v allocations beside 100 bindings, and %v beside 10,000", few, many)
	}
}

func TestEachPatternIsCompiledOnce(t *testing.T) {
	m := newMachine8(t, "a")
	matcherOfFirst := func() *policy.Matcher {
		compiled, err := BeginPreparation(&DeclareQueue{Vhost: "/", Name: "q"}, m.s).matcher()
		must.Succeed(t, err)
		return compiled.user[policy.ApplyToClassic][0].Matcher
	}
	m.policy("first", "^jobs$", `{"max-length":1}`)
	before := matcherOfFirst()
	m.policy("second", "^mail$", `{"max-length":2}`)
	if matcherOfFirst() != before {
		t.Error("a policy that has not changed is compiled again")
	}
}

func TestPoliciesOfATrialDoNotReachTheOriginal(t *testing.T) {
	m := newMachine8(t, "a")
	m.policy("limit", "^jobs$", `{"max-length":1}`)
	changed := *m.s.Policies("/", false)[0]
	changed.Pattern = "^mail$"
	tried, err := Try(m.s, t.Context().Err, &SetPolicy{Policy: changed}, &DeclareQueue{Vhost: "/", Name: "jobs", Durable: true, Node: "a"})
	must.Succeed(t, err)
	if inTrial, _ := tried.Queue("/", "jobs"); inTrial.HasPolicy || !m.declare("jobs", "a").HasPolicy {
		t.Error("a declaration is matched against the pattern of the other state")
	}
}
