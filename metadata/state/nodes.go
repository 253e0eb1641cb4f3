package state

import (
	"cmp"
	"slices"

	"warren/metadata/placement"
)

// This file applies NodeUp and NodesDown, and works out their effects on every queue. Each change is made on a clone of the queue's record.
// assign then adds and drops members as the policy asks, and publish stores the clone.

// nodeUp records a new incarnation of a node, after declaring the previous one down if it still counts as up. The node's copies begin to
// rejoin their queues, and queues that are down may be revived.
func (s *State) nodeUp(index uint64, c *NodeUp) Result {
	old, known := tableGet(&s.nodes, c.Node)
	if known && c.Incarnation <= old.Incarnation {
		if c.Incarnation == old.Incarnation && old.Status.Up() {
			return Result{}
		}
		return staleError(KindNode, "", c.Node, "incarnation %d, but %d is known and %s", c.Incarnation, old.Incarnation, old.Status)
	}
	if lacking := s.unsupportedFeature(c.Versions); lacking != "" {
		return Result{Err: &Error{Code: CodeFeature, Kind: KindFeature, Name: lacking,
			Detail: "enabled in this cluster, but not supported by node " + c.Node + " (version " + c.Versions.Software + ")"}}
	}
	var replaced uint64 // the previous incarnation, if it may still be running
	if known && s.mayStillRun(old, c.EndedIncarnation) {
		replaced = old.Incarnation
	}
	if known && old.Status.Up() {
		s.markNodesDown(index, []DownNode{{Node: old.Name, Incarnation: old.Incarnation, Reason: ReasonFailure, Fenced: replaced == 0, Answers: true}})
	}
	draining := known && old.Draining
	s.putNode(&Node{Name: c.Node, Incarnation: c.Incarnation, Addresses: c.Addresses, Versions: c.Versions,
		Status: upStatus(draining), Since: index, Witness: c.Witness, Draining: draining, Replaced: replaced, Zone: s.zoneOf(c.Node)})
	s.expectChanges(s.queues.size)
	for _, was := range largeAll(&s.queues) {
		q := was.clone()
		if m := q.member(c.Node); m != nil {
			m.Incarnation, m.State = c.Incarnation, MemberJoining
		}
		s.forgetFormerVouchers(q)
		s.reviveUnvouched(index, q)
		s.assign(q)
		if !slices.Equal(was.Members, q.Members) || was.Status != q.Status || len(was.LastSynchronised) != len(q.LastSynchronised) {
			s.publish(index, q)
		}
	}
	s.reassignRunners(index) // finds nodes for the runtime parameters' jobs that have none
	return Result{}
}

// mayStillRun reports whether the previous incarnation of a node that comes up may still be running, as when the name was given to another machine.
// before is the newest incarnation that the new one knows to have ended.
func (s *State) mayStillRun(last *Node, before uint64) bool {
	fenced := !last.Status.Up() && last.Fenced
	ended := last.Incarnation <= before || fenced
	return !ended && s.doubtsReplacedIncarnations()
}

// nodesDown declares down those of the command's incarnations that still count as up.
func (s *State) nodesDown(index uint64, c *NodesDown) Result {
	var down []DownNode
	for _, d := range c.Nodes {
		if n, ok := tableGet(&s.nodes, d.Node); ok && n.Incarnation == d.Incarnation && n.Status.Up() {
			down = append(down, d)
		}
	}
	if len(down) == 0 {
		name := ""
		if len(c.Nodes) > 0 {
			name = c.Nodes[0].Node
		}
		return staleError(KindNode, "", name, "none of the %d incarnations is up", len(c.Nodes))
	}
	s.markNodesDown(index, down)
	return Result{}
}

// markNodesDown marks incarnations that are up as down or stopped, takes all of them out of every queue at once, and gives their jobs to other nodes
// (metadata.md, NodesDown).
func (s *State) markNodesDown(index uint64, down []DownNode) {
	for _, d := range down {
		n, _ := tableGet(&s.nodes, d.Node)
		gone := *n
		gone.Status, gone.Since, gone.Fenced = NodeDown, index, d.Fenced
		if d.Reason == ReasonShutdown {
			gone.Status = NodeStopped
		}
		s.putNode(&gone)
	}
	s.expectChanges(s.queues.size)
	for _, q := range largeAll(&s.queues) {
		if !s.wentAlong(q) { // skips a holding queue that this loop has already deleted with its exchange
			s.applyNodesDownToQueue(index, q, down)
		}
	}
	s.reassignRunners(index)
}

