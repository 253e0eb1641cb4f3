package health

import (
	"warren/ctl/admin"
	"warren/metadata/state"
)

// ConfirmStallReason says why a queue confirms nothing although the metadata list it as running. It returns "" if no reason is known. known
// holds each node's view of the cluster.
//
// The copies of a queue that are up form a ring, in the order of q.Members, and each message passes from one copy to the next. Confirms
// therefore stall if the master's node is paused, if the master cannot reach a mirror, or if two neighbours in the ring cannot reach each
// other.
func ConfirmStallReason(q *state.Queue, known map[string]admin.ClusterVisibility) string {
	if q.Status != state.QueueRunning {
		return ""
	}
	if k := known[q.Master]; k.Stale {
		return "its master's node " + q.Master + " is paused"
	}
	apart := func(a, b string) bool { return known[a].IsUnreachable(b) || known[b].IsUnreachable(a) }
	var first, previous string
	for _, m := range q.Members {
		switch {
		case m.State != state.MemberUp:
			continue
		case apart(q.Master, m.Node):
			return q.Master + " cannot reach " + m.Node
		case first == "":
			first = m.Node
		case apart(previous, m.Node):
			return previous + " cannot reach " + m.Node
		}
		previous = m.Node
	}
	if apart(previous, first) {
		return previous + " cannot reach " + first
	}
	return ""
}
