package state

import (
	"cmp"
	"slices"

	"warren/metadata/placement"
)

// This file keeps a queue's members in line with its policy, and stores the changed record. Records are immutable, so changes are made to
// an unpublished clone, which publish then stores. The feature flags keep the rules of older releases until all nodes can apply the new
// ones.

// placementRule returns the queue's mirroring policy in the form that package placement takes.
func (q *Queue) placementRule() placement.Rule {
	if q.Exclusive {
		return placement.Rule{} // never mirrored, whatever matches (metadata.md, Effective policy)
	}
	mode, count, nodes := q.Effective.Placement()
	return placement.Rule{Mode: mode, Count: count, Nodes: nodes}
}

// copies returns the queue's members as package placement sees them.
func (q *Queue) copies() []placement.Copy {
	out := make([]placement.Copy, len(q.Members))
	for i, m := range q.Members {
		out[i] = placement.Copy{Node: m.Node, InView: m.State == MemberUp, Away: m.State == MemberAway,
			Synchronised: m.Synchronised, JoinIndex: m.JoinIndex, StandInFor: m.Replaces, Filled: m.AutoSync, Leaving: m.Leaving || m.Temporary}
	}
	return out
}

// MasterMoveTarget returns the node to which the master should be moved because the policy does not list the master's present node (mirroring.md,
// planned moves). ok is false if the master should stay. fit reports whether a node accepts masters.
func (q *Queue) MasterMoveTarget(fit func(node string) bool) (node string, ok bool) {
	if q.Status != QueueRunning {
		return "", false
	}
	targets := slices.DeleteFunc(q.copies(), func(c placement.Copy) bool { return !fit(c.Node) })
	return placement.MoveTo(q.placementRule(), q.Master, targets)
}

// CopiesWanted returns how many copies the queue's policy asks for, including the master. The number is limited by the eligible nodes,
// whether they are up or not.
func (q *Queue) CopiesWanted(nodes []*Node) int {
	all := make([]placement.Node, len(nodes))
	for i, n := range nodes {
		all[i] = placement.Node{Name: n.Name, Up: true, Witness: n.Witness}
	}
	return 1 + len(placement.Mirrors(q.placementRule(), q.Master, all))
}

// placementNodes returns the nodes, with their numbers of copies and masters, as package placement sees them.
func (s *State) placementNodes() []placement.Node {
	out := make([]placement.Node, len(s.nodes.vals))
	for i, n := range s.nodes.vals {
		out[i] = placement.Node{Name: n.Name, Up: n.Status.Up(), Draining: n.Status == NodeDraining, Witness: n.Witness,
			Replicas: s.replicas[n.Name], Masters: s.masters[n.Name], Zone: n.Zone}
	}
	return out
}

// assign adds and drops members of q, an unpublished clone, so that its mirrors are those that its policy asks for. New members begin as joining. A
// queue that is down is left as it is.
func (s *State) assign(q *Queue) {
	if q.Status != QueueRunning {
		return
	}
	keepsCopies := s.keepsCopiesOfDownNodes()
	rule := q.placementRule()
	rule.AsRelease6 = !keepsCopies
	if keepsCopies && len(q.Members) <= rule.Count { // the policy was raised, and has a place for the mirror that was to leave
		for i := range q.Members {
			q.Members[i].Leaving = false
		}
	}
	refills := s.refillsMirrors()
	if refills {
		// Once the members are chosen, reviewFilling decides which are owed the backlog. reviewStandIns decides which are temporary.
		defer s.reviewFilling(q, slices.Clone(q.Members))
		q.reviewStandIns()
	}
	add, drop := placement.Adjust(rule, q.Master, q.copies(), s.placementNodes())
	// A holder may have confirmed messages that the queue lacks, so it keeps its place.
	drop = slices.DeleteFunc(drop, func(node string) bool { return q.member(node).Holder })
	// In a running queue, LastSynchronised is set only from the queue's revival until its master has acted.
	if keepsCopies && len(q.LastSynchronised) > 0 {
		drop = nil // a revived master that has not acted may yet turn out to be damaged
		add = slices.DeleteFunc(add, func(node string) bool { return q.member(node) != nil })
	}
	q.Members = slices.DeleteFunc(q.Members, func(m Member) bool { return slices.Contains(drop, m.Node) })
	for _, name := range add {
		n, _ := tableGet(&s.nodes, name)
		q.Members = append(q.Members, Member{Node: name, Incarnation: n.Incarnation, State: MemberJoining})
	}
	for i, m := range q.Members {
		if rule.Mode != placement.ModeExactly {
			q.Members[i].Leaving = false
		}
		// A stand-in becomes an ordinary member when the member that it replaces is gone. With FeatureRelease8 it also does so if that
		// member has returned and the queue still has fewer permanent members than its policy asks for.
		original := q.member(m.Replaces)
		if m.Replaces != "" && (original == nil || (refills && original.State != MemberAway && q.permanentMemberCount() < rule.Count)) {
			q.Members[i].Replaces, q.Members[i].AutoSync = "", m.AutoSync && refills
		}
	}
}

