package state

import (
	"slices"

	"warren/metadata/placement"
)

// This file brings back what a tombstone holds (deleted.go). A queue returns under its old ID as a queue that is down, and the ordinary
// recovery then compares the kept copies and names a master. A queue of which no copy is left is declared anew.

// Numbers of the commands; see command.go.
const (
	numUndeleteQueue = 257
	numUndeleteVhost = 258
)

// UndeleteQueue (FeatureRelease8) brings a deleted queue back under Name, and with the declaration As. Its bindings go to the queue that
// then has the original name, if Queue.TakesBindingsOf allows. A binding whose exchange is gone is left out. Result.Queue is the queue's ID.
//
// The command is refused with CodeNotFound if the tombstone or the virtual host is gone, with CodeInUse if the name is taken or the
// policies have changed since the proposer checked them, and with CodeLimit if the virtual host has no room for another queue.
type UndeleteQueue struct {
	Deleted KeptCopy    `msgpack:"k"`
	Vhost   string      `msgpack:"v"`
	Name    string      `msgpack:"n"`
	As      Declaration `msgpack:"d"`
	// SeenPolicies is Vhost.PolicyVersion as the proposer has checked the effect of the policies.
	SeenPolicies uint64 `msgpack:"sp"`

	// Match is filled in by Preparation.Complete.
	Match Match `msgpack:"m"`
}

// UndeleteVhost (FeatureRelease8) brings a deleted virtual host back with all that its tombstone holds. It is refused with CodeNotFound if
// the tombstone is gone, and with CodeExists if a virtual host of that name exists.
type UndeleteVhost struct {
	Tombstone uint64 `msgpack:"t"`
}

func (*UndeleteQueue) number() uint16 { return numUndeleteQueue }
func (*UndeleteVhost) number() uint16 { return numUndeleteVhost }

// PreviewUndelete returns the record with which a command would bring a queue back, or the command's refusal. It changes nothing.
func (s *State) PreviewUndelete(c *UndeleteQueue) (*Queue, *Error) {
	t, kept := s.TombstoneOf(c.Deleted.Queue)
	if !kept || t.ID != c.Deleted.Tombstone || t.Vhost != c.Vhost {
		return nil, refused(CodeNotFound, KindDeletedQueue, c.Vhost, c.Name).Err
	}
	v, exists := s.Vhost(c.Vhost)
	if !exists {
		return nil, refused(CodeNotFound, KindVhost, "", c.Vhost).Err
	}
	if _, taken := s.Queue(c.Vhost, c.Name); taken || v.PolicyVersion != c.SeenPolicies {
		return nil, refused(CodeInUse, KindQueue, c.Vhost, c.Name).Err
	}
	if r, ok := s.checkQueueLimit(c.Vhost, c.Name); !ok {
		return nil, r.Err
	}
	q := t.Queue(c.Deleted.Queue).Queue.clone()
	q.prepareRevival(t.Deletion, c.Name != q.Name)
	q.Name, q.Arguments, q.EquivalenceArgs = c.Name, c.As.Arguments, c.As.EquivalenceArgs
	q.setMatch(c.Match)
	q.setEffective(s.effectiveOrNone(q.Vhost, q.match(), q.setMatch))
	return q, nil
}

func (s *State) undeleteQueue(index uint64, c *UndeleteQueue) Result {
	q, refusal := s.PreviewUndelete(c)
	if refusal != nil {
		return Result{Err: refusal}
	}
	t, _ := s.TombstoneOf(q.ID)
	d := t.Queue(q.ID)
	r := s.reviveDeleted(index, q)
	if r.Err != nil {
		return r
	}
	s.takeOutOfTombstone(t, d.Queue.ID)
	s.unlistEnded(d.Queue.ID)
	if heir, exists := s.Queue(c.Vhost, d.Queue.Name); exists && heir.TakesBindingsOf(d.Queue) {
		s.rebind(d.Bindings)
	}
	return r
}

// TakesBindingsOf reports whether q, which has the name of a deleted queue, gets that queue's bindings at the undeletion. An exclusive queue
// and a new MQTT session do not, because they may belong to a user who may not read those messages.
func (q *Queue) TakesBindingsOf(deleted *Queue) bool {
	return !q.Exclusive && (q.ID == deleted.ID || !IsSessionQueue(q.Name))
}

// rebind adds those bindings of a tombstone whose two ends exist.
func (s *State) rebind(bindings []*Binding) {
	for _, b := range bindings {
		s.bind(&Bind{Binding: *b}) // refused only if an end is missing
	}
}

