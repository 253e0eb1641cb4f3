package state

import (
	"slices"

	"warren/metadata/clock"
)

// State is the replicated metadata of a cluster. See the package documentation for who may call what when.
type State struct {
	index       uint64 // of the newest command applied
	clusterID   string
	clusterName string
	nodes       table[string, *Node]
	vhosts      largeTable[string, *Vhost]
	users       largeTable[string, *User]
	permissions largeTable[string, *Permission] // vhost, user
	exchanges   largeTable[string, *Exchange]   // vhost, name
	bindings    largeTable[string, *Binding]    // vhost, source, kind, destination, routing key, arguments
	replays     table[string, *replay]          // as bindings
	policies    table[string, *Policy]          // vhost, name
	operators   table[string, *Policy]          // vhost, name
	queues      largeTable[uint64, *Queue]
	sessions    table[uint64, *session]
	topics      table[string, *TopicPermission] // vhost, user, exchange
	vhostLimits table[string, *Limits]
	userLimits  table[string, *Limits]
	globals     table[string, *Global]
	parameters  table[string, *Parameter] // vhost, component, name
	features    []string                  // enabled flags, sorted
	lastQueue   uint64                    // newest queue ID that is not the index of its command (Import)
	forgotten   uint64                    // see ForgottenIncarnation
	expired     []uint64                  // see ExpiredQueues
	calendar    clock.Calendar

	// Derived, not in snapshots.
	bindingsTo largeTable[string, *Binding] // vhost, kind, destination, then as above
	queueNames largeTable[string, uint64]   // vhost, name
	replicas   map[string]int               // places per node; only looked up
	masters    map[string]int               // masters per node; only looked up

	sessionQueues int // see IsSessionQueue

	changes []Change
	touched map[uint64]int // queue ID → its place in changes; only looked up
}

// New is the empty state, before the first command.
func New() *State { return &State{replicas: map[string]int{}, masters: map[string]int{}} }

// putQueue publishes a new version of a queue. now must be complete and is not written to afterwards.
func (s *State) putQueue(now *Queue) {
	was, _ := largeGet(&s.queues, now.ID)
	s.recount(was, now)
	largePut(&s.queues, now.ID, now)
	if was == nil {
		largePut(&s.queueNames, key(now.Vhost, now.Name), now.ID)
	}
	if i, ok := s.touched[now.ID]; ok {
		s.changes[i].Queue = now
		if s.changes[i].Kind == QueueDeleted { // see wentAlong
			s.changes[i].Kind = QueueChanged
		}
		return
	}
	kind := QueueChanged
	if was == nil {
		kind = QueueCreated
	}
	s.touch(now.ID, Change{Kind: kind, Vhost: now.Vhost, Queue: now, OldQueue: was})
}

// wentAlong says whether a queue has gone while a command walks through all: the deletion of another can take an auto-delete exchange and
// its own queue along. Earlier versions put such a queue back or count it off twice, and their logs must give the same state.
func (s *State) wentAlong(q *Queue) bool {
	if !IsHoldingQueue(q.Name) {
		return false
	}
	_, exists := largeGet(&s.queues, q.ID)
	return !exists && s.FeatureEnabled(FeatureRelease3)
}

// dropQueue deletes a queue and the bindings to it.
func (s *State) dropQueue(q *Queue) {
	if s.wentAlong(q) {
		return
	}
	s.count(q, -1)
	largeDel(&s.queues, q.ID)
	largeDel(&s.queueNames, key(q.Vhost, q.Name))
	if i, ok := s.touched[q.ID]; ok {
		old := s.changes[i].OldQueue
		if old == nil {
			old = q
		}
		s.changes[i] = Change{Kind: QueueDeleted, Vhost: q.Vhost, OldQueue: old}
	} else {
		s.touch(q.ID, Change{Kind: QueueDeleted, Vhost: q.Vhost, OldQueue: q})
	}
	for _, b := range largeUnder(&s.bindingsTo, key(q.Vhost, string(KindQueue), q.Name)) {
		s.dropBinding(b)
	}
}

func (s *State) touch(id uint64, c Change) {
	if s.touched == nil {
		s.touched = map[uint64]int{}
	}
	s.touched[id] = len(s.changes)
	s.changes = append(s.changes, c)
}