// lostForGood reports whether a queue is transient and down. It has nothing to wait for, because a copy of a transient queue ends when it leaves the
// view.
func (s *State) lostForGood(q *Queue) bool {
	return q.Status == QueueDown && !q.Durable && s.dropsLostTransientQueues()
}

// publish stores q, a changed clone, as the queue's record. It sorts the members, updates the voters, the reserve (see updateReserve) and the
// late copies (see LateCopy), and raises the view version if the view has changed. A queue that is lost for good is deleted instead.
// damaged lists the members that have reported incomplete copies, and so leave the reserve.
func (s *State) publish(index uint64, q *Queue, damaged ...string) {
	slices.SortStableFunc(q.Members, func(a, b Member) int {
		if (a.State == MemberUp) != (b.State == MemberUp) {
			if a.State == MemberUp {
				return -1
			}
			return 1
		}
		if a.State == MemberUp {
			return cmp.Compare(a.JoinIndex, b.JoinIndex)
		}
		return cmp.Compare(a.Node, b.Node)
	})
	was, ok := largeGet(&s.queues, q.ID)
	if ok && s.lostForGood(q) {
		s.dropQueue(was)
		return
	}
	if ok {
		s.noteMembers(index, q, was)
		s.limitVoters(q)
		s.updateReserve(q, was, damaged)
		s.pruneLateCopies(q)
		q.addReserveToVouchers()
	}
	if !ok || !sameView(was, q) {
		q.ViewVersion = index
	}
	s.putQueue(q)
}

// noteMembers updates what the record remembers of each member's past: whether it has been synchronised, and when it left the view. was is the
// record before the change.
func (s *State) noteMembers(index uint64, q, was *Queue) {
	notesFilled, refills := s.notesFilledStandIns(), s.refillsMirrors()
	for i := range q.Members {
		m := &q.Members[i]
		if !refills {
			m.AutoSync = m.AutoSync || (notesFilled && m.Replaces != "" && m.Synchronised)
			continue
		}
		before, _ := was.Member(m.Node)
		m.AutoSync = m.AutoSync || m.Synchronised || before.Synchronised
		// A master whose promotion is taken back may have received nothing while it was in the view, so the age of its content is unknown.
		if m.State == MemberUp || (m.Node == was.Master && was.MayWithdrawPromotion()) {
			m.LeftIndex = 0
		} else if before.State == MemberUp {
			m.LeftIndex = index
		}
	}
}

// sameView reports whether two records have the same view, without building the views. It relies on the members that are up standing first.
func sameView(a, b *Queue) bool {
	inView := func(q *Queue, i int) (ViewMember, bool) {
		if i == len(q.Members) || q.Members[i].State != MemberUp {
			return ViewMember{}, false
		}
		return ViewMember{q.Members[i].Node, q.Members[i].Incarnation, q.Members[i].JoinIndex}, true
	}
	for i := 0; ; i++ {
		x, more := inView(a, i)
		if y, _ := inView(b, i); x != y || !more {
			return x == y
		}
	}
}

