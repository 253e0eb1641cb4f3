package state

import "slices"

// A policy may allow the promotion of an unsynchronised mirror, which loses messages. That promotion is deferred while a copy with all
// confirmed messages is about to return (docs/design/verdicts.md, A complete copy that returns). For example, a master's node is declared
// down because its network has faltered, but its process runs and will rejoin within seconds. The queue then stays down for that time
// instead of losing its backlog. The mirrors that would have been promoted are its fallbacks.

// deferPromotion decides whether a durable queue without a synchronised mirror waits instead of promoting a mirror with a loss. It waits if
// the node of a complete copy is up, or was declared down but still answers. The mirrors of the view are then recorded as Fallbacks. down
// lists the failed nodes, among them q's master, and was is the queue's record before the failure.
func (s *State) deferPromotion(q, was *Queue, down []DownNode) (deferred bool) {
	if !q.Durable || countSynchronised(q) > 0 || !s.defersPromotions() {
		return false
	}
	// returns reports whether the node of a complete copy is up, or still answers. The complete copies are those that vouched before the
	// failure, and the reserve.
	returns := func(complete NodeIncarnation) bool {
		m := q.member(complete.Node)
		if m == nil {
			return false
		}
		d := findDownNode(down, m.Node, m.Incarnation)
		return m.State != MemberAway || (d != nil && d.Answers)
	}
	if !slices.ContainsFunc(slices.Concat(was.vouching(), was.Reserve), returns) {
		return false
	}
	for _, m := range q.membersByAge(MemberUp) {
		q.Fallbacks = append(q.Fallbacks, m.Node)
	}
	return true
}

// Fallback is the node whose unsynchronised copy continues the queue unless a complete one returns in time. It is "" if there is
// none, or if a complete copy is back.
func (q *Queue) Fallback() string {
	for _, node := range q.Fallbacks {
		// A joining member's node is up. allowsUnsyncedPromotion says that the policy still allows a promotion with a loss, and hasCandidate that a complete
		// copy is back.
		if m := q.member(node); m != nil && m.State == MemberJoining && q.allowsUnsyncedPromotion(ReasonFailure) && !q.hasCandidate() {
			return node
		}
	}
	return ""
}
