package doctor

import (
	"fmt"
	"slices"

	"warren/ctl/admin"
	"warren/metadata/parameter"
	"warren/metadata/policy"
	"warren/metadata/state"
)

// This file finds the names of federation upstreams that lead nowhere. No link is planned for such a name, so no link's status shows a fault.

// hasUpstream reports whether a virtual host has an upstream, or a set of upstreams, whose name is accepted.
func (e *examination) hasUpstream(vhost, component string, accepts func(name string) bool) bool {
	return slices.ContainsFunc(e.Upstreams, func(u *state.Parameter) bool { return u.Vhost == vhost && u.Component == component && accepts(u.Name) })
}

// isName returns a function that accepts one name.
func isName(wanted string) func(string) bool { return func(name string) bool { return name == wanted } }

// missingUpstream reports a policy whose federation keys select no upstream, and each member of its set that is no upstream.
func (e *examination) missingUpstream(p *state.Policy) {
	report := func(summary, cause string) {
		e.add(admin.Finding{
			Kind: "policy_unmet", Severity: admin.SeverityWarning, Summary: fmt.Sprintf("Policy '%s' in vhost '%s' %s", p.Name, p.Vhost, summary),
			Cause: cause, Remedy: "Define the upstream with set_parameter, or correct the name.", Command: e.ctl("list_parameters", "-p", p.Vhost),
		})
	}
	const nothing, lacks = "federates nothing", "The virtual host has no %s named '%s'."
	wanted, _ := p.Definition.Upstreams()
	set := slices.IndexFunc(e.Upstreams, func(u *state.Parameter) bool {
		return u.Vhost == p.Vhost && u.Component == parameter.ComponentUpstreamSet && u.Name == wanted.Set
	})
	switch {
	case wanted.Name != "" && !e.hasUpstream(p.Vhost, parameter.ComponentUpstream, isName(wanted.Name)):
		report(nothing, fmt.Sprintf(lacks, parameter.ComponentUpstream, wanted.Name))
	case wanted.Pattern != "" && !e.hasUpstream(p.Vhost, parameter.ComponentUpstream, matchesPattern(wanted.Pattern)):
		report(nothing, fmt.Sprintf("No %s of the virtual host matches the pattern '%s'.", parameter.ComponentUpstream, wanted.Pattern))
	case set >= 0:
		members, _ := parameter.ParseSet(e.Upstreams[set].Value) // the set was checked when it was stored
		for _, m := range members {
			if !e.hasUpstream(p.Vhost, parameter.ComponentUpstream, isName(m.Upstream)) {
				report(fmt.Sprintf("does not federate from '%s'", m.Upstream),
					fmt.Sprintf("The set '%s' has that member. "+lacks, wanted.Set, parameter.ComponentUpstream, m.Upstream))
			}
		}
	case wanted.Set != "" && wanted.Set != "all":
		report(nothing, fmt.Sprintf(lacks, parameter.ComponentUpstreamSet, wanted.Set))
	}
}

// matchesPattern returns a function that accepts the names which a policy's pattern of upstreams selects.
func matchesPattern(pattern string) func(string) bool {
	matcher, invalid := policy.StoredMatcher(pattern)
	return func(name string) bool {
		if invalid != nil {
			return false
		}
		matches, err := matcher.Match(name)
		return matches && err == nil
	}
}
