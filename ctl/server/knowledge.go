package server

import (
	"slices"

	"warren/ctl/admin"
	"warren/dataplane/base/info"
	"warren/metadata/state"
)

// statusOf is a node's status by the metadata, unless this node knows better.
func (a *adapter) statusOf(n *state.Node, k admin.Knowledge) string {
	switch {
	case k.Misses(n.Name):
		return admin.StatusUnreachable
	case n.Name == a.cfg.Node && n.Status.Up() && !a.n.Up():
		return "starting" // the record is that of its last life
	}
	return n.Status.String()
}

// markUnknown takes back what the record of a queue says and this node cannot confirm.
func markUnknown(q *info.Queue, k admin.Knowledge) {
	if q.State == "down" || !k.Stale && len(k.Unreachable) == 0 {
		return
	}
	silent := func(p info.PID) bool { return k.Misses(p.Node) }
	q.Mirrors, q.InSync = slices.DeleteFunc(q.Mirrors, silent), slices.DeleteFunc(q.InSync, silent)
	q.SynchronisedCopies = len(q.InSync)
	if !k.Misses(q.Node) {
		q.SynchronisedCopies++
	}
	if q.SynchronisedCopies < 2 && q.Confirms == info.ConfirmsReplicated {
		q.Confirms = "" // its master may hear the mirrors that this node does not
	}
	if k.Stale || k.Misses(q.Node) {
		q.State, q.Confirms = admin.StateUnknown, ""
	}
}

// statusAsKnown is the status of a queue by its record, unless this node cannot confirm that.
func statusAsKnown(q *state.Queue, k admin.Knowledge) string {
	if q.Status == state.QueueRunning && (k.Stale || k.Misses(q.Master)) {
		return admin.StateUnknown
	}
	return q.Status.String()
}

// memberAsKnown counts a member whose node does not answer as away.
func memberAsKnown(m state.Member, k admin.Knowledge) state.Member {
	if k.Misses(m.Node) {
		m.State, m.Synchronised = state.MemberAway, false
	}
	return m
}
