package state

import (
	"fmt"
	"testing"
)

// BenchmarkPolicyForManyExchanges applies a policy that matches every exchange. No other command is applied meanwhile, a failover included.
func BenchmarkPolicyForManyExchanges(b *testing.B) {
	s := New()
	s.createVhost(1, "/")
	cmd := &SetPolicy{Policy: Policy{Vhost: "/", Name: "p"}, Plan: Plan{PolicyVersion: 1, ObjectVersion: 1}}
	for i := range 50_000 {
		x := &Exchange{Vhost: "/", Name: fmt.Sprintf("exchange-%06d", i)}
		s.putExchange(x, ExchangeCreated)
		cmd.Plan.Exchanges = append(cmd.Plan.Exchanges, ExchangeMatch{x.Name, Match{Policy: "p", HasPolicy: true}})
	}
	s.changes = nil
	for b.Loop() {
		next := s.Clone()
		if r := next.setPolicy(2, cmd); r.Err != nil || len(next.changes) != 1+len(cmd.Plan.Exchanges) {
			b.Fatalf("%d changes, refusal %v", len(next.changes), r.Err)
		}
	}
}
