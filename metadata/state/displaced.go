package state

import "warren/metadata/policy"

// ExchangePolicies holds the policies that have an effect on exchanges, with their compiled patterns, by virtual host.
type ExchangePolicies map[string][]compiledPolicy

type compiledPolicy struct {
	*Policy
	matcher *policy.Matcher
}

// CompileExchangePolicies selects the policies that have an effect on exchanges, and compiles their patterns.
func CompileExchangePolicies(all []*Policy) ExchangePolicies {
	compiled := ExchangePolicies{}
	for _, p := range all {
		if !p.ApplyTo.Covers(policy.ApplyToExchanges) || !p.Definition.AffectsExchanges() {
			continue
		}
		if matcher, err := policy.StoredMatcher(p.Pattern); err == nil { // the pattern was checked when it was stored
			compiled[p.Vhost] = append(compiled[p.Vhost], compiledPolicy{p, matcher})
		}
	}
	return compiled
}

// Displaced returns the policies that match an exchange, but do not apply to it because another policy takes precedence. A pattern that takes
// too long to match counts as a match, since callers protect what such a policy may have set up.
func (e ExchangePolicies) Displaced(x *Exchange) (displaced []*Policy) {
	for _, p := range e[x.Vhost] {
		if !x.HasPolicy || p.Name == x.Policy {
			continue
		}
		if matches, err := p.matcher.Match(x.Name); matches || err != nil {
			displaced = append(displaced, p.Policy)
		}
	}
	return displaced
}
