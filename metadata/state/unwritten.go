package state

import "slices"

// When a queue is down, a member may report that its copy was never written to disk: the node has restarted and finds nothing of the queue.
// Such a copy is complete if the queue never confirmed anything, but useless if its disk was restored from an old snapshot, and the member
// cannot tell which is the case. So it ranks behind every other copy in LastSynchronised. It stays in that list, because all of those
// copies may turn out to be lost.

// Vouches reports whether the node's copy vouches for the queue, which is down: the copy holds every message that the queue has confirmed.
// A copy that was never written vouches only if all other copies in LastSynchronised were never written either.
func (q *Queue) Vouches(node string) bool {
	return hasPlace(q.LastSynchronised, node) && (!q.IsUnwritten(node) || q.OthersUnwritten(node))
}

// IsUnwritten reports whether the node has reported that its copy was never written. The report is valid only until the node restarts,
// because it may then have another disk.
func (q *Queue) IsUnwritten(node string) bool {
	m := q.member(node)
	return m != nil && slices.Contains(q.Unwritten, NodeIncarnation{node, m.Incarnation})
}

// OthersUnwritten reports whether every copy in LastSynchronised, apart from the node's, was never written.
func (q *Queue) OthersUnwritten(node string) bool {
	return !slices.ContainsFunc(q.LastSynchronised, func(p NodeIncarnation) bool { return p.Node != node && !q.IsUnwritten(p.Node) })
}

// noteUnwritten records the report of a member that vouches for a queue which is down, and says that its copy was never written. The report is
// refused as stale if the queue does not wait for that member, or another copy is known to have messages.
func (s *State) noteUnwritten(index uint64, q *Queue, m Member) Result {
	if q.Status != QueueDown || q.Written || !hasPlace(q.LastSynchronised, m.Node) || q.IsUnwritten(m.Node) {
		return staleForQueue(q, "it does not wait for %s", m.Node)
	}
	others := slices.DeleteFunc(slices.Clone(q.Unwritten), func(p NodeIncarnation) bool { return p.Node == m.Node })
	q.Unwritten = append(others, NodeIncarnation{m.Node, m.Incarnation})
	s.publish(index, q)
	return Result{Queue: q.ID}
}

// noteWritten records that some copy has messages, which proves that the copies that were never written are incomplete. Those stop vouching, and
// their nodes are returned.
func (q *Queue) noteWritten() (withdrawn []string) {
	for _, p := range q.Unwritten {
		if q.IsUnwritten(p.Node) {
			q.forgetVoucher(p.Node)
			withdrawn = append(withdrawn, p.Node)
		}
	}
	q.Written, q.Unwritten = true, nil
	return withdrawn
}

// noteEmpty updates q.Empty, the members that have returned without any message, for the nodes in withdrawn, which have just stopped
// vouching. The first of them has sent the report, and counts as empty unless the report says Written. The others were never written.
// Nothing is recorded until the feature flags for q.Empty are enabled.
func (s *State) noteEmpty(q *Queue, report *MirrorUnsynchronised, withdrawn []string) {
	if !s.notesEmptyCopies() {
		return
	}
	q.Empty = slices.DeleteFunc(slices.Clone(q.Empty), func(node string) bool { return slices.Contains(withdrawn, node) })
	if report.Written {
		withdrawn = withdrawn[1:]
	}
	q.Empty = append(q.Empty, withdrawn...)
}

// AwaitedNodes returns the nodes that are away with a copy that may have messages, provided that all copies on running nodes are empty. A queue
// for which no member vouches waits for these nodes.
func (q *Queue) AwaitedNodes() (nodes []string) {
	for _, m := range q.Members {
		switch {
		// No copy is known to be empty, or m never joined, or m is empty.
		case len(q.Empty) == 0 || m.JoinIndex == 0 || slices.Contains(q.Empty, m.Node):
		case m.State != MemberAway: // a copy on a running node may have messages
			return nil
		default:
			nodes = append(nodes, m.Node)
		}
	}
	return nodes
}
