package state

import "warren/metadata/placement"

// Simulation is a private copy of the records of all nodes and of some queues. It simulates failures and operators' commands with the same
// code as Apply. Package forecast uses it to tell what a failure or an operator's step would cost before it happens.
type Simulation struct{ s *State }

// NewSimulation returns a Simulation that starts from the given records. It shares the records, and does not change them.
func NewSimulation(nodes []*Node, features []string, queues []*Queue) *Simulation {
	s := New()
	s.features = features
	for _, n := range nodes {
		tablePut(&s.nodes, n.Name, n)
	}
	s.expectChanges(len(queues))
	for _, q := range queues {
		s.putQueue(q)
		s.index = max(s.index, q.ViewVersion) // view versions are Raft indexes, and must keep growing
	}
	return &Simulation{s}
}

// nextIndex returns the index for the next command that is tried out.
func (r *Simulation) nextIndex() uint64 {
	r.s.index++
	return r.s.index
}

// Close declares the named nodes down, all at once. Nodes that are not up are ignored.
func (r *Simulation) Close(reason Reason, names ...string) {
	var down []DownNode
	for _, name := range names {
		if n, known := tableGet(&r.s.nodes, name); known && n.Status.Up() {
			down = append(down, DownNode{Node: name, Incarnation: n.Incarnation, Reason: reason})
		}
	}
	if len(down) > 0 {
		r.s.markNodesDown(r.nextIndex(), down)
	}
}

// Drain puts a node into maintenance.
func (r *Simulation) Drain(node string) {
	r.s.setDraining(r.nextIndex(), &SetDraining{Node: node, On: true})
}

// Forget removes a node that is not up.
func (r *Simulation) Forget(node string) { r.s.forgetNode(r.nextIndex(), &ForgetNode{Node: node}) }

// DeleteMember removes a node's copy of a quorum queue or stream. If that copy is the master, the master is moved first. A step that Apply
// would refuse changes nothing.
func (r *Simulation) DeleteMember(queue uint64, node string) {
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
func (r *Simulation) Nodes() []*Node { return tableAll(&r.s.nodes) }

// Queue is a queue as it is now; nil if it was deleted.
func (r *Simulation) Queue(id uint64) *Queue {
	q, _ := largeGet(&r.s.queues, id)
	return q
}

// ReplacementNode is the node that should get a copy of the queue in place of one that leaves; ok is false if none can.
func (q *Queue) ReplacementNode(nodes []placement.Node) (node string, ok bool) {
	return placement.StandIn(q.copies(), nodes)
}

// Recover simulates the recovery of the cluster from the node self alone: all nodes fail together, self starts again, and the other nodes
// are forgotten. hasCopies is false if self starts on a different disk, without the copies that the records list for it.
func (r *Simulation) Recover(self string, hasCopies bool) {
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
	up := &NodeUp{Node: self, Incarnation: n.Incarnation + 1, EndedIncarnation: n.Incarnation, Witness: n.Witness}
	up.Versions.Features = s.features
	s.nodeUp(r.nextIndex(), up)
	for _, was := range largeAll(&s.queues) {
		// On a different disk, self vouches for no queue, and no reserve is left.
		if !hasCopies {
			q := was.clone()
			q.forgetVoucher(self)
			q.Reserve = nil
			s.reviveUnvouched(r.nextIndex(), q)
			s.putQueue(q)
		}
	}
	for _, name := range names {
		r.Forget(name) // refused for self, which is up
	}
	for _, q := range largeAll(&s.queues) {
		s.recoverQueue(r.nextIndex(), &RecoverQueue{Queue: q.ID, Epoch: q.Epoch, Node: self, Incarnation: up.Incarnation})
	}
}
