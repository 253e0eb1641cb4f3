package state

import (
	"cmp"
	"slices"

	"warren/metadata/base/clock"
)

// State is the replicated metadata of a cluster. Only Apply changes it, and it is not safe for concurrent use. The trailing comment on a
// table lists the parts of its key.
type State struct {
	index            uint64 // Raft index of the newest command applied
	clusterID        string
	clusterName      string
	nodes            table[string, *Node]
	vhosts           largeTable[string, *Vhost]
	users            largeTable[string, *User]
	permissions      largeTable[string, *Permission] // vhost, user
	exchanges        largeTable[string, *Exchange]   // vhost, name
	bindings         largeTable[string, *Binding]    // vhost, source, kind, destination, routing key, arguments
	replays          table[string, *replay]          // bindings that are still owed their history; keyed like bindings
	policies         table[string, *Policy]          // vhost, name
	operatorPolicies table[string, *Policy]          // operator policies: vhost, name
	queues           largeTable[uint64, *Queue]
	sessions         table[uint64, *session]         // the remembered results of each proposing process
	topicPermissions table[string, *TopicPermission] // vhost, user, exchange
	vhostLimits      table[string, *Limits]
	userLimits       table[string, *Limits]
	globals          table[string, *Global]
	parameters       table[string, *Parameter] // vhost, component, name
	features         []string                  // enabled flags, sorted
	lastQueue        uint64                    // newest queue ID that is not the index of its command (Import)
	forgotten        uint64                    // see ForgottenIncarnation
	expired          []uint64                  // see ExpiredQueues
	calendar         clock.Calendar
	tombstones       table[uint64, *Tombstone]
	destroyed        []uint64     // see DestroyedQueues
	erasures         []Erasure    // see Erasures
	finished         []uint64     // see noteFinished
	finalPurges      []FinalPurge // see FinalPurges

	// The fields below are derived from those above, and are not in snapshots.
	bindingsTo largeTable[string, *Binding] // vhost, kind, destination, source, routing key, arguments
	queueNames largeTable[string, uint64]   // vhost, name
	replicas   map[string]int               // copies per node; never iterated, as map order is random
	masters    map[string]int               // masters per node; never iterated

	tombstoneByQueue largeTable[uint64, uint64] // ID of a deleted queue → ID of its tombstone

	sessionQueues int // see IsSessionQueue

	ruleCaches largeTable[string, *ruleCache] // vhost

	changes            []Change       // what the command in progress has changed; Apply returns it
	changeIndexByQueue map[uint64]int // queue ID → its position in changes; never iterated
}

// New is the empty state, before the first command.
func New() *State { return &State{replicas: map[string]int{}, masters: map[string]int{}} }

// putQueue stores a new record of a queue, and reports the change. now must be complete, and must not be written to afterwards.
func (s *State) putQueue(now *Queue) {
	was, _ := largeGet(&s.queues, now.ID)
	s.updateCopyCounts(was, now)
	largePut(&s.queues, now.ID, now)
	if was == nil {
		largePut(&s.queueNames, key(now.Vhost, now.Name), now.ID)
	}
	if i, ok := s.changeIndexByQueue[now.ID]; ok {
		s.changes[i].Queue = now
		if s.changes[i].Kind == QueueDeleted { // only in old logs: a holding queue that this command has deleted is stored again
			s.changes[i].Kind = QueueChanged
		}
		return
	}
	kind := QueueChanged
	if was == nil {
		kind = QueueCreated
	}
	s.addQueueChange(now.ID, Change{Kind: kind, Vhost: now.Vhost, Queue: now, OldQueue: was})
}

// wentAlong reports whether q is a holding queue that was deleted earlier in the present command's walk over all queues. That happens when
// the deletion of another queue removes an auto-delete exchange, and with it the exchange's holding queue.
func (s *State) wentAlong(q *Queue) bool {
	if !IsHoldingQueue(q.Name) {
		return false
	}
	_, exists := largeGet(&s.queues, q.ID)
	return !exists && s.skipsDeletedQueues()
}

// dropQueue deletes a queue and the bindings to it.
func (s *State) dropQueue(q *Queue) {
	if s.wentAlong(q) {
		return
	}
	s.count(q, -1)
	largeDel(&s.queues, q.ID)
	largeDel(&s.queueNames, key(q.Vhost, q.Name))
	tombstone, _ := s.TombstoneOf(q.ID)
	deletion := Change{Kind: QueueDeleted, Vhost: q.Vhost, OldQueue: q, Tombstone: tombstone}
	if i, ok := s.changeIndexByQueue[q.ID]; ok {
		deletion.OldQueue = cmp.Or(s.changes[i].OldQueue, q)
		s.changes[i] = deletion
	} else {
		s.addQueueChange(q.ID, deletion)
	}
	for _, b := range largeUnder(&s.bindingsTo, key(q.Vhost, string(KindQueue), q.Name)) {
		s.dropBinding(b)
	}
}

