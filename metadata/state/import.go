package state

import (
	"fmt"

	"warren/metadata/policy"
)

// An import applies a set of definitions, such as a file of queues and policies, as one command. It runs in two steps. Before it is
// proposed, a Preparation computes which policies match each queue and exchange, its matches (gatherImport, completeImport). Each node then
// applies the import with those matches (importAll), and refuses it if the versions of a virtual host show that they are out of date.

// numImport is the number of Import; see command.go.
const numImport = 81

// Import executes many commands atomically: if one is refused, nothing changes, and that refusal is the Result. Policies must come before
// the exchanges and queues that they may match. A Preparation fills in Vhosts, and the matching policies of the declared queues and
// exchanges.
type Import struct {
	Commands [][]byte    `msgpack:"c"` // each encoded by Encode, with a zero Request
	Vhosts   []VhostPlan `msgpack:"v"`

	decoded []Command // cache of the decoded Commands, which the leader reads several times
}

// VhostPlan holds the precomputed policy matches for one virtual host in which an Import declares objects or sets policies.
type VhostPlan struct {
	Name string `msgpack:"n"`
	// Plan holds the versions of the virtual host before the import (0 if it did not exist), and the new matches of its existing objects
	// under the import's policies.
	Plan Plan `msgpack:"p"`
	// Rematch is set if the import sets policies in this virtual host, so that the existing objects are matched again.
	Rematch bool `msgpack:"r"`
}

func (*Import) number() uint16 { return numImport }

// ImportedObjects returns how many commands an Import holds, and 0 for any other command. Callers extend their timeouts in proportion.
func ImportedObjects(cmd Command) int {
	if c, ok := cmd.(*Import); ok {
		return len(c.Commands)
	}
	return 0
}

// NewImport makes an Import of commands in the order in which they are to be executed.
func NewImport(cmds []Command) (*Import, error) {
	c := &Import{Commands: make([][]byte, len(cmds))}
	for i, cmd := range cmds {
		data, err := Encode(cmd, Request{})
		if err != nil {
			return nil, err
		}
		c.Commands[i] = data
	}
	return c, nil
}

// decode returns the commands of the import. It decodes them only once.
func (c *Import) decode() ([]Command, error) {
	if c.decoded != nil {
		return c.decoded, nil
	}
	out := make([]Command, len(c.Commands))
	for i, data := range c.Commands {
		cmd, _, skip, err := Decode(data)
		if err != nil || skip {
			return nil, fmt.Errorf("part %d of an import: %w", i, err)
		}
		out[i] = cmd
	}
	c.decoded = out
	return out, nil
}

// importAll executes an Import. It runs the commands before the first declaration, applies the changed policies to the existing objects, and then
// runs the rest. If any command is refused, it restores the previous state.
func (s *State) importAll(index uint64, c *Import) Result {
	cmds, err := c.decode()
	if err != nil {
		panic(fmt.Sprintf("metadata entry %d: %v; this node is too old for the cluster, or its log is damaged", index, err))
	}
	for _, v := range c.Vhosts {
		if r, ok := s.checkVhostUnchanged(&v); !ok {
			return r
		}
	}
	before := s.Clone()
	first := firstDeclaration(cmds)
	r := s.importPart(index, cmds[:first])
	if r.Err == nil {
		for _, v := range c.Vhosts {
			if v.Rematch {
				s.applyPolicyPlan(index, v.Name, v.Plan)
			}
		}
		r = s.importPart(index, cmds[first:])
	}
	if r.Err != nil {
		*s = *before
	}
	return r
}

// checkVhostUnchanged refuses an import if the virtual host's policies or objects have changed since its matches were computed.
func (s *State) checkVhostUnchanged(v *VhostPlan) (Result, bool) {
	var now Vhost
	if is, ok := largeGet(&s.vhosts, v.Name); ok {
		now = *is
	}
	objectsChanged := v.Rematch && now.ObjectVersion != v.Plan.ObjectVersion
	if now.PolicyVersion != v.Plan.PolicyVersion || objectsChanged {
		return staleError(KindVhost, "", v.Name, "policies are at %d and objects at %d, not %d and %d",
			now.PolicyVersion, now.ObjectVersion, v.Plan.PolicyVersion, v.Plan.ObjectVersion), false
	}
	return Result{}, true
}

// firstDeclaration returns the position of the first command that declares a queue or an exchange, or len(cmds) if there is none.
func firstDeclaration(cmds []Command) int {
	for i, cmd := range cmds {
		switch cmd.(type) {
		case *DeclareQueue, *DeclareExchange:
			return i
		}
	}
	return len(cmds)
}

// importPart executes commands of an import in order, and stops at the first refusal.
func (s *State) importPart(index uint64, cmds []Command) Result {
	for _, cmd := range cmds {
		if r := s.importOne(index, cmd); r.Err != nil {
			return r
		}
	}
	return Result{}
}

