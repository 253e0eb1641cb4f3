package mastership

import (
	"slices"

	"warren/dataplane/gm"
	"warren/dataplane/mirror"
	"warren/dataplane/storage/backingqueue"
	"warren/metadata/policy"
	"warren/metadata/state"
)

// This file interprets a queue's record for the copy of the queue on this node.

// InSync says whether as many members are synchronised as a confirm of q needs.
func InSync(q *state.Queue) bool { return q.MinCopies() <= 1 || q.HasMinCopies() }

// VouchesSince reports whether the queue's record in the metadata counts on a node's disk to hold every confirmed message of q. That
// applies to the members that may recover the queue after it has gone down (LastSynchronised), and to those that left when it had too few
// copies to confirm without them (Reserve). incarnation is the node's incarnation in which it was last known to hold the messages.
func VouchesSince(q *state.Queue, node string) (incarnation uint64, ok bool) {
	for _, p := range slices.Concat(q.LastSynchronised, q.Reserve) {
		if p.Node == node {
			return p.Incarnation, true
		}
	}
	return 0, false
}

// RingMember converts a member of a queue's record into a member of its ring.
func RingMember(m state.Member) gm.Member {
	return gm.Member{Node: m.Node, Incarnation: m.Incarnation, JoinIndex: m.JoinIndex}
}

// Keep returns which removed messages the copies of a queue keep.
func Keep(q *state.Queue) backingqueue.Keep {
	switch q.KeepsRemoved() {
	case policy.KeepAll:
		return backingqueue.KeepAll
	case policy.KeepUnconsumed:
		return backingqueue.KeepUnconsumed
	}
	return backingqueue.KeepNone
}

// Assignment extracts from a queue's record the facts that its mirror.Replica needs.
func Assignment(q *state.Queue) mirror.Assignment {
	a := mirror.Assignment{
		Mirrored: q.HasRing(), Status: mirror.Running, Epoch: q.Epoch, LastLossEpoch: q.LastLossEpoch, Purge: q.Purge,
		LastGapEpoch: q.LastGapEpoch(), ReportsFollowing: q.AwaitsFollowingReport(), MayWithdraw: q.MayWithdrawPromotion(), Holders: q.Holders(),
		Provisional: q.IsPromotionProvisional(),
		Durable:     q.Durable, StoreAll: q.PersistsTransient(), ConfirmConsumed: q.ConfirmsConsumed(), Keep: Keep(q),
		// LastSynchronised is set when the queue goes down, and kept until the revived master acts. So a running queue that has it is still
		// recovering.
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
		// The remaining cases override the policy's ha-sync-mode for unsynchronised mirrors. AutoSyncNodes are always synchronised: a
		// Holder, which may have confirmed messages that the queue lacks, and a member with AutoSync, which is due the backlog, for example
		// because it was synchronised before. A Temporary member stands in for a mirror that is away and gets only new messages, so it is
		// never synchronised automatically.
		case m.Holder, m.AutoSync && !m.Temporary:
			a.AutoSyncNodes = append(a.AutoSyncNodes, m.Node)
		case m.Temporary:
			a.Temporary = append(a.Temporary, m.Node)
		}
	}
	return a
}

// PredecessorAfter returns the master before the queue's last promotion with loss, when the record was is followed by now. A record from
// before state.FeatureRelease9 does not name that master, so it is known only to a node that has seen the promotion. known is the result
// for the record was.
func PredecessorAfter(known mirror.Predecessor, was, now *state.Queue) mirror.Predecessor {
	switch p := now.LossyPromotion; {
	case p != nil:
		return mirror.Predecessor{Node: p.Predecessor, LastLossEpoch: p.EarlierLossEpoch}
	case now.LastLossEpoch == was.LastLossEpoch:
		return known
	case now.LastLossEpoch == was.Epoch+1:
		return mirror.Predecessor{Node: was.Master, LastLossEpoch: was.LastLossEpoch}
	}
	return mirror.Predecessor{}
}
