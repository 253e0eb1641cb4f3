package state

import "warren/metadata/placement"

// Rehearsal is a private copy of the nodes and of some queues, on which changes are tried out with the code of Apply.
// Package forecast is built on it.
type Rehearsal struct{ s *State }

// NewRehearsal begins with the records given. They are shared, and stay as they are.
func NewRehearsal(nodes []*Node, features []string, queues []*Queue) *Rehearsal {
	s := New()
	s.features = features
	for _, n := range nodes {
		tablePut(&s.nodes, n.Name, n)
	}
	s.expectChanges(len(queues))
	for _, q := range queues {
		s.putQueue(q)
		s.index = max(s.index, q.ViewVersion)
	}
	return &Rehearsal{s}
}

// nextIndex returns the index for the next command that is tried out.
func (r *Rehearsal) nextIndex() uint64 {
	r.s.index++
	return r.s.index
}

// Close takes those of the nodes down that are up, all together.
func (r *Rehearsal) Close(reason Reason, names ...string) {
	var down []DownNode
	for _, name := range names {
		if n, known := tableGet(&r.s.nodes, name); known && n.Status.Up() {
			down = append(down, DownNode{Node: name, Incarnation: n.Incarnation, Reason: reason})
		}
	}
	if len(down) > 0 {
		r.s.closeNodes(r.nextIndex(), down)
	}
}

// Drain puts a node into maintenance.
func (r *Rehearsal) Drain(node string) {
	r.s.setDraining(r.nextIndex(), &SetDraining{Node: node, On: true})
}

// Forget removes a node that is not up.
func (r *Rehearsal) Forget(node string) { r.s.forgetNode(r.nextIndex(), &ForgetNode{Node: node}) }

// DeleteMember takes a node's copy of a quorum queue or stream away, after moving a master that is there. What Apply
// would refuse changes nothing.
func (r *Rehearsal) DeleteMember(queue uint64, node string) {
	q, known := largeGet(&r.s.queues, queue)
	if !known {
		return
	}
	if _, synchronised := q.Mirrors(); q.Master == node && len(synchronised) > 0 {
		r.s.transferMaster(r.nextIndex(), &TransferMaster{Queue: queue, Epoch: q.Epoch, To: synchronised[0]})
	}
	r.s.deleteMember(r.nextIndex(), &DeleteMember{Queue: queue, Node: node})
}

// Nodes are the nodes as they are now, by name.
func (r *Rehearsal) Nodes() []*Node { return tableAll(&r.s.nodes) }

// Queue is a queue as it is now; nil if it was deleted.
func (r *Rehearsal) Queue(id uint64) *Queue {
	q, _ := largeGet(&r.s.queues, id)
	return q
}

// NewHome is the node that should get a copy of the queue in place of one that leaves; ok is false if none can.
func (q *Queue) NewHome(nodes []placement.Node) (node string, ok bool) {
	return placement.StandIn(q.copies(), nodes)
}

// Recover makes a node a cluster of its own: all nodes end together, it starts again, and the others are forgotten.
// hasCopies is false if it has another disk than the one that the records speak of.
func (r *Rehearsal) Recover(self string, hasCopies bool) {
	s := r.s
	var names []string
	for _, n := range tableAll(&s.nodes) {
		names = append(names, n.Name)
	}
	r.Close(ReasonFailure, names...)
	n, known := tableGet(&s.nodes, self)
	if !known {
		return
	}
	up := &NodeUp{Node: self, Incarnation: n.Incarnation + 1, Before: n.Incarnation, Witness: n.Witness}
	up.Versions.Features = s.features
	s.nodeUp(r.nextIndex(), up)
	for _, was := range largeAll(&s.queues) {
		if !hasCopies {
			q := was.clone()
			q.forgetVoucher(self)
			q.Reserve = nil
			s.reviveUnvouched(r.nextIndex(), q)
			s.putQueue(q)
		}
	}
	for _, name := range names {
		r.Forget(name) // it is refused for the node that is up
	}
	for _, q := range largeAll(&s.queues) {
		s.recoverQueue(r.nextIndex(), &RecoverQueue{Queue: q.ID, Epoch: q.Epoch, Node: self, Incarnation: up.Incarnation})
	}
}
