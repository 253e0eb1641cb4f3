package state

import (
	"errors"
	"slices"

	"warren/metadata/policy"
)

// Preparation matches the names of queues and exchanges against the patterns of policies before the leader proposes a command, because
// Apply runs no regular expressions. BeginPreparation captures the necessary state under the lock of the State's owner, and Complete does
// the matching without that lock.
type Preparation struct {
	cmd       Command
	policies  []*Policy
	operators []*Policy
	vhost     *Vhost
	queues    []*Queue
	exchanges []*Exchange
	clone     *State // of the whole state; set only for an import, or when FeatureQueueTypes is being enabled
	cache     *ruleCache
	byType    bool // a policy is skipped for a type of queue that does not support its keys
	check     func() error
	edit      *policyEdit // nil unless the command sets or clears one policy
}

// Rematches reports whether cmd may change the policies of existing objects. Such a command is refused as stale if an object is created
// between BeginPreparation and its commit, so the leader holds declarations back meanwhile (metadata/raftstore).
func Rematches(cmd Command) bool {
	switch cmd.(type) {
	case *SetPolicy, *ClearPolicy, *Import, *EnableFeature, *RaiseFloor:
		return true
	}
	return false
}

// BeginPreparation captures the part of the state that is needed to prepare cmd. It returns nil if cmd needs no preparation.
func BeginPreparation(cmd Command, s *State) *Preparation {
	var vhost string
	switch c := cmd.(type) {
	case *AlterQueue:
		vhost = c.Vhost
	case *UndeleteQueue:
		vhost = c.Vhost
	case *DeclareQueue:
		vhost = c.Vhost
	case *DeclareExchange:
		vhost = c.Vhost
	case *SetPolicy:
		vhost = c.Policy.Vhost
	case *ClearPolicy:
		vhost = c.Vhost
	case *Import:
		return gatherImport(c, s)
	case *EnableFeature:
		return gatherFeatures(c, c.Names, s)
	case *RaiseFloor:
		return gatherFeatures(c, c.Names, s)
	default:
		return nil
	}
	v, ok := largeGet(&s.vhosts, vhost)
	if !ok {
		return nil // Apply will refuse the command for the missing virtual host
	}
	p := s.gatherVhost(v, Rematches(cmd))
	p.cmd = cmd
	return p
}

// gatherVhost returns a Preparation without a command that has the policies of a virtual host and, if asked, its queues and exchanges.
func (s *State) gatherVhost(v *Vhost, withObjects bool) *Preparation {
	p := &Preparation{vhost: v, byType: s.hasQueueTypes()}
	p.cache, _ = largeGet(&s.ruleCaches, v.Name)
	p.policies, p.operators = tableUnder(&s.policies, key(v.Name)), tableUnder(&s.operatorPolicies, key(v.Name))
	if withObjects {
		p.queues, p.exchanges = s.VhostQueues(v.Name), s.Exchanges(v.Name)
	}
	return p
}

// gatherFeatures is BeginPreparation for a command that enables the named flags.
func gatherFeatures(cmd Command, names []string, s *State) *Preparation {
	if !s.enablesTypes(names) {
		return nil
	}
	return &Preparation{cmd: cmd, clone: s.Clone()}
}

// Complete matches the names against the policies, and returns a copy of the command with the matches filled in. It calls check before each
// name, and stops with check's error. It returns a *policy.ValidationError for a pattern that does not compile, and a *Error with
// CodePattern for a pattern that times out on a name.
func (p *Preparation) Complete(check func() error) (Command, error) {
	p.check = check
	switch c := p.cmd.(type) {
	case *SetPolicy:
		p.change(c.Operator, c.Policy.Name, &c.Policy)
		plan, err := p.plan()
		out := *c
		out.Plan = plan
		return &out, err
	case *ClearPolicy:
		p.change(c.Operator, c.Name)
		plan, err := p.plan()
		out := *c
		out.Plan = plan
		return &out, err
	case *Import:
		return p.completeImport(c)
	case *EnableFeature:
		plans, err := p.plansByType()
		return &EnableFeature{Names: c.Names, Vhosts: plans}, err
	case *RaiseFloor:
		plans, err := p.plansByType()
		return &RaiseFloor{Names: c.Names, Vhosts: plans}, err
	}
	m, err := p.matcher()
	if err != nil {
		return nil, err
	}
	switch c := p.cmd.(type) {
	case *DeclareQueue:
		out := *c
		out.PolicyVersion = p.vhost.PolicyVersion
		out.Match, err = m.match(declaredType(c.EquivalenceArgs).PolicyKind(), c.Name)
		return &out, err
	case *AlterQueue:
		out := *c
		out.Match, err = m.match(declaredType(c.To.EquivalenceArgs).PolicyKind(), c.Name)
		return &out, err
	case *UndeleteQueue:
		out := *c
		out.Match, err = m.match(declaredType(c.As.EquivalenceArgs).PolicyKind(), c.Name)
		return &out, err
	case *DeclareExchange:
		out := *c
		out.PolicyVersion = p.vhost.PolicyVersion
		out.Match, err = m.match(policy.ApplyToExchanges, c.Name)
		return &out, err
	}
	return p.cmd, nil
}