// member returns a pointer to the node's entry in Members, or nil. Only an unpublished clone may be changed through it.
func (q *Queue) member(node string) *Member {
	for i := range q.Members {
		if q.Members[i].Node == node {
			return &q.Members[i]
		}
	}
	return nil
}

// membersByAge returns the members that are in the given state, oldest first.
func (q *Queue) membersByAge(state MemberState) []Member {
	out := make([]Member, 0, len(q.Members))
	for _, m := range q.Members {
		if m.State == state {
			out = append(out, m)
		}
	}
	slices.SortStableFunc(out, func(a, b Member) int {
		if a.JoinIndex != b.JoinIndex {
			return cmp.Compare(a.JoinIndex, b.JoinIndex)
		}
		return cmp.Compare(a.Node, b.Node)
	})
	return out
}

// candidates converts members for placement.Promote.
func candidates(ms []Member) []placement.Candidate {
	out := make([]placement.Candidate, len(ms))
	for i, m := range ms {
		out[i] = placement.Candidate{Node: m.Node, Synchronised: m.Synchronised}
	}
	return out
}

// allowsUnsyncedPromotion reports whether the policy lets an unsynchronised member be promoted when the master is lost for the given reason. As in RabbitMQ,
// ha-promote-on-failure: when-synced also forbids what ha-promote-on-shutdown: always would allow.
func (q *Queue) allowsUnsyncedPromotion(reason Reason) bool {
	ha := q.Effective.HA()
	if reason == ReasonShutdown && ha.PromoteOnShutdown != "always" {
		return false
	}
	return ha.PromoteOnFailure == "always"
}

// LossNotAccepted reports whether nobody has chosen to accept a loss for this queue: it is a durable queue that Warren has declared for itself, its
// mirrors synchronise automatically, and no policy sets ha-promote-on-failure.
func (q *Queue) LossNotAccepted() bool {
	_, holding := q.HoldingExchange()
	// The queue is Warren's own if it holds an exchange's waiting messages, or if its arguments have ArgMirrored or ArgCopies.
	if own := holding || markedMirrored(q.EquivalenceArgs) || declaredCopies(q.EquivalenceArgs) > 0; !own || !q.Durable {
		return false
	}
	_, chosen := q.Effective.Raw("ha-promote-on-failure")
	return !chosen && q.Effective.HA().SyncMode == "automatic"
}

// awaitsFailedMaster reports whether a queue with LossNotAccepted waits for a complete copy after its master has failed, instead of promoting an
// unsynchronised mirror. Unlike under when-synced, it continues without an operator once no complete copy is left.
func (s *State) awaitsFailedMaster(q *Queue, reason Reason) bool {
	return reason != ReasonShutdown && q.LossNotAccepted() && s.awaitsCompleteCopy()
}

// promote makes a member of the view the master under a new epoch, and clears what was recorded while the queue was down. With loss, the epoch is
// recorded as one that may have lost messages.
func (q *Queue) promote(node string, loss bool) {
	q.Status, q.Master = QueueRunning, node
	q.Unwritten, q.Written, q.Empty, q.Torn = nil, false, nil, nil
	q.Fallbacks, q.MasterForgotten, q.PromotionUndo = nil, false, nil
	q.Epoch++
	m := q.member(node)
	m.Synchronised = true // the master's copy is synchronised by definition
	m.Leaving, m.Temporary, m.Holder = false, false, false
	if loss {
		q.LastLossEpoch = q.Epoch
	}
}

// takeDown marks the queue as down and empties its view: the members that were up become joining and unsynchronised. The caller sets
// LastSynchronised.
func (q *Queue) takeDown() {
	q.Status = QueueDown
	for i := range q.Members {
		if q.Members[i].State == MemberUp {
			q.Members[i].State, q.Members[i].Synchronised = MemberJoining, false
		}
	}
}
