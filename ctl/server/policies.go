package server

import (
	"context"

	"warren/ctl/admin"
	"warren/ctl/definitions/check"
	"warren/ctl/definitions/export"
	"warren/dataplane/base/info"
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
			return a.listPolicies(p, operator)
		}
	}
	return []admin.Handler{
		admin.HandleQuery(admin.TryPolicy, a.tryPolicy),
		admin.HandleQuery(admin.TryClearing, a.tryClearing),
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

// setPolicy sets a policy or an operator policy.
func (a policyAdmin) setPolicy(ctx context.Context, p info.Policy, operator bool) error {
	set, err := a.policyCommand(p, operator)
	if err != nil {
		return err
	}
	return a.propose(ctx, set)
}

func (a policyAdmin) clearPolicy(ctx context.Context, vhost, name string, operator bool) error {
	if !a.hasVhost(vhost) {
		return noVhost(vhost)
	}
	return a.propose(ctx, &state.ClearPolicy{Vhost: vhost, Name: name, Operator: operator})
}

func (a policyAdmin) listPolicies(only admin.ObjectName, operator bool) ([]info.Policy, error) {
	vhost := only.VHost
	if !a.hasVhost(vhost) {
		return nil, noVhost(vhost)
	}
	var out []info.Policy
	a.n.View(func(s *state.State) {
		find := func(name string) (*state.Policy, bool) { return s.Policy(vhost, name, operator) }
		for _, p := range namedOrAll(only.Name, find, func() []*state.Policy { return s.Policies(vhost, operator) }) {
			out = append(out, export.Policy(p))
		}
	})
	return out, nil
}
