package state

import (
	"math/rand/v2"
	"strings"
	"testing"
)

func TestSlowPatternBlocksNoOtherPolicy(t *testing.T) {
	m := newMachine(t, "a")
	id := m.declare(strings.Repeat("a", 40)+"!", "a").ID
	m.policy("first", "^b", haAll)
	slow, _ := m.s.Policy("/", "first", false)
	slow.Pattern = "^(a+)+$" // as if a faster leader had matched it in time
	for range 2 {
		m.policy("second", "^a", haAll)
		if m.queue(id).Policy != "second" {
			t.Errorf("the queue has the policy %q", m.queue(id).Policy)
		}
	}
	m.ok(&ClearPolicy{Vhost: "/", Name: "second"})
	if m.queue(id).HasPolicy {
		t.Error("the queue keeps a cleared policy")
	}
}

func TestEditsOfPoliciesAgreeWithAFullMatch(t *testing.T) {
	m, random := newMachine(t, "a"), rand.New(rand.NewPCG(1, 1))
	names := []string{"a", "b", "ab", "c"}
	for _, name := range names {
		m.declare(name, "a")
	}
	for step := range 300 {
		set := mirrored(t, "/", names[random.IntN(4)], names[random.IntN(4)])
		set.Operator, set.Policy.Priority = random.IntN(2) == 0, random.Int64N(3)
		if random.IntN(4) == 0 {
			m.apply(&ClearPolicy{Vhost: "/", Name: set.Policy.Name, Operator: set.Operator})
		} else {
			m.ok(set)
		}
		full := BeginPreparation(set, m.s)
		full.check = never
		if plan, err := full.plan(); err != nil || len(plan.Queues)+len(plan.Exchanges) > 0 {
			t.Fatalf("after step %d, a full match changes %+v, %v", step, plan, err)
		}
	}
}
