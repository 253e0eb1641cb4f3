package mastership

import "warren/metadata/state"

// InView says whether the view of q holds a member of an earlier record.
func InView(q *state.Queue, m state.Member) bool {
	n, ok := q.Member(m.Node)
	return ok && n.State == state.MemberUp && n.Incarnation == m.Incarnation
}

// TakenOut says whether a member that was in the view by an earlier record has been dropped or left out of q's, while its node is up.
func TakenOut(q *state.Queue, m state.Member) bool {
	n, ok := q.Member(m.Node)
	return ok && q.Status == state.QueueRunning && m.State == state.MemberUp && n.State == state.MemberJoining && n.Incarnation == m.Incarnation
}