// recount is count for a changed queue. Most changes leave the copies where they are.
func (s *State) recount(was, now *Queue) {
	moved := func(m Member) bool { return now.member(m.Node) == nil }
	if was == nil || len(was.Members) != len(now.Members) || slices.ContainsFunc(was.Members, moved) {
		s.count(was, -1)
		s.count(now, +1)
	} else if was.Master != now.Master {
		s.masters[was.Master]--
		s.masters[now.Master]++
	}
}

func (s *State) count(q *Queue, by int) {
	if q == nil {
		return
	}
	for _, m := range q.Members {
		s.replicas[m.Node] += by
	}
	s.masters[q.Master] += by
	if IsSessionQueue(q.Name) {
		s.sessionQueues += by
	}
}

func (s *State) putNode(n *Node) {
	was, _ := tableGet(&s.nodes, n.Name)
	tablePut(&s.nodes, n.Name, n)
	for i := range s.changes {
		if s.changes[i].Kind == NodeChanged && s.changes[i].Node.Name == n.Name {
			s.changes[i].Node = n
			return
		}
	}
	s.changes = append(s.changes, Change{Kind: NodeChanged, Node: n, OldNode: was})
}

func (s *State) putExchange(x *Exchange, kind ChangeKind) {
	largePut(&s.exchanges, key(x.Vhost, x.Name), x)
	s.changes = append(s.changes, Change{Kind: kind, Vhost: x.Vhost, Exchange: x})
}

// dropExchange deletes an exchange and the bindings from and to it.
func (s *State) dropExchange(x *Exchange) {
	largeDel(&s.exchanges, key(x.Vhost, x.Name))
	s.changes = append(s.changes, Change{Kind: ExchangeDeleted, Vhost: x.Vhost, Exchange: x})
	s.dropHolding(x)
	for _, b := range largeUnder(&s.bindings, key(x.Vhost, x.Name)) {
		s.noteRemovedSubscription(b)
		s.dropBinding(b)
	}
	for _, b := range largeUnder(&s.bindingsTo, key(x.Vhost, string(KindExchange), x.Name)) {
		s.dropBinding(b)
	}
}

func bindingKey(b *Binding) string {
	return key(b.Vhost, b.Source, string(b.Kind), b.Destination, b.RoutingKey, string(b.Arguments))
}

func bindingToKey(b *Binding) string {
	return key(b.Vhost, string(b.Kind), b.Destination, b.Source, b.RoutingKey, string(b.Arguments))
}

func (s *State) putBinding(b *Binding) {
	largePut(&s.bindings, bindingKey(b), b)
	largePut(&s.bindingsTo, bindingToKey(b), b)
	s.changes = append(s.changes, Change{Kind: BindingAdded, Vhost: b.Vhost, Binding: b})
}

// dropBinding removes a binding, and its source when that was an auto-delete exchange's last one.
func (s *State) dropBinding(b *Binding) {
	if _, ok := largeGet(&s.bindings, bindingKey(b)); !ok {
		return // gone already by the deletion of its source
	}
	s.dropBindingAlone(b)
	x, ok := largeGet(&s.exchanges, key(b.Vhost, b.Source))
	if ok && x.AutoDelete && countUnder(&s.bindings, key(b.Vhost, b.Source)) == 0 && s.protectedExchange(x) == nil {
		s.dropExchange(x)
	}
}

func (s *State) dropBindingAlone(b *Binding) {
	s.noteSource(b)
	largeDel(&s.bindings, bindingKey(b))
	tableDel(&s.replays, bindingKey(b))
	largeDel(&s.bindingsTo, bindingToKey(b))
	s.changes = append(s.changes, Change{Kind: BindingRemoved, Vhost: b.Vhost, Binding: b})
}

// clone is a copy whose Members and LastSynchronised may be changed; the other slices stay shared and untouched.
func (q *Queue) clone() *Queue {
	c := *q
	c.Members = slices.Clone(q.Members)
	c.LastSynchronised, c.Reserve = slices.Clone(q.LastSynchronised), slices.Clone(q.Reserve)
	c.Late = slices.Clone(q.Late)
	return &c
}
