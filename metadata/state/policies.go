package state

import (
	"slices"

	"warren/metadata/policy"
)

// This file applies the commands that set and clear policies. A Match names the policy and the operator policy that apply to a queue or an
// exchange, and the effective policy is their merged definition. A command's Plan lists only the objects whose match changes.

// setPolicy stores a policy, and applies the matches that the leader has computed beforehand (the command's Plan).
func (s *State) setPolicy(index uint64, c *SetPolicy) Result {
	p := c.Policy
	if r, ok := s.checkPlanCurrent(p.Vhost, p.Name, c.Plan); !ok {
		return r
	}
	tablePut(s.policyTable(c.Operator), key(p.Vhost, p.Name), &p)
	s.applyPolicyPlan(index, p.Vhost, c.Plan)
	return Result{}
}

// clearPolicy removes a policy, and applies the matches that the leader has computed beforehand (the command's Plan).
func (s *State) clearPolicy(index uint64, c *ClearPolicy) Result {
	if r, ok := s.checkPlanCurrent(c.Vhost, c.Name, c.Plan); !ok {
		return r
	}
	t := s.policyTable(c.Operator)
	if _, ok := tableGet(t, key(c.Vhost, c.Name)); !ok {
		return refused(CodeNotFound, KindPolicy, c.Vhost, c.Name)
	}
	tableDel(t, key(c.Vhost, c.Name))
	s.applyPolicyPlan(index, c.Vhost, c.Plan)
	return Result{}
}

// checkPlanCurrent returns a refusal and false unless the virtual host exists, and its policies and objects are still those from which the plan was
// computed.
func (s *State) checkPlanCurrent(vhost, name string, p Plan) (Result, bool) {
	v, ok := largeGet(&s.vhosts, vhost)
	if !ok {
		return refused(CodeNotFound, KindVhost, "", vhost), false
	}
	if v.PolicyVersion != p.PolicyVersion || v.ObjectVersion != p.ObjectVersion {
		return staleError(KindPolicy, vhost, name, "policies are at %d and objects at %d, not %d and %d",
			v.PolicyVersion, v.ObjectVersion, p.PolicyVersion, p.ObjectVersion), false
	}
	return Result{}, true
}

// applyPolicyPlan applies a Plan after a change of policies: it gives every queue and exchange of the vhost its new effective policy, and every
// queue its new mirrors. A match that names a missing policy counts as no match; only a faulty proposer sends one.
func (s *State) applyPolicyPlan(index uint64, vhost string, p Plan) {
	v, _ := largeGet(&s.vhosts, vhost)
	now := *v
	now.PolicyVersion = index
	largePut(&s.vhosts, vhost, &now)
	s.changes = append(s.changes, Change{Kind: PoliciesChanged, Vhost: vhost})
	queues := make(map[uint64]Match, len(p.Queues))
	for _, m := range p.Queues {
		queues[m.Queue] = m.Match
	}
	for _, was := range s.VhostQueues(vhost) {
		q := was.clone()
		if m, ok := queues[q.ID]; ok {
			q.setMatch(m)
		}
		q.setEffective(s.effectiveOrNone(vhost, q.match(), func(m Match) { q.setMatch(m) }))
		if s.policiesReviveQueues() {
			s.reviveUnvouched(index, q) // the new policy may allow a queue that is down to continue with a loss
		}
		s.assign(q)
		if !slices.Equal(was.Members, q.Members) || was.match() != q.match() || !slices.Equal(was.Effective, q.Effective) {
			s.publish(index, q)
		}
	}
	exchanges := make(map[string]Match, len(p.Exchanges))
	for _, m := range p.Exchanges {
		exchanges[m.Exchange] = m.Match
	}
	for _, was := range s.Exchanges(vhost) {
		x := *was
		if m, ok := exchanges[x.Name]; ok {
			x.setMatch(m)
		}
		x.Effective = s.effectiveOrNone(vhost, x.match(), func(m Match) { x.setMatch(m) })
		if was.match() != x.match() || !slices.Equal(was.Effective, x.Effective) {
			s.putExchange(&x, ExchangeChanged)
		}
	}
}

// effectiveOrNone returns the merged definition of a match. If the match names a policy that does not exist, it clears the object's match through
// set, and returns nil.
func (s *State) effectiveOrNone(vhost string, m Match, set func(Match)) policy.Definition {
	d, ok := s.effective(vhost, m)
	if !ok {
		set(Match{})
		return nil
	}
	return d
}

// setMatch records which policy and operator policy apply to the exchange.
func (x *Exchange) setMatch(m Match) {
	x.Policy, x.HasPolicy, x.OperatorPolicy, x.HasOperator = m.Policy, m.HasPolicy, m.Operator, m.HasOperator
}

// match returns which policy and operator policy apply to the exchange.
func (x *Exchange) match() Match {
	return Match{Policy: x.Policy, HasPolicy: x.HasPolicy, Operator: x.OperatorPolicy, HasOperator: x.HasOperator}
}
