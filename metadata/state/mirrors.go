package state

import (
	"slices"
	"strconv"

	"warren/metadata/placement"
)

// This file applies the commands that change a queue's master and mirrors; command.go describes each. A handler changes a clone of the
// queue's record. assign then adds and drops members as the policy asks, and publish stores the clone and raises the view version if the
// view has changed. putQueue only stores the clone.

// cloneQueueByID returns a clone of the queue that a command is about, which the caller may change, and the result for success. If there is no such queue,
// it returns the refusal and false.
func (s *State) cloneQueueByID(id uint64) (*Queue, Result, bool) {
	q, ok := largeGet(&s.queues, id)
	if !ok {
		return nil, Result{Err: &Error{Code: CodeNotFound, Kind: KindQueue, Name: formatID(id)}}, false
	}
	return q.clone(), Result{Queue: id}, true
}

// staleForQueue refuses a command as stale, because it does not fit the queue's present record.
func staleForQueue(q *Queue, what string, args ...any) Result {
	r := staleError(KindQueue, q.Vhost, q.Name, what, args...)
	r.Queue = q.ID
	return r
}

// mirrorReady adds a joining member to the view, as its youngest member and unsynchronised.
func (s *State) mirrorReady(index uint64, c *MirrorReady) Result {
	q, r, ok := s.cloneQueueByID(c.Queue)
	if !ok {
		return r
	}
	if q.Status != QueueRunning {
		return queueDown(q)
	}
	m := q.member(c.Node)
	if m == nil || m.State != MemberJoining || m.Incarnation != c.Incarnation {
		return staleForQueue(q, "%s/%d is not joining", c.Node, c.Incarnation)
	}
	m.State, m.JoinIndex, m.Synchronised = MemberUp, index, false
	q.LastSynchronised = nil // the master proposed this command, so it has acted
	s.publish(index, q)
	return r
}

func (s *State) mirrorSynchronised(index uint64, c *MirrorSynchronised) Result {
	q, r, ok := s.cloneQueueByID(c.Queue)
	if !ok {
		return r
	}
	m := q.member(c.Node)
	if m == nil || m.State != MemberUp || m.Incarnation != c.Incarnation || m.JoinIndex != c.JoinIndex {
		return staleForQueue(q, "%s/%d joined at %d is not in the view", c.Node, c.Incarnation, c.JoinIndex)
	}
	if q.ViewVersion != c.View {
		return staleForQueue(q, "view is %d, not %d", q.ViewVersion, c.View)
	}
	if m.Synchronised {
		return r
	}
	m.Synchronised, m.Holder = true, false
	if s.hasHolders() {
		s.pruneLateCopies(q) // must precede assign: a late copy that lost its place would ask to be readmitted
	}
	s.assign(q) // surplus copies may go now
	q.admitVoters()
	s.publish(index, q)
	return r
}

// mirrorUnsynchronised handles a member's report that its copy is incomplete. The effect depends on whether the queue is down and on
// whether the member is the master; see MirrorUnsynchronised.
func (s *State) mirrorUnsynchronised(index uint64, c *MirrorUnsynchronised) Result {
	q, r, ok := s.cloneQueueByID(c.Queue)
	if !ok {
		return r
	}
	m := q.member(c.Node)
	if m == nil || m.State == MemberAway || m.Incarnation != c.Incarnation || m.JoinIndex != c.JoinIndex {
		return staleForQueue(q, "%s/%d joined at %d has no place", c.Node, c.Incarnation, c.JoinIndex)
	}
	damaged := []string{c.Node}
	switch {
	case c.Unwritten: // the copy was never written to disk
		return s.noteUnwritten(index, q, *m)
	// UnlessLast says that the copy could continue without the messages that its disk has lost. The report is then refused if no other copy
	// is a better choice.
	case q.Status == QueueDown && c.UnlessLast && q.Vouches(c.Node) && q.OthersUnwritten(c.Node):
		return staleForQueue(q, "%s has the last synchronised copy", c.Node)
	case q.Status == QueueDown:
		// A torn copy is one that vouched and could continue as the last copy. One torn copy vouches again if no other member does.
		q.noteTorn(c)
		q.noteUnusedPromotion(c)
		if c.Written { // this copy has messages, so the copies that were never written are incomplete
			damaged = append(damaged, q.noteWritten()...)
		}
		q.forgetVoucher(c.Node)
		q.promoteTornToVoucher()
		s.noteEmpty(q, c, damaged)
		s.reviveUnvouched(index, q)
		s.assign(q)
	case c.Node == q.Master && c.UnlessLast && m.Synchronised && countSynchronised(q) == 1 && len(q.LastSynchronised) == 0:
		return staleForQueue(q, "%s has the last synchronised copy", c.Node)
	case c.Node == q.Master && c.UnlessLast && len(q.LastSynchronised) > 0:
		q.takeDown() // the revived master has not acted yet, so it will report again as a member of LastSynchronised
	case c.Node == q.Master && q.MayWithdrawPromotion():
		m.State = MemberJoining
		s.withdrawPromotion(q, m)
		s.assign(q)
	case c.Node == q.Master:
		s.rechooseMaster(q, m)
	default:
		m.Synchronised = false
	}
	s.publish(index, q, damaged...)
	return r
}

