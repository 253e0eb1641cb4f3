package state

import (
	"fmt"
	"slices"
	"sync"

	"warren/metadata/policy"
)

// ruleCache keeps the compiled policies of each virtual host, so that a declaration compiles nothing, and a change of one policy compiles
// one pattern. An entry is used only for the very records from which it was made, so a State shares its cache with its clones, and no
// command has to invalidate an entry. A ruleCache is safe for concurrent use.
type ruleCache struct {
	entries sync.Map // policyList → *compiledList
}

// policyList identifies the policies, or the operator policies, of a virtual host.
type policyList struct {
	vhost    string
	operator bool
}

// compiledList is the result of compiling a policyList. Immutable.
type compiledList struct {
	policies []*Policy
	byType   bool
	matchers map[string]*policy.Matcher // by pattern
	rules    map[policy.ApplyTo][]policy.Rule
}

// compile returns the rules of some policies for each kind of object, in the order of their priority. With byType, a policy is left out for
// a kind of object that does not support one of its keys.
func (c *ruleCache) compile(list policyList, policies []*Policy, byType bool) (map[policy.ApplyTo][]policy.Rule, error) {
	if len(policies) == 0 {
		c.entries.Delete(list)
		return nil, nil
	}
	last := &compiledList{}
	if entry, found := c.entries.Load(list); found {
		last = entry.(*compiledList)
	}
	if last.byType == byType && slices.Equal(last.policies, policies) {
		return last.rules, nil
	}
	now := &compiledList{policies: policies, byType: byType, matchers: map[string]*policy.Matcher{}, rules: map[policy.ApplyTo][]policy.Rule{}}
	for _, p := range policies {
		matcher, err := last.matcher(p.Pattern)
		if err != nil {
			return nil, fmt.Errorf("compile policy '%s': %w", p.Name, err)
		}
		now.matchers[p.Pattern] = matcher
		for _, kind := range []policy.ApplyTo{policy.ApplyToExchanges, policy.ApplyToClassic, policy.ApplyToQuorum, policy.ApplyToStreams} {
			if !byType || p.Definition.ForeignKey(kind) == "" {
				now.rules[kind] = append(now.rules[kind], policy.Rule{Name: p.Name, Matcher: matcher, ApplyTo: p.ApplyTo, Priority: p.Priority})
			}
		}
	}
	for _, ofKind := range now.rules {
		policy.Sort(ofKind)
	}
	c.entries.Store(list, now)
	return now.rules, nil
}

// matcher returns the list's matcher for a pattern, or compiles a new one.
func (l *compiledList) matcher(pattern string) (*policy.Matcher, error) {
	if known := l.matchers[pattern]; known != nil {
		return known, nil
	}
	return policy.StoredMatcher(pattern)
}

// forget frees the entries of a virtual host that is deleted.
func (c *ruleCache) forget(vhost string) {
	c.entries.Delete(policyList{vhost, false})
	c.entries.Delete(policyList{vhost, true})
}