// addQueueChange adds a queue's change to the command's changes, and remembers its position, so that a further change of that queue updates the same entry.
func (s *State) addQueueChange(id uint64, c Change) {
	if s.changeIndexByQueue == nil {
		s.changeIndexByQueue = map[uint64]int{}
	}
	s.changeIndexByQueue[id] = len(s.changes)
	s.changes = append(s.changes, c)
}

// updateCopyCounts updates the counts of copies and masters per node for a queue whose record changes from was, which may be nil, to now. It does little if
// the copies stay on their nodes, as most changes leave them.
func (s *State) updateCopyCounts(was, now *Queue) {
	moved := func(m Member) bool { return now.member(m.Node) == nil }
	if was == nil || len(was.Members) != len(now.Members) || slices.ContainsFunc(was.Members, moved) {
		s.count(was, -1)
		s.count(now, +1)
	} else if was.Master != now.Master {
		s.masters[was.Master]--
		s.masters[now.Master]++
	}
}

// count adds a queue to the counts of copies, masters and session queues, or with by = -1 takes it off. q may be nil.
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

// putNode stores a node's record. A command reports one NodeChanged for each node, with the newest record.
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

// putExchange stores an exchange's record, and reports a change of that kind.
func (s *State) putExchange(x *Exchange, kind ChangeKind) {
	largePut(&s.exchanges, key(x.Vhost, x.Name), x)
	s.changes = append(s.changes, Change{Kind: kind, Vhost: x.Vhost, Exchange: x})
}

// dropExchange deletes an exchange and the bindings from and to it.
func (s *State) dropExchange(x *Exchange) {
	largeDel(&s.exchanges, key(x.Vhost, x.Name))
	s.changes = append(s.changes, Change{Kind: ExchangeDeleted, Vhost: x.Vhost, Exchange: x})
	s.dropHoldingQueues(x)
	for _, b := range largeUnder(&s.bindings, key(x.Vhost, x.Name)) {
		s.noteRemovedSubscription(b)
		s.dropBinding(b)
	}
	for _, b := range largeUnder(&s.bindingsTo, key(x.Vhost, string(KindExchange), x.Name)) {
		s.dropBinding(b)
	}
}

// bindingKey is a binding's key in State.bindings, which sorts by source.
func bindingKey(b *Binding) string {
	return key(b.Vhost, b.Source, string(b.Kind), b.Destination, b.RoutingKey, string(b.Arguments))
}

// bindingToKey is a binding's key in State.bindingsTo, which sorts by destination.
func bindingToKey(b *Binding) string {
	return key(b.Vhost, string(b.Kind), b.Destination, b.Source, b.RoutingKey, string(b.Arguments))
}

// putBinding stores a new binding in both tables, and reports BindingAdded.
func (s *State) putBinding(b *Binding) {
	largePut(&s.bindings, bindingKey(b), b)
	largePut(&s.bindingsTo, bindingToKey(b), b)
	s.changes = append(s.changes, Change{Kind: BindingAdded, Vhost: b.Vhost, Binding: b})
}

// dropBinding removes a binding. If it was the last binding from an auto-delete exchange, the exchange is deleted too, unless its holding queue is
// protected.
func (s *State) dropBinding(b *Binding) {
	if _, ok := largeGet(&s.bindings, bindingKey(b)); !ok {
		return // already removed with its source exchange
	}
	s.dropBindingAlone(b)
	x, ok := largeGet(&s.exchanges, key(b.Vhost, b.Source))
	if ok && x.AutoDelete && countUnder(&s.bindings, key(b.Vhost, b.Source)) == 0 && s.protectedExchangeRefusal(x) == nil {
		s.dropExchange(x)
	}
}

// dropBindingAlone removes a binding, and leaves its source exchange in place.
func (s *State) dropBindingAlone(b *Binding) {
	s.noteSource(b) // the queue of a shovel or link remembers the exchange, whose messages it may still hold
	largeDel(&s.bindings, bindingKey(b))
	tableDel(&s.replays, bindingKey(b))
	largeDel(&s.bindingsTo, bindingToKey(b))
	s.changes = append(s.changes, Change{Kind: BindingRemoved, Vhost: b.Vhost, Binding: b})
}

// clone returns a copy of the record in which Members, LastSynchronised, Reserve, LateCopies and FormerLateCopies may be changed. The other
// slices are shared, and must be copied before they are written to.
func (q *Queue) clone() *Queue {
	c := *q
	c.Members = slices.Clone(q.Members)
	c.LastSynchronised, c.Reserve = slices.Clone(q.LastSynchronised), slices.Clone(q.Reserve)
	c.LateCopies, c.FormerLateCopies = slices.Clone(q.LateCopies), slices.Clone(q.FormerLateCopies)
	return &c
}
