package state

import (
	"cmp"
	"fmt"
	"slices"
	"sync/atomic"

	"warren/metadata/policy"
)

// ruleCache keeps the compiled policies of a virtual host, so that a declaration compiles nothing, and a change of one policy compiles one
// pattern. A compiledList is used only for the very records from which it was made, so a State shares its caches with its clones, and no
// command has to invalidate one. A ruleCache is safe for concurrent use.
type ruleCache struct {
	user, operator atomic.Pointer[compiledList]
}

// storeNewVhost stores a virtual host that the state does not have yet.
func (s *State) storeNewVhost(v *Vhost) {
	largePut(&s.vhosts, v.Name, v)
	largePut(&s.ruleCaches, v.Name, &ruleCache{})
}

// compiledList is the result of compiling the policies, or the operator policies, of a virtual host. Immutable.
type compiledList struct {
	policies []*Policy
	byType   bool
	matchers map[string]*policy.Matcher // by pattern
	rules    map[policy.ApplyTo][]policy.Rule
}

// compile returns the rules of some policies for each kind of object, in the order of their priority. With byType, a policy is left out for
// a kind of object that does not support one of its keys.
func compile(cache *atomic.Pointer[compiledList], policies []*Policy, byType bool) (map[policy.ApplyTo][]policy.Rule, error) {
	if len(policies) == 0 {
		cache.Store(nil)
		return nil, nil
	}
	last := cmp.Or(cache.Load(), &compiledList{})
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
	cache.Store(now)
	return now.rules, nil
}

// matcher returns the list's matcher for a pattern, or compiles a new one.
func (l *compiledList) matcher(pattern string) (*policy.Matcher, error) {
	if known := l.matchers[pattern]; known != nil {
		return known, nil
	}
	return policy.StoredMatcher(pattern)
}