// applyNodesDownToQueue applies the end of some incarnations to one queue. Their members become away, or lose their places if they hold nothing worth
// keeping. If the master is among them, a successor is promoted or the queue goes down. An exclusive queue of such a node, and a transient queue
// without a living copy, are deleted.
func (s *State) applyNodesDownToQueue(index uint64, was *Queue, down []DownNode) {
	if was.Exclusive && findDownNode(down, was.Owner.Node, was.Owner.Incarnation) != nil {
		s.dropQueue(was)
		return
	}
	if !slices.ContainsFunc(was.Members, func(m Member) bool { return m.State != MemberAway && findDownNode(down, m.Node, m.Incarnation) != nil }) {
		return
	}
	q := was.clone()
	var masterGone *DownNode
	kept := q.Members[:0]
	for _, m := range q.Members {
		d := findDownNode(down, m.Node, m.Incarnation)
		if d != nil && m.State != MemberAway {
			// unfilled is a stand-in that has not got the backlog, and so loses its place. With FeatureRelease8 it keeps its place, because
			// a stand-in that was in the view may have the only second copy of confirmed messages. A JoinIndex of 0 means that a member was
			// never in the view.
			unfilled := m.Replaces != "" && !m.Synchronised && !m.AutoSync && !s.keepsUnfilledStandIns()
			if m.Node == q.Master && q.Status == QueueRunning {
				masterGone = d
			} else if m.JoinIndex == 0 || unfilled {
				s.recordVacancy(q, m)
				continue // its copy has no messages for which to keep its place
			}
			m.State, m.Synchronised = MemberAway, false
		}
		kept = append(kept, m)
	}
	q.Members = kept
	if masterGone != nil && q.MayWithdrawPromotion() {
		s.withdrawPromotion(q, q.member(q.Master))
	} else if masterGone != nil {
		// always says that an unsynchronised mirror may be promoted, with a loss. Even then, the promotion is deferred if the node of a
		// complete copy is up, or still answers.
		always := q.allowsUnsyncedPromotion(masterGone.Reason) && !s.awaitsFailedMaster(q, masterGone.Reason)
		deferred := always && s.deferPromotion(q, was, down)
		s.promoteSuccessor(q, always && !deferred, was.vouching)
		q.allowWithdrawal(was)
		if q.Status == QueueDown && !q.Durable && !slices.ContainsFunc(was.View(), func(v ViewMember) bool {
			return findDownNode(down, v.Node, v.Incarnation) == nil
		}) {
			s.dropQueue(was) // a transient queue without a living copy
			return
		}
	} else if q.Status == QueueDown && !q.Durable && !slices.ContainsFunc(q.Members, func(m Member) bool { return m.State == MemberJoining }) {
		s.dropQueue(was)
		return
	}
	s.assign(q)
	s.publish(index, q)
}

// promoteSuccessor promotes the next master by the promotion table. always allows an unsynchronised member to be promoted. If no member qualifies,
// the queue goes down, and the members that vouching returns become its LastSynchronised.
func (s *State) promoteSuccessor(q *Queue, always bool, vouching func() []NodeIncarnation) {
	node, loss, ok := placement.Promote(candidates(q.membersByAge(MemberUp)), always)
	if ok {
		if loss {
			s.promoteWithLoss(q, node)
		} else {
			q.promote(node, false)
		}
		q.LastSynchronised = nil
		return
	}
	q.takeDown()
	q.LastSynchronised = slices.Clone(vouching())
}

// vouching returns the members that hold everything that was confirmed. These are the synchronised members of the view, or LastSynchronised while
// the queue is down or its revived master has not acted.
func (q *Queue) vouching() []NodeIncarnation {
	if len(q.LastSynchronised) > 0 {
		return q.LastSynchronised
	}
	var out []NodeIncarnation
	for _, m := range q.membersByAge(MemberUp) {
		if m.Synchronised {
			out = append(out, NodeIncarnation{m.Node, m.Incarnation})
		}
	}
	return out
}

// findDownNode returns the entry of down for an incarnation, or nil if the incarnation is not among them.
func findDownNode(down []DownNode, node string, incarnation uint64) *DownNode {
	for i := range down {
		if down[i].Node == node && down[i].Incarnation == incarnation {
			return &down[i]
		}
	}
	return nil
}

// forgetFormerVouchers removes nodes that are no longer members from LastSynchronised, so that the queue does not wait for them. Releases
// before 0.7 could leave such entries.
func (s *State) forgetFormerVouchers(q *Queue) {
	if len(q.LastSynchronised) > 0 && s.forgetsFormerVouchers() {
		q.LastSynchronised = slices.DeleteFunc(q.LastSynchronised, func(p NodeIncarnation) bool { return q.member(p.Node) == nil })
		q.promoteTornToVoucher()
	}
}

// reviveUnvouched revives a queue that is down and for which no member vouches any more, if its policy accepts a loss. Of the members whose nodes
// are up, the one that was in the view last continues with what it has, and among equals the oldest. A member that is known to be empty continues only if no other member, up or away, may have messages.
func (s *State) reviveUnvouched(index uint64, q *Queue) {
	// AwaitedNodes names the nodes that are away and may have messages, while all copies on running nodes are empty.
	if q.Status != QueueDown || len(q.LastSynchronised) > 0 || len(q.AwaitedNodes()) > 0 {
		return
	}
	if !q.AcceptsIncompleteCopy() {
		return
	}
	members := q.membersByAge(MemberJoining)
	slices.SortStableFunc(members, func(a, b Member) int { return cmp.Compare(b.LeftIndex, a.LeftIndex) })
	for _, takeEmpty := range []bool{false, true} {
		for _, m := range members {
			if m.JoinIndex == 0 || slices.Contains(q.Empty, m.Node) != takeEmpty {
				continue
			}
			s.continueWithLoss(index, q, m.Node)
			return
		}
	}
}
