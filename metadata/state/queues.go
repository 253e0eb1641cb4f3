package state

import (
	"fmt"
	"slices"

	"warren/metadata/placement"
	"warren/metadata/policy"
)

// declareQueue creates a queue with its effective policy and its first members, or compares the declaration with the existing queue. It is
// refused as stale if the policies have changed since the leader matched the name against them.
func (s *State) declareQueue(index uint64, c *DeclareQueue) Result {
	v, ok := largeGet(&s.vhosts, c.Vhost)
	if !ok {
		return refused(CodeNotFound, KindVhost, "", c.Vhost)
	}
	if q, ok := s.Queue(c.Vhost, c.Name); ok {
		return Redeclare(q, c)
	}
	if r, ok := s.checkQueueLimit(c.Vhost, c.Name); !ok {
		return r
	}
	if v.PolicyVersion != c.PolicyVersion {
		return staleError(KindQueue, c.Vhost, c.Name, "policies are at %d, not %d", v.PolicyVersion, c.PolicyVersion)
	}
	effective, ok := s.effective(c.Vhost, c.Match)
	if !ok {
		return staleError(KindQueue, c.Vhost, c.Name, "its policies do not exist")
	}
	q := &Queue{ID: s.newQueueID(index), Vhost: c.Vhost, Name: c.Name, Durable: c.Durable, AutoDelete: c.AutoDelete, Exclusive: c.Exclusive,
		Arguments: c.Arguments, EquivalenceArgs: c.EquivalenceArgs, Status: QueueRunning, Epoch: 1}
	if s.hasQueueTypes() {
		q.Type, q.GroupSize = q.DeclaredType(), declaredSize(c.EquivalenceArgs)
		q.Voters = min(q.GroupSize, s.dataNodeCount()) // nodes that are down count: a confirm must not rest on fewer disks because of them
	}
	q.setEffective(effective)
	// Only a queue that is restored from a backup brings a group size, sources and former declarations.
	s.restoreGroupSize(q, c.GroupSize)
	s.restoreSources(q, c.Sources)
	s.restoreFormer(index, q, c.FormerDeclarations)
	q.setMatch(c.Match)
	if c.Exclusive {
		q.Owner = c.Owner
	}
	if err := s.placeQueue(index, q, c); err != nil {
		return Result{Err: err}
	}
	q.admitVoters()
	if q.ID > index { // an import creates several queues at one index, so IDs can run ahead of it
		s.lastQueue = q.ID
	}
	s.objectCreated(index, v)
	s.publish(index, q)
	return Result{Queue: q.ID, Created: true}
}

// placeQueue gives a new queue its first view: the master and all its mirrors, which count as synchronised, since there is
// nothing yet that they could lack.
func (s *State) placeQueue(index uint64, q *Queue, c *DeclareQueue) *Error {
	locator := c.DefaultLocator
	if l := q.Effective.HA().Locator; l != "" {
		locator = l
	}
	if c.Locator != "" {
		locator = c.Locator
	}
	nodes := s.placementNodes()
	if c.Exclusive {
		locator = placement.ClientLocal // an exclusive queue stays on its client's node
	}
	master, ok := placement.Master(q.placementRule(), locator, c.Node, c.Seed, nodes)
	if !ok {
		return &Error{Code: CodeNoNode, Kind: KindQueue, Vhost: c.Vhost, Name: c.Name, Detail: "no node can carry it"}
	}
	if c.Exclusive && master != c.Node {
		return &Error{Code: CodeStale, Kind: KindQueue, Vhost: c.Vhost, Name: c.Name, Detail: fmt.Sprintf("node %s is not up", c.Node)}
	}
	q.Master = master
	for _, name := range append([]string{master}, placement.Mirrors(q.placementRule(), master, nodes)...) {
		n, _ := tableGet(&s.nodes, name)
		q.Members = append(q.Members, Member{Node: name, Incarnation: n.Incarnation, JoinIndex: index, Synchronised: true, State: MemberUp})
	}
	s.orderByZone(q)
	s.noteVacancies(q)
	return nil
}

// Redeclare answers the declaration of a queue that already exists. It returns success if the declaration is equivalent to the queue's
// present declaration or to a former one, and otherwise the first difference from the present one. It changes nothing.
func Redeclare(q *Queue, c *DeclareQueue) Result {
	r := redeclare(q, c)
	if r.Err != nil && slices.ContainsFunc(q.FormerDeclarations, func(d Declaration) bool { return redeclare(q.WithDeclaration(d), c).Err == nil }) {
		return Result{Queue: q.ID}
	}
	return r
}

// redeclare compares a declaration with a queue's record. The wording and the order of the checks are RabbitMQ's: access, state, flags,
// arguments.
func redeclare(q *Queue, c *DeclareQueue) Result {
	otherOwner := q.Exclusive && q.Owner != c.Owner
	if q.Exclusive != c.Exclusive || otherOwner {
		return refused(CodeLocked, KindQueue, c.Vhost, c.Name)
	}
	if q.Status == QueueDown {
		return queueDown(q)
	}
	for _, f := range []struct {
		key        string
		have, want bool
	}{
		{"durable", q.Durable && !q.Exclusive, c.Durable && !c.Exclusive}, // no exclusive queue outlasts a restart
		{"auto_delete", q.AutoDelete, c.AutoDelete},
	} {
		if f.have != f.want {
			return inequivalent(KindQueue, c.Vhost, c.Name, f.key, fmt.Sprintf("'%t'", f.have), fmt.Sprintf("'%t'", f.want))
		}
	}
	if r, ok := compareArguments(KindQueue, c.Vhost, c.Name, q.EquivalenceArgs, c.EquivalenceArgs); !ok {
		return r
	}
	return Result{Queue: q.ID}
}

