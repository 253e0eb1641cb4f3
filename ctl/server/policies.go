package server

import (
	"context"
	"fmt"
	"slices"
	"time"

	"warren/ctl/admin"
	"warren/ctl/definitions/check"
	"warren/ctl/definitions/export"
	"warren/dataplane/base/info"
	"warren/metadata/policy"
	"warren/metadata/state"
)

// policyAdmin manages policies, and says what one would change.
type policyAdmin struct{ *adapter }

func (a policyAdmin) handlers() []admin.Handler {
	set := func(operator bool) func(context.Context, info.Policy) error {
		return func(ctx context.Context, p info.Policy) error { return a.setPolicy(ctx, p, operator) }
	}
	clear := func(operator bool) func(context.Context, admin.ObjectName) error {
		return func(ctx context.Context, p admin.ObjectName) error {
			return a.clearPolicy(ctx, p.VHost, p.Name, operator)
		}
	}
	list := func(operator bool) func(context.Context, admin.ObjectName) ([]info.Policy, error) {
		return func(_ context.Context, p admin.ObjectName) ([]info.Policy, error) {
			return a.listPolicies(p.VHost, operator)
		}
	}
	return []admin.Handler{
		admin.HandleQuery(admin.PolicyTies, a.policyTies),
		admin.HandleQuery(admin.TryPolicy, a.tryPolicy),
		admin.HandleQuery(admin.PolicyWarnings, a.policyWarnings),
		admin.HandleQuery(admin.ClearingWarnings, a.clearingWarnings),
		admin.HandleQuery(admin.PolicySkipWarnings, a.policyPassedOver),
		admin.HandleQuery(admin.PolicySingleCopies, a.policySingleCopies),
		admin.HandleAction(admin.SetPolicy, set(false)),
		admin.HandleAction(admin.ClearPolicy, clear(false)),
		admin.HandleList(admin.ListPolicies, list(false)),
		admin.HandleAction(admin.SetOperatorPolicy, set(true)),
		admin.HandleAction(admin.ClearOperatorPolicy, clear(true)),
		admin.HandleList(admin.ListOperatorPolicies, list(true)),
	}
}

// policyCommand checks a policy, or an operator policy, and returns the command that sets it.
func (a policyAdmin) policyCommand(p info.Policy, operator bool) (*state.SetPolicy, error) {
	set, err := check.Policy(p, operator)
	if err != nil {
		return nil, refusal(err)
	}
	if !a.hasVhost(p.VHost) {
		return nil, noVhost(p.VHost)
	}
	return set, nil
}

// setPolicy sets a policy or an operator policy, and logs a warning if it skips matching queues or ties with another policy.
func (a policyAdmin) setPolicy(ctx context.Context, p info.Policy, operator bool) error {
	set, err := a.policyCommand(p, operator)
	if err != nil {
		return err
	}
	if _, err := a.n.Propose(ctx, set); err != nil {
		return refusal(err)
	}
	for _, sentence := range a.passedOverWarnings(&set.Policy) {
		a.cfg.Log.Warn("policy does not apply to all queues that it matches", "vhost", p.VHost, "policy", p.Name, "reason", sentence)
	}
	ties, err := a.policyTies(ctx, admin.PolicyTrial{Policy: p, Operator: operator})
	for _, t := range ties {
		a.cfg.Log.Warn("two policies of equal priority match the same queue; the first by name applies",
			"vhost", p.VHost, "queue", t.Queue, "policies", []string{min(t.Other, p.Name), max(t.Other, p.Name)}, "priority", p.Priority)
	}
	return err
}

// tiesTimeout keeps the slow pattern of another policy from holding up the answer to set_policy.
const tiesTimeout = time.Second

// policyTies finds policies of equal priority that match the same queue: the first by name applies (metadata.md, effective policy), which
// an operator may not expect.
func (a policyAdmin) policyTies(ctx context.Context, t admin.PolicyTrial) (ties []admin.PolicyTie, err error) {
	ctx, cancel := context.WithTimeout(ctx, tiesTimeout)
	defer cancel()
	p := t.Policy
	if policy.ApplyTo(p.ApplyTo) == policy.ApplyToExchanges {
		return nil, nil
	}
	var others []*state.Policy
	var queues []*state.Queue
	a.n.View(func(s *state.State) {
		for _, o := range s.Policies(p.VHost, t.Operator) {
			if o.Name != p.Name && o.Priority == p.Priority && o.ApplyTo != policy.ApplyToExchanges {
				others = append(others, o)
			}
		}
		if len(others) > 0 {
			queues = s.VhostQueues(p.VHost)
		}
	})
	if queues, err = queuesMatching(ctx, p.Pattern, queues); err != nil {
		return nil, refusal(err)
	}
	set, err := check.Policy(p, t.Operator)
	if err != nil {
		return nil, refusal(err)
	}
	applies := func(p *state.Policy, q *state.Queue) bool {
		// A policy does not apply to a queue whose type does not support one of the policy's keys.
		return p.ApplyTo.Covers(q.DeclaredType().PolicyKind()) && check.SkipReason(p, q.DeclaredType()) == ""
	}
	for _, o := range others {
		both, err := queuesMatching(ctx, o.Pattern, queues)
		both = slices.DeleteFunc(both, func(q *state.Queue) bool { return !applies(o, q) || !applies(&set.Policy, q) })
		if err == nil && len(both) > 0 {
			ties = append(ties, admin.PolicyTie{Other: o.Name, Queue: both[0].Name})
		}
	}
	return ties, nil
}