// forgetVoucher takes a node out of LastSynchronised.
func (q *Queue) forgetVoucher(node string) {
	q.LastSynchronised = slices.DeleteFunc(q.LastSynchronised, func(p NodeIncarnation) bool { return p.Node == node })
}

// rechooseMaster handles the report of the named master m, which has not acted, that its copy is incomplete. If it was revived and other members still
// vouch, the queue goes down again. Otherwise the promotion table chooses anew. Unless m is chosen again, it leaves the view, so that its successor
// takes over as after a crash.
func (s *State) rechooseMaster(q *Queue, m *Member) {
	node := m.Node
	m.Synchronised = false
	if len(q.LastSynchronised) > 0 {
		q.forgetVoucher(node)
		if len(q.LastSynchronised) > 0 {
			q.takeDown() // the queue was revived, and other members still vouch for it
			return
		}
	}
	// allowsUnsyncedPromotion reports whether the policy lets an unsynchronised member be promoted. If the queue goes down instead, no member vouches for
	// it.
	s.promoteSuccessor(q, q.allowsUnsyncedPromotion(ReasonFailure), func() []NodeIncarnation { return nil })
	if old := q.member(node); q.Status == QueueRunning && q.Master != node {
		old.State = MemberJoining
	}
}

// recoverQueue revives a queue that is down from the copy of a member that holds everything confirmed, so without a loss.
func (s *State) recoverQueue(index uint64, c *RecoverQueue) Result {
	q, r, ok := s.cloneQueueByID(c.Queue)
	if !ok {
		return r
	}
	m := q.member(c.Node)
	switch {
	case q.Status != QueueDown || q.Epoch != c.Epoch:
		return staleForQueue(q, "it is %s in epoch %d", q.Status, q.Epoch)
	case m == nil || m.State != MemberJoining || m.Incarnation != c.Incarnation:
		return staleForQueue(q, "%s/%d is not up", c.Node, c.Incarnation)
	case !q.Vouches(c.Node):
		return staleForQueue(q, "%s was not synchronised", c.Node)
	}
	s.continueFromDisk(index, q, c)
	s.assign(q)
	s.publish(index, q)
	return r
}

// promoteMirror revives a queue that is down from the member that an operator has named. That counts as a loss unless the member vouches
// for the queue.
func (s *State) promoteMirror(index uint64, c *PromoteMirror) Result {
	q, r, ok := s.cloneQueueByID(c.Queue)
	if !ok {
		return r
	}
	m := q.member(c.Node)
	switch {
	case q.Status != QueueDown || q.Epoch != c.Epoch:
		return staleForQueue(q, "it is %s in epoch %d", q.Status, q.Epoch)
	case m == nil || m.State != MemberJoining || m.Incarnation != c.Incarnation:
		return staleForQueue(q, "%s/%d is not up", c.Node, c.Incarnation)
	case m.JoinIndex == 0:
		return staleForQueue(q, "%s was never in a view", c.Node)
	}
	if q.Vouches(c.Node) {
		s.continueFromDisk(index, q, &RecoverQueue{Node: c.Node})
	} else {
		s.continueWithLoss(index, q, c.Node)
		q.LastSynchronised = nil
	}
	s.assign(q)
	s.publish(index, q)
	return r
}