// importOne executes one command of an import. A policy is only stored, because importAll applies all policies at once. A declaration gets the
// present policy version, since its match was computed with the import's own policies.
func (s *State) importOne(index uint64, cmd Command) Result {
	switch c := cmd.(type) {
	case *SetPolicy:
		if _, ok := largeGet(&s.vhosts, c.Policy.Vhost); !ok {
			return refused(CodeNotFound, KindVhost, "", c.Policy.Vhost)
		}
		p := c.Policy
		tablePut(s.policyTable(c.Operator), key(p.Vhost, p.Name), &p)
		return Result{}
	case *DeclareQueue:
		now := *c
		now.PolicyVersion = s.policyVersion(c.Vhost)
		r := s.declareQueue(index, &now)
		if r.Created {
			s.lastQueue = r.Queue // the import's queues share one index; see newQueueID
		}
		return r
	case *DeclareExchange:
		now := *c
		now.PolicyVersion = s.policyVersion(c.Vhost)
		return s.declareExchange(index, &now)
	}
	return s.execute(index, cmd)
}

// policyVersion returns a virtual host's PolicyVersion, or 0 if the virtual host does not exist.
func (s *State) policyVersion(vhost string) uint64 {
	if v, ok := largeGet(&s.vhosts, vhost); ok {
		return v.PolicyVersion
	}
	return 0
}

// newQueueID returns the ID for a queue that is created at index. That is the index, unless an import of several queues has used up that ID.
func (s *State) newQueueID(index uint64) uint64 { return max(index, s.lastQueue+1) }

// HadQueue reports whether an ID can no longer be given to a new queue: a queue with that ID exists, was deleted, or will never exist.
// Otherwise such a queue may still be created.
func (s *State) HadQueue(id uint64) bool { return id <= max(s.index, s.lastQueue) }

// Trial executes the commands of an import on a copy of the metadata, one by one, to find all that would be refused.
type Trial struct{ s *State }

// NewTrial returns a Trial that starts from a clone of s.
func NewTrial(s *State) *Trial {
	t := &Trial{s.Clone()}
	t.s.index++
	return t
}

// Do executes a command, and reports whether it created an object. If the command is refused, the error is a *Error and nothing changes.
func (t *Trial) Do(cmd Command) (created bool, err error) {
	r := t.s.importOne(t.s.index, cmd)
	t.s.changes, t.s.changeIndexByQueue = nil, nil
	return r.Created, r.Refusal()
}

// State returns the trial's state after the commands so far.
func (t *Trial) State() *State { return t.s }

// gatherImport captures the state that is needed to prepare an import. That is the whole state, since the import may itself create the
// virtual hosts and policies of the objects that it declares.
func gatherImport(c *Import, s *State) *Preparation { return &Preparation{cmd: c, clone: s.Clone()} }

// completeImport computes the matches of an Import. It tries the commands before the first declaration on a copy of the state, and matches the
// existing and the declared objects against the resulting policies. It returns a new Import with those matches.
func (p *Preparation) completeImport(c *Import) (Command, error) {
	cmds, err := c.decode()
	if err != nil {
		return nil, err
	}
	trial := NewTrial(p.clone)
	plans := emptyVhostPlans(cmds, trial.s)
	first := firstDeclaration(cmds)
	for _, cmd := range cmds[:first] {
		_, _ = trial.Do(cmd) // Apply will refuse the same commands, and report the error
	}
	all := map[string]rules{}
	for i := range plans {
		v, ok := largeGet(&trial.s.vhosts, plans[i].Name)
		if !ok {
			continue // Apply will refuse the import for the missing virtual host
		}
		one := trial.s.gatherVhost(v, plans[i].Rematch)
		one.check = p.check
		if all[v.Name], err = one.matcher(); err != nil {
			return nil, err
		}
		if !plans[i].Rematch {
			continue
		}
		plan, err := one.plan()
		if err != nil {
			return nil, err
		}
		plans[i].Plan.Queues, plans[i].Plan.Exchanges = plan.Queues, plan.Exchanges
	}
	if err := matchDeclared(cmds[first:], all, p.check); err != nil {
		return nil, err
	}
	out, err := NewImport(cmds)
	if err == nil {
		out.Vhosts, out.decoded = plans, cmds
	}
	return out, err
}

// emptyVhostPlans returns an empty plan, with the present versions, for each virtual host in which the commands declare an object or set a policy.
func emptyVhostPlans(cmds []Command, s *State) (plans []VhostPlan) {
	at := map[string]int{}
	for _, cmd := range cmds {
		name, rematch := "", false
		switch c := cmd.(type) {
		case *SetPolicy:
			name, rematch = c.Policy.Vhost, true
		case *DeclareQueue:
			name = c.Vhost
		case *DeclareExchange:
			name = c.Vhost
		default:
			continue
		}
		i, ok := at[name]
		if !ok {
			i = len(plans)
			at[name] = i
			plan := VhostPlan{Name: name}
			if v, ok := largeGet(&s.vhosts, name); ok {
				plan.Plan.PolicyVersion, plan.Plan.ObjectVersion = v.PolicyVersion, v.ObjectVersion
			}
			plans = append(plans, plan)
		}
		plans[i].Rematch = plans[i].Rematch || rematch
	}
	return plans
}

// matchDeclared fills in the matching policies of the queues and exchanges that the commands declare.
func matchDeclared(cmds []Command, all map[string]rules, check func() error) (err error) {
	for _, cmd := range cmds {
		if err := check(); err != nil {
			return err
		}
		switch c := cmd.(type) {
		case *DeclareQueue:
			c.Match, err = all[c.Vhost].match(declaredType(c.EquivalenceArgs).PolicyKind(), c.Name)
		case *DeclareExchange:
			c.Match, err = all[c.Vhost].match(policy.ApplyToExchanges, c.Name)
		}
		if err != nil {
			return err
		}
	}
	return nil
}
