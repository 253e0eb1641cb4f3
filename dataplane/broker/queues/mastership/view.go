package mastership

import "warren/metadata/state"

// InView reports whether m, a member from an earlier record of the queue, is still up in q with the same incarnation.
func InView(q *state.Queue, m state.Member) bool {
	n, ok := q.Member(m.Node)
	return ok && n.State == state.MemberUp && n.Incarnation == m.Incarnation
}

// WasRemovedFromView reports whether m, a member that was up in an earlier record of the queue, has been taken out of the view although its node
// still runs. It is then joining again in q.
func WasRemovedFromView(q *state.Queue, m state.Member) bool {
	n, ok := q.Member(m.Node)
	return ok && q.Status == state.QueueRunning && m.State == state.MemberUp && n.State == state.MemberJoining && n.Incarnation == m.Incarnation
}
