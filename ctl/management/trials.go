package management

import (
	"warren/ctl/admin"
	"warren/dataplane/base/info"
)

// This file has handlers below what-if/, which predict the effect of stopping a node or setting a policy, and change nothing.

// whatIfStop predicts what would happen to the cluster and its queues if the path's node stopped for the reason in ?reason=.
func (r *request) whatIfStop() (any, error) {
	var plan admin.Plan
	node := []string{r.path["node"]}
	switch reason := r.URL.Query().Get("reason"); reason {
	case "", "shutdown":
		plan.Stop = node
	case "failure":
		plan.Fail = node
	case "lost-disk":
		plan.LoseDisks = node
	case "removal":
		plan.Remove = node
	default:
		return nil, badRequest("reason must be shutdown, failure, lost-disk or removal, not %q", reason)
	}
	return admin.Forecast.Ask(r.Context(), r.node(), plan)
}

// try predicts what setting the policy in the request's body would do, without setting it.
func (k policyKind) try(r *request) (any, error) {
	p, err := r.policyOfBody()
	if err != nil {
		return nil, err
	}
	return admin.TryPolicy.Ask(r.Context(), r.node(), admin.PolicyTrial{Policy: p, Operator: k.operator})
}

// tryRemoval returns the effects of removing the path's policy, without removing it.
func (k policyKind) tryRemoval(r *request) (any, error) {
	trial := admin.PolicyTrial{Policy: info.Policy{VHost: r.path["vhost"], Name: r.path["name"]}, Operator: k.operator}
	effects, err := admin.TryClearing.Ask(r.Context(), r.node(), trial)
	return map[string]any{"warnings": append([]string{}, admin.Sentences(effects, info.Effect.Advice)...), "effects": effects}, err
}

// policyOfBody parses the policy in the request's body.
func (r *request) policyOfBody() (info.Policy, error) {
	b, err := r.body()
	if err == nil {
		err = b.requireKeys("pattern", "definition")
	}
	p := info.Policy{VHost: r.path["vhost"], Name: r.path["name"], ApplyTo: "all", Definition: info.JSON(b["definition"])}
	if err == nil {
		p.Pattern, err = b.text("pattern")
	}
	if err == nil {
		p.Priority, err = b.number("priority")
	}
	if err == nil && b.has("apply-to") {
		p.ApplyTo, err = b.text("apply-to")
	}
	return p, err
}