// change applies the command's edit to the preparation's own list of policies: it replaces the policy of that name, or removes it if there is no
// replacement. It records the edit for rematch.
func (p *Preparation) change(operator bool, name string, replacement ...*Policy) {
	list := &p.policies
	if operator {
		list = &p.operators
	}
	p.edit = &policyEdit{name: name, operator: operator, priorities: map[string]int64{}}
	for _, old := range *list {
		p.edit.priorities[old.Name] = old.Priority
	}
	*list = append(without(*list, name), replacement...)
}

// policyEdit is the change of one policy.
type policyEdit struct {
	name       string
	operator   bool
	priorities map[string]int64 // by name, of the policies or operator policies before the change
}

// rematch returns an object's match after the edit, given its match m before. It runs only the patterns whose result does not follow from m: that of
// the edited policy, and those that rank below the previous match. So a slow pattern does not hold up the changes of other policies. Without an
// edit, it runs all patterns.
func (e *policyEdit) rematch(r rules, kind policy.ApplyTo, name string, m Match) (Match, error) {
	if e == nil || name == TraceExchange { // Apply creates that exchange without a match
		return r.match(kind, name)
	}
	sorted, chosen, has := r.user[kind], &m.Policy, &m.HasPolicy
	if e.operator {
		sorted, chosen, has = r.operator[kind], &m.Operator, &m.HasOperator
	}
	was, had, priority := *chosen, *has, e.priorities[*chosen]
	*chosen, *has = "", false
	var err error
	for i := 0; i < len(sorted) && !*has && err == nil; i++ {
		rule := sorted[i]
		// The previous match had won against all rules above it, so those do not match. The rules below it were never tried.
		untried := had && (rule.Priority < priority || (rule.Priority == priority && rule.Name > was))
		if rule.Name == e.name || untried {
			*chosen, *has, err = policy.Choose(sorted[i:i+1], kind, name)
		} else if had && rule.Name == was {
			*chosen, *has = was, true
		}
	}
	return m, patternTimeoutRefusal(name, err)
}

// without returns a copy of the policies without the one of that name.
func without(ps []*Policy, name string) []*Policy {
	return slices.DeleteFunc(slices.Clone(ps), func(p *Policy) bool { return p.Name == name })
}

// rules holds the compiled policies and operator policies for each kind of object, in the order of their priority.
type rules struct {
	user, operator map[policy.ApplyTo][]policy.Rule
}

// matcher compiles the preparation's policies and operator policies.
func (p *Preparation) matcher() (rules, error) {
	user, err := compile(&p.cache.user, p.policies, p.byType)
	if err != nil {
		return rules{}, err
	}
	operator, err := compile(&p.cache.operator, p.operators, p.byType)
	return rules{user, operator}, err
}

// match chooses the policy and the operator policy for an object of that kind and name.
func (r rules) match(kind policy.ApplyTo, name string) (m Match, err error) {
	if m.Policy, m.HasPolicy, err = policy.Choose(r.user[kind], kind, name); err != nil {
		return m, patternTimeoutRefusal(name, err)
	}
	if m.Operator, m.HasOperator, err = policy.Choose(r.operator[kind], kind, name); err != nil {
		return m, patternTimeoutRefusal(name, err)
	}
	return m, nil
}

// patternTimeoutRefusal turns the timeout of a pattern on a name into a refusal with CodePattern. Other errors, and nil, are returned as they are.
func patternTimeoutRefusal(name string, err error) error {
	if !errors.Is(err, policy.ErrTimeout) {
		return err
	}
	return &Error{Code: CodePattern, Kind: KindPolicy, Name: name, Detail: err.Error()}
}

// plan matches every queue and exchange of the vhost, and returns those whose match changes.
func (p *Preparation) plan() (Plan, error) {
	plan := Plan{PolicyVersion: p.vhost.PolicyVersion, ObjectVersion: p.vhost.ObjectVersion}
	m, err := p.matcher()
	if err != nil {
		return plan, err
	}
	for _, q := range p.queues {
		if err := p.check(); err != nil {
			return plan, err
		}
		now, err := p.edit.rematch(m, q.DeclaredType().PolicyKind(), q.Name, q.match())
		if err != nil {
			return plan, err
		}
		if now != q.match() {
			plan.Queues = append(plan.Queues, QueueMatch{q.ID, now})
		}
	}
	for _, x := range p.exchanges {
		if err := p.check(); err != nil {
			return plan, err
		}
		now, err := p.edit.rematch(m, policy.ApplyToExchanges, x.Name, x.match())
		if err != nil {
			return plan, err
		}
		if now != x.match() {
			plan.Exchanges = append(plan.Exchanges, ExchangeMatch{x.Name, now})
		}
	}
	return plan, nil
}