// inequivalent returns the refusal of a declaration in which key has the value want, while the existing object has the value have.
func inequivalent(kind Kind, vhost, name, key, have, want string) Result {
	return Result{Err: &Error{Code: CodeInequivalent, Kind: kind, Vhost: vhost, Name: name, Key: key, Have: have, Want: want}}
}

// firstCompared are the arguments that RabbitMQ looks at first, in its order, when it looks for one that differs.
var firstCompared = []string{"x-expires", "x-message-ttl", "x-dead-letter-exchange", "x-dead-letter-routing-key"}

// compareArguments compares the arguments of an existing object with those of a new declaration. It returns the refusal for the first that differs,
// and false. Integers of different widths count as the same type.
func compareArguments(kind Kind, vhost, name string, have, want []Argument) (Result, bool) {
	keys := slices.Clone(firstCompared)
	for _, args := range [][]Argument{have, want} {
		for _, a := range args {
			keys = append(keys, a.Key)
		}
	}
	slices.Sort(keys[len(firstCompared):])
	for _, key := range keys {
		h, isHad := argument(have, key)
		w, isWanted := argument(want, key)
		switch {
		case isHad && !isWanted:
			return inequivalent(kind, vhost, name, key, describeArgument(h), "none"), false
		case isWanted && !isHad:
			return inequivalent(kind, vhost, name, key, "none", describeArgument(w)), false
		case typeClass(h.Type) != typeClass(w.Type) || h.Text != w.Text:
			return inequivalent(kind, vhost, name, key, "'"+h.Text+"'", "'"+w.Text+"'"), false
		}
	}
	return Result{}, true
}

// argument finds an argument by its key.
func argument(args []Argument, key string) (Argument, bool) {
	i := slices.IndexFunc(args, func(a Argument) bool { return a.Key == key })
	if i < 0 {
		return Argument{}, false
	}
	return args[i], true
}

// describeArgument describes an argument's value and type in RabbitMQ's words.
func describeArgument(a Argument) string {
	return fmt.Sprintf("the value '%s' of type '%s'", a.Text, a.Type)
}

// typeClass maps all integer types to one name, and both floating-point types to another, for comparing arguments.
func typeClass(t string) string {
	switch t {
	case "byte", "short", "signedint", "long", "unsignedbyte", "unsignedshort", "unsignedint":
		return "int"
	case "float", "double":
		return "float"
	}
	return t
}

// deleteQueue deletes a queue, unless it is exclusive to another connection, is protected, or is the holding queue of an existing exchange.
func (s *State) deleteQueue(index uint64, c *DeleteQueue) Result {
	if _, ok := largeGet(&s.vhosts, c.Vhost); !ok {
		return refused(CodeNotFound, KindVhost, "", c.Vhost)
	}
	q, ok := s.Queue(c.Vhost, c.Name)
	if !ok || (c.ID != 0 && c.ID != q.ID) {
		return refused(CodeNotFound, KindQueue, c.Vhost, c.Name)
	}
	if q.Exclusive && c.Owner != (Owner{}) && q.Owner != c.Owner {
		return refused(CodeLocked, KindQueue, c.Vhost, c.Name)
	}
	if q.Protected {
		return Result{Err: &Error{Code: CodeInvalid, Kind: KindQueue, Vhost: c.Vhost, Name: c.Name, Detail: ProtectedQueueText}}
	}
	expiredUnderSeal := c.Expired && q.Durable && s.Seal().IsSet() // the master proposed the expiry before it learnt that the cluster is sealed
	if s.isLiveHoldingQueue(q) || expiredUnderSeal {
		return refused(CodeInUse, KindQueue, c.Vhost, c.Name)
	}
	if c.Expired {
		s.noteExpired(q)
	}
	s.noteFinished(q, c.Keep)
	switch {
	case c.Permanent:
		s.noteDestroyed(q)
	case s.mayKeep(q, c.Keep):
		s.keepQueue(index, q, *c.Keep)
	default:
		s.noteFinalPurge(q)
	}
	s.dropQueue(q)
	return Result{Queue: q.ID}
}

func (s *State) setHadConsumers(c *SetHadConsumers) Result {
	q, r, ok := s.cloneQueueByID(c.Queue)
	if ok && !q.HadConsumers {
		q.HadConsumers = true
		s.putQueue(q)
	}
	return r
}

// setMatch records which policy and operator policy apply to the queue.
func (q *Queue) setMatch(m Match) {
	q.Policy, q.HasPolicy, q.OperatorPolicy, q.HasOperator = m.Policy, m.HasPolicy, m.Operator, m.HasOperator
}

// match returns which policy and operator policy apply to the queue.
func (q *Queue) match() Match {
	return Match{Policy: q.Policy, HasPolicy: q.HasPolicy, Operator: q.OperatorPolicy, HasOperator: q.HasOperator}
}

// effective is the merged definition; ok is false if a policy that the match names does not exist.
func (s *State) effective(vhost string, m Match) (d policy.Definition, ok bool) {
	var user, operator policy.Definition
	if m.HasPolicy {
		p, ok := tableGet(&s.policies, key(vhost, m.Policy))
		if !ok {
			return nil, false
		}
		user = p.Definition
	}
	if m.HasOperator {
		p, ok := tableGet(&s.operatorPolicies, key(vhost, m.Operator))
		if !ok {
			return nil, false
		}
		operator = p.Definition
	}
	return policy.Merge(user, operator), true
}

// objectCreated raises a virtual host's ObjectVersion after a queue or an exchange was created, so that a Plan which lacks the object is refused as
// stale.
func (s *State) objectCreated(index uint64, v *Vhost) {
	now := *v
	now.ObjectVersion = index
	largePut(&s.vhosts, v.Name, &now)
}