// queuesMatching returns the queues whose names match a pattern. It fails if the pattern is not a regular expression, and returns a partial result
// if ctx ends.
func queuesMatching(ctx context.Context, pattern string, queues []*state.Queue) (out []*state.Queue, err error) {
	m, err := policy.StoredMatcher(pattern)
	if err != nil {
		return nil, err
	}
	for _, q := range queues {
		if ctx.Err() != nil {
			break // ties are advice, and the policy may be set already
		}
		if ok, err := m.Match(q.Name); ok && err == nil {
			out = append(out, q)
		}
	}
	return out, nil
}

func (a policyAdmin) clearPolicy(ctx context.Context, vhost, name string, operator bool) error {
	if !a.hasVhost(vhost) {
		return noVhost(vhost)
	}
	_, err := a.n.Propose(ctx, &state.ClearPolicy{Vhost: vhost, Name: name, Operator: operator})
	return refusal(err)
}

func (a policyAdmin) listPolicies(vhost string, operator bool) ([]info.Policy, error) {
	if !a.hasVhost(vhost) {
		return nil, noVhost(vhost)
	}
	var out []info.Policy
	a.n.View(func(s *state.State) {
		for _, p := range s.Policies(vhost, operator) {
			out = append(out, export.Policy(p))
		}
	})
	return out, nil
}

// policyPassedOver returns the warnings of passedOverWarnings for a policy, without setting the policy.
func (a policyAdmin) policyPassedOver(_ context.Context, t admin.PolicyTrial) ([]string, error) {
	set, err := a.policyCommand(t.Policy, t.Operator)
	if err != nil {
		return nil, err
	}
	return a.passedOverWarnings(&set.Policy), nil
}

// policyWarnings tries a policy in a dry run, and warns of queues that would lose messages, copies or a guarantee, and of dead letters
// that would reach no queue.
func (a policyAdmin) policyWarnings(ctx context.Context, t admin.PolicyTrial) ([]string, error) {
	set, err := a.policyCommand(t.Policy, t.Operator)
	if err != nil {
		return nil, err
	}
	changes, after, err := a.dryRunCommand(ctx, set)
	if err != nil {
		return nil, refusal(err)
	}
	return a.warningsOf(ctx, set, changes, after), nil
}

// clearingWarnings tries the removal of a policy in a dry run, and warns of queues that would lose messages, copies or a guarantee.
func (a policyAdmin) clearingWarnings(ctx context.Context, t admin.PolicyTrial) ([]string, error) {
	changes, after, err := a.dryRunCommand(ctx, &state.ClearPolicy{Vhost: t.Policy.VHost, Name: t.Policy.Name, Operator: t.Operator})
	if err != nil {
		return nil, refusal(err)
	}
	return append(a.excessWarnings(ctx, changes), check.WeakeningWarnings(nil, changes, after.Nodes())...), nil
}

// warningsOf returns the warnings about a policy, given the changes and the state that a dry run of set has produced.
func (a policyAdmin) warningsOf(ctx context.Context, set *state.SetPolicy, changes []state.Change, after *state.State) []string {
	warnings := check.WeakeningWarnings(set, changes, after.Nodes())
	if len(warnings) == 0 && !set.Operator {
		warnings = displacedMirrors(ctx, after, &set.Policy)
	}
	return slices.Concat(a.excessWarnings(ctx, changes), warnings, check.UnroutableDeadLetterWarnings(after, &set.Policy))
}

// excessWarnings counts the messages that new length limits push out. A master that does not answer must not use up the time for changing
// the policy, so the count gets at most half of the request's remaining time.
func (a policyAdmin) excessWarnings(ctx context.Context, changes []state.Change) []string {
	wait := countTimeout
	if deadline, limited := ctx.Deadline(); limited {
		wait = min(wait, time.Until(deadline)/2)
	}
	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	return a.n.Masters.ExcessWarnings(ctx, changes)
}

// displacedMirrors warns of a queue that has no mirrors because policy p, which is already set in s, takes precedence over a policy that
// would mirror it.
func displacedMirrors(ctx context.Context, s *state.State, p *state.Policy) []string {
	ctx, cancel := context.WithTimeout(ctx, tiesTimeout)
	defer cancel()
	queues, others := s.VhostQueues(p.Vhost), s.Policies(p.Vhost, false)
	queues = slices.DeleteFunc(queues, func(q *state.Queue) bool {
		_, mirrored := q.Effective.String("ha-mode")
		return q.Policy != p.Name || mirrored || q.Exclusive || q.DeclaredType() != state.Classic
	})
	for _, o := range others {
		if _, mirrors := o.Definition.String("ha-mode"); !mirrors || !o.ApplyTo.Covers(policy.ApplyToClassic) {
			continue
		}
		if both, _ := queuesMatching(ctx, o.Pattern, queues); len(both) > 0 { // a stored pattern is valid
			return []string{fmt.Sprintf("it replaces policy '%s', so queue '%s' has no mirrors; "+
				"repeat the ha-* keys to keep them", o.Name, both[0].Name)}
		}
	}
	return nil
}

// passedOverWarnings returns a warning if a policy matches queues but does not apply to them, and another if it would make its queues refuse every
// publish.
func (a policyAdmin) passedOverWarnings(p *state.Policy) (sentences []string) {
	var queues []*state.Queue
	var nodes []*state.Node
	a.n.View(func(s *state.State) { queues, nodes = s.VhostQueues(p.Vhost), s.Nodes() })
	sentences = check.SkipWarnings(p, queues)
	if sentence, fatal := check.UnmetMirroring(p, nodes); fatal {
		sentences = append(sentences, sentence)
	}
	return sentences
}