// masterActing clears LastSynchronised and PromotionUndo, because the other copies become outdated once the new master takes an operation.
func (s *State) masterActing(index uint64, c *MasterActing) Result {
	q, r, ok := s.cloneQueueByID(c.Queue)
	if !ok {
		return r
	}
	m, running := q.MasterMember()
	if !running || q.Epoch != c.Epoch || m.Node != c.Node || m.Incarnation != c.Incarnation {
		return staleForQueue(q, "%s/%d is not its master in epoch %d", c.Node, c.Incarnation, c.Epoch)
	}
	if len(q.LastSynchronised) == 0 && q.PromotionUndo == nil {
		return r
	}
	q.LastSynchronised, q.PromotionUndo = nil, nil
	if s.assignsWhenMasterActs() {
		s.assign(q) // surplus copies may go now
		s.publish(index, q)
	} else {
		s.putQueue(q)
	}
	return r
}

func (s *State) transferMaster(index uint64, c *TransferMaster) Result {
	q, r, ok := s.cloneQueueByID(c.Queue)
	if !ok {
		return r
	}
	m := q.member(c.To)
	switch {
	case q.Status != QueueRunning || q.Epoch != c.Epoch:
		return staleForQueue(q, "it is %s in epoch %d, not %d", q.Status, q.Epoch, c.Epoch)
	case m == nil || m.State != MemberUp || !m.Synchronised || c.To == q.Master:
		return staleForQueue(q, "%s is not a synchronised mirror", c.To)
	}
	q.promote(c.To, false) // false: without a loss
	s.assign(q)
	s.publish(index, q)
	return r
}

// keepMaster calls off a planned move: the same master continues under a new epoch, which makes a pending TransferMaster stale.
func (s *State) keepMaster(c *KeepMaster) Result {
	q, r, ok := s.cloneQueueByID(c.Queue)
	if !ok {
		return r
	}
	if q.Status != QueueRunning || q.Master != c.Node || q.Epoch+1 != c.Epoch {
		return staleForQueue(q, "its master is %s in epoch %d", q.Master, q.Epoch)
	}
	q.promote(c.Node, false) // false: without a loss
	s.putQueue(q)
	return r
}

// dropMirror takes a mirror out of the view. The mirror stays a member, and may join again.
func (s *State) dropMirror(index uint64, c *DropMirror) Result {
	q, r, ok := s.cloneQueueByID(c.Queue)
	if !ok {
		return r
	}
	m := q.member(c.Node)
	switch {
	case m == nil || m.State != MemberUp || m.JoinIndex != c.JoinIndex || q.ViewVersion != c.View:
		return staleForQueue(q, "%s joined at %d is not in view %d", c.Node, c.JoinIndex, c.View)
	case m.Synchronised && countSynchronised(q) == 1:
		return Result{Queue: q.ID, Err: &Error{Code: CodeLastSynchronised, Kind: KindQueue, Vhost: q.Vhost, Name: q.Name, Have: c.Node}}
	case c.Node == q.Master:
		return staleForQueue(q, "%s is the master", c.Node)
	}
	m.State, m.Synchronised = MemberJoining, false
	s.publish(index, q)
	return r
}

// countSynchronised counts the synchronised members of the view, including the master.
func countSynchronised(q *Queue) (n int) {
	for _, m := range q.Members {
		if m.State == MemberUp && m.Synchronised {
			n++
		}
	}
	return n
}

// moveMirror adds a member on c.To, and marks the mirror on c.From as leaving. Placement drops that mirror once enough other copies are
// synchronised.
func (s *State) moveMirror(index uint64, c *MoveMirror) Result {
	q, r, ok := s.cloneQueueByID(c.Queue)
	if !ok {
		return r
	}
	m := q.member(c.From)
	if q.Status != QueueRunning || q.placementRule().Mode != placement.ModeExactly || m == nil || m.State != MemberUp || c.From == q.Master ||
		slices.ContainsFunc(q.Members, func(o Member) bool { return o.Leaving }) {
		return staleForQueue(q, "%s is not a mirror that can leave", c.From)
	}
	n, known := tableGet(&s.nodes, c.To)
	if !known || n.Status != NodeRunning || n.Witness || q.member(c.To) != nil {
		return noNodeRefusal(q, c.To+" has a copy already, or cannot get one")
	}
	m.Leaving = true
	q.Members = append(q.Members, Member{Node: c.To, Incarnation: n.Incarnation, State: MemberJoining})
	s.publish(index, q)
	return r
}

// queueDown returns the refusal of a command for a queue that has no master.
func queueDown(q *Queue) Result {
	return Result{Queue: q.ID, Err: &Error{Code: CodeQueueDown, Kind: KindQueue, Vhost: q.Vhost, Name: q.Name, Have: q.Master}}
}

// formatID names a queue by its ID in an error.
func formatID(id uint64) string { return "#" + strconv.FormatUint(id, 10) }
