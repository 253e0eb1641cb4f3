package node

import (
	"cmp"
	"slices"

	"warren/ctl/admin"
	"warren/dataplane/info"
	"warren/metadata/state"
)

func (a *adapter) knowledge() admin.Knowledge {
	k := admin.Knowledge{Voters: a.n.Voters()}
	k.Age, k.Stale = a.n.Stale()
	if k.Stale && a.n.Votes().Majority() {
		k.Cause = a.n.Paused()
	}
	if k.Stale { // a node with a bad disk falls silent, which makes its peers look silent to it
		k.Cause = cmp.Or(a.n.DiskTrouble(), k.Cause)
	}
	silent := a.n.Silent()
	if !a.n.CaughtUp() { // the metadata are not applied yet, so they name nobody as up
		for _, node := range k.Voters {
			if node != a.cfg.Node && !a.n.Hears(node) && !slices.Contains(silent, node) {
				silent = append(silent, node)
			}
		}
	}
	for _, node := range silent {
		k.Unreachable = append(k.Unreachable, admin.Silence{Node: node, For: a.n.Quiet(node)})
	}
	return k
}

func unreachable(k admin.Knowledge, node string) bool {
	return slices.ContainsFunc(k.Unreachable, func(s admin.Silence) bool { return s.Node == node })
}

// statusOf is a node's status by the metadata, unless this node knows better.
func (a *adapter) statusOf(n *state.Node, k admin.Knowledge) string {
	switch {
	case unreachable(k, n.Name):
		return admin.StatusUnreachable
	case n.Name == a.cfg.Node && n.Status.Up() && !a.n.Up():
		return "starting" // the record is that of its last life
	}
	return n.Status.String()
}

// doubt takes back what the record of a queue says and this node cannot vouch for.
func doubt(q *info.Queue, k admin.Knowledge) {
	if q.State == "down" || !k.Stale && len(k.Unreachable) == 0 {
		return
	}
	silent := func(p info.PID) bool { return unreachable(k, p.Node) }
	q.Mirrors, q.InSync = slices.DeleteFunc(q.Mirrors, silent), slices.DeleteFunc(q.InSync, silent)
	q.SynchronisedCopies = len(q.InSync)
	if !unreachable(k, q.Node) {
		q.SynchronisedCopies++
	}
	if q.SynchronisedCopies < 2 && q.Confirms == info.ConfirmsReplicated {
		q.Confirms = "" // its master may hear the mirrors that this node does not
	}
	if k.Stale || unreachable(k, q.Node) {
		q.State, q.Confirms = admin.StateUnknown, ""
	}
}

// statusAsKnown is the status of a queue by its record, unless this node cannot vouch for that.
func statusAsKnown(q *state.Queue, k admin.Knowledge) string {
	if q.Status == state.QueueRunning && (k.Stale || unreachable(k, q.Master)) {
		return admin.StateUnknown
	}
	return q.Status.String()
}

// memberAsKnown counts a member whose node does not answer as away.
func memberAsKnown(m state.Member, k admin.Knowledge) state.Member {
	if unreachable(k, m.Node) {
		m.State, m.Synchronised = state.MemberAway, false
	}
	return m
}

// suspended says whether an operator has closed this node's listeners for clients.
func (a *adapter) suspended() bool {
	s := a.n.Clients.Server()
	return s != nil && s.Suspended()
}