// reviveDeleted stores q, a clone of a tombstone's queue, as a queue that is down. Its members are brought in line with the present nodes.
func (s *State) reviveDeleted(index uint64, q *Queue) Result {
	if len(q.Members) == 0 {
		return s.declareAnew(index, q)
	}
	q.Undeletions++
	q.UndeletedEpoch = q.Epoch
	for i := range q.Members {
		m := &q.Members[i]
		m.State = MemberAway
		if n, known := s.Node(m.Node); known && n.Status.Up() {
			m.Incarnation, m.State = n.Incarnation, MemberJoining
		}
	}
	q.Reserve = slices.DeleteFunc(q.Reserve, func(p NodeIncarnation) bool { return q.member(p.Node) == nil })
	q.promoteTornToVoucher()
	if q.member(q.Master) == nil {
		q.Master, _ = q.nextMaster()
		q.MasterForgotten = true
	}
	s.limitVoters(q)
	s.reviveUnvouched(index, q)
	s.assign(q)
	v, _ := s.Vhost(q.Vhost)
	s.objectCreated(index, v)
	s.publish(index, q)
	return Result{Queue: q.ID, Created: true}
}

// IsBeingUndeleted reports whether the queue has returned from a tombstone, and has had no master since.
func (q *Queue) IsBeingUndeleted() bool { return q.Undeletions > 0 && q.UndeletedEpoch == q.Epoch }

// undeletedWithoutCopies reports whether the queue has had no master since its undeletion, and all its members have found their copies
// empty. The nodes had then given the copies up, and the undeletion came before their DropKeptCopies.
func (q *Queue) undeletedWithoutCopies() bool {
	mayHaveMessages := func(m Member) bool { return m.JoinIndex != 0 && !slices.Contains(q.Empty, m.Node) }
	return q.IsBeingUndeleted() && !slices.ContainsFunc(q.Members, mayHaveMessages)
}

// declareAnew creates an empty queue with the declaration of q, under a new ID.
func (s *State) declareAnew(index uint64, q *Queue) Result {
	r := s.declareQueue(index, &DeclareQueue{
		Vhost: q.Vhost, Name: q.Name, Durable: true, AutoDelete: q.AutoDelete, Arguments: q.Arguments, EquivalenceArgs: q.EquivalenceArgs,
		DefaultLocator: placement.MinMasters,
		GroupSize:      q.GroupSize, FormerDeclarations: q.FormerDeclarations, Match: q.match(), PolicyVersion: s.policyVersion(q.Vhost),
	})
	if r.Created {
		s.lastQueue = r.Queue // the queues of a virtual host share one index; see newQueueID
	}
	return r
}

func (s *State) undeleteVhost(index uint64, c *UndeleteVhost) Result {
	t, kept := tableGet(&s.tombstones, c.Tombstone)
	if !kept || t.Definitions == nil {
		return refused(CodeNotFound, KindDeletedVhost, "", formatID(c.Tombstone))
	}
	if _, taken := s.Vhost(t.Vhost); taken {
		return refused(CodeExists, KindVhost, "", t.Vhost)
	}
	before := s.Clone()
	tableDel(&s.tombstones, t.ID)
	s.changes = append(s.changes, Change{Kind: VhostCreated, Vhost: t.Vhost, Tombstone: t})
	s.restoreDefinitions(index, t.Definitions)
	for _, d := range t.Queues {
		largeDel(&s.tombstoneByQueue, d.Queue.ID)
		q := d.Queue.clone()
		q.prepareRevival(t.Deletion, false)
		if r := s.reviveDeleted(index, q); r.Err != nil {
			*s = *before
			return r
		}
		s.rebind(d.Bindings)
	}
	if limits := t.Definitions.Limits; limits != nil { // set last, since the virtual host may have had more queues than its limit
		tablePut(&s.vhostLimits, t.Vhost, limits)
	}
	for _, inner := range s.Tombstones() {
		if inner.Within == t.ID {
			now := *inner
			now.Within = 0
			tablePut(&s.tombstones, now.ID, &now)
		}
	}
	return Result{Created: true}
}

// restoreDefinitions creates a virtual host from its tombstone, without its queues and limits.
func (s *State) restoreDefinitions(index uint64, d *VhostDefinitions) {
	v := *d.Vhost
	v.PolicyVersion, v.ObjectVersion = index, index
	s.storeNewVhost(&v)
	for _, p := range d.Policies {
		tablePut(&s.policies, key(p.Vhost, p.Name), p)
	}
	for _, p := range d.Operators {
		tablePut(&s.operatorPolicies, key(p.Vhost, p.Name), p)
	}
	for _, x := range d.Exchanges {
		s.putExchange(x, ExchangeCreated)
	}
	s.rebind(d.Bindings)
	for _, p := range d.Permissions {
		largePut(&s.permissions, key(p.Vhost, p.User), p)
	}
	for _, p := range d.Topics {
		tablePut(&s.topicPermissions, key(p.Vhost, p.User, p.Exchange), p)
	}
	s.changes = append(s.changes, Change{Kind: PoliciesChanged, Vhost: v.Name}, Change{Kind: UsersChanged})
	for _, was := range d.Parameters {
		p := *was
		s.chooseRunner(index, &p, true) // true: the former runner may not have learnt of the deletion yet
		s.putParameter(&p)
	}
	if v.Tracing {
		s.changes = append(s.changes, Change{Kind: TracingStarted, Vhost: v.Name})
	}
}
