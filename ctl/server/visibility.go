package server

import (
	"slices"

	"warren/ctl/admin"
	"warren/dataplane/base/info"
	"warren/metadata/state"
)

// The metadata can list a node as up and a queue as running although this node cannot reach them: a failure is recorded only after a delay,
// and not at all without a majority. This file corrects listings by what this node observes itself, so that operators are not shown a
// failed node or queue as healthy.

// statusOf returns a node's status in the metadata, corrected by this node's own observations in k: a member that does not answer is shown
// as unreachable.
func (a *adapter) statusOf(n *state.Node, k admin.ClusterVisibility) string {
	switch {
	case k.IsUnreachable(n.Name):
		return admin.StatusUnreachable
	case n.Name == a.cfg.Node && n.Status.Up() && !a.n.Up():
		return "starting" // the record belongs to the previous incarnation
	}
	return n.Status.String()
}

// hideUnconfirmedState removes from a queue's description whatever the metadata say but this node cannot confirm, because it has no majority or does
// not reach the queue's nodes.
func hideUnconfirmedState(q *info.Queue, k admin.ClusterVisibility) {
	// Stale means that this node is out of touch with a majority, and IsUnreachable that a node is among the Unreachable ones.
	if q.State == "down" || !k.Stale && len(k.Unreachable) == 0 {
		return
	}
	silent := func(p info.PID) bool { return k.IsUnreachable(p.Node) }
	q.Mirrors, q.InSync = slices.DeleteFunc(q.Mirrors, silent), slices.DeleteFunc(q.InSync, silent)
	q.SynchronisedCopies = len(q.InSync)
	if !k.IsUnreachable(q.Node) {
		q.SynchronisedCopies++ // the master's own copy
	}
	if q.SynchronisedCopies < 2 && q.Confirms == info.ConfirmsReplicated {
		q.Confirms = "" // the master may still reach mirrors that this node cannot
	}
	if k.Stale || k.IsUnreachable(q.Node) {
		q.State, q.Confirms = admin.StateUnknown, ""
	}
}

// knownStatus returns a queue's status in the metadata, or "unknown" if this node cannot confirm that the queue is running.
func knownStatus(q *state.Queue, k admin.ClusterVisibility) string {
	if q.Status == state.QueueRunning && (k.Stale || k.IsUnreachable(q.Master)) {
		return admin.StateUnknown
	}
	return q.Status.String()
}

// memberAwayIfUnreachable counts a member whose node does not answer as away.
func memberAwayIfUnreachable(m state.Member, k admin.ClusterVisibility) state.Member {
	if k.IsUnreachable(m.Node) {
		m.State, m.Synchronised = state.MemberAway, false
	}
	return m
}
