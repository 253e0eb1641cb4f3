package doctor

import (
	"fmt"

	"warren/ctl/admin"
	"warren/metadata/state"
)

// checkDisplacedPolicies reports the exchanges that have lost their federation or their alternate exchange to a policy that is meant for queues.
func (e *examination) checkDisplacedPolicies() {
	var exchanges subjects
	policies := state.CompileExchangePolicies(e.Policies)
	for _, x := range e.Exchanges {
		if x.Name == "" || x.Effective.AffectsExchanges() { // the default exchange has neither links nor an alternate exchange
			continue
		}
		displaced := policies.Displaced(x)
		if len(displaced) == 0 {
			continue
		}
		setting := "an alternate exchange"
		if _, federates := displaced[0].Definition.Upstreams(); federates {
			setting = "federation"
		}
		exchanges.add(x.Vhost, x.Name, fmt.Sprintf("policy '%s' displaces policy '%s', which sets %s", x.Policy, displaced[0].Name, setting))
	}
	e.addAbout(exchanges, "exchange has lost its policy to a policy for queues", "exchanges have lost their policies to a policy for queues",
		admin.Finding{
			Kind: "policy_displaced", Severity: admin.SeverityWarning,
			Cause: "Only one policy applies to an exchange, and the one that takes precedence has no effect on exchanges. " +
				"So no messages come from the upstream, or unroutable messages do not reach the alternate exchange.",
			Remedy: "Set the displacing policy again with --apply-to queues, or give the displaced policy a higher priority.",
		}, func(s admin.Subject) string { return e.ctl("list_policies", "-p", s.VHost) })
}
