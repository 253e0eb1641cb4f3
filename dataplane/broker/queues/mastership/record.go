package mastership

import (
	"slices"

	"warren/dataplane/gm"
	"warren/dataplane/mirror"
	"warren/metadata/state"
)

// InSync says whether as many members are synchronised as a confirm of q needs.
func InSync(q *state.Queue) bool { return q.MinCopies() <= 1 || q.HasMinCopies() }

// VouchesSince reports whether the record counts on a node's disk to hold every confirmed message of q. incarnation is that in
// which the node was last known to hold them.
func VouchesSince(q *state.Queue, node string) (incarnation uint64, ok bool) {
	for _, p := range slices.Concat(q.LastSynchronised, q.Reserve) {
		if p.Node == node {
			return p.Incarnation, true
		}
	}
	return 0, false
}

// RingMember is a member as the ring knows it.
func RingMember(m state.Member) gm.Member {
	return gm.Member{Node: m.Node, Incarnation: m.Incarnation, JoinIndex: m.JoinIndex}
}

// Assignment is what the replica needs of the queue's record.
func Assignment(q *state.Queue) mirror.Assignment {
	a := mirror.Assignment{
		Mirrored: q.HasRing(), Status: mirror.Running, Epoch: q.Epoch, LastLossEpoch: q.LastLossEpoch, Purge: q.Purge,
		Recovering: len(q.LastSynchronised) > 0, View: gm.View{Version: q.ViewVersion},
	}
	if q.Status == state.QueueDown {
		a.Status, a.Recovering = mirror.Down, false
	}
	for _, m := range q.Members {
		if m.State != state.MemberUp {
			continue
		}
		a.View.Members = append(a.View.Members, RingMember(m))
		a.Synchronised = append(a.Synchronised, m.Synchronised)
		if m.Node == q.Master {
			a.Master = RingMember(m)
		}
		switch {
		case m.Synchronised:
		case m.Holder, m.Filled && !m.Temporary:
			a.Repaired = append(a.Repaired, m.Node)
		case m.Temporary:
			a.Temporary = append(a.Temporary, m.Node)
		}
	}
	return a
}

// UnwrittenTurn decides for a copy that was never written, and whose queue is down. Its disk may be an old snapshot, so it may
// continue the queue only if it is the last of those that vouch (last). Before that it either waits, or reports that it is
// unwritten.
func UnwrittenTurn(q *state.Queue, node string) (last, waits bool) {
	last = !q.Written && q.OthersUnwritten(node)
	return last, !last && q.IsUnwritten(node)
}
