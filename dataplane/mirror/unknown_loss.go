package mirror

import (
	"warren/dataplane/gm"
	"warren/dataplane/mirror/internal/standing"
)

// An unsynchronised copy that is promoted may not know how many messages it lacks, so the queue's losses are marked as unknown
// (lostMessages.more), and operators are told so. This file takes that mark back when nothing turns out to be lost. The previous master has
// all the missing messages. If it returns with a complete copy, then once it is synchronised, every message has come back or has been
// quarantined to be given back. The mark is then removed (mirroring.md, Counting losses).

// Predecessor describes the master of the epoch before the current one.
type Predecessor struct {
	Node string
	// LastLossEpoch is the last epoch with a loss, as the metadata had it during that master's term. A copy that has not stored that epoch
	// does not know what was lost then. Later epochs need not be stored, because a master that dies before it has stored its epoch has
	// confirmed nothing.
	LastLossEpoch uint64
}

// unknownLoss is the state of a master whose own promotion has marked the losses as unknown.
type unknownLoss struct {
	// predecessor is the master whose return can remove the mark. It is zero if there is no such mark.
	predecessor Predecessor
	// complete is that node's member once it has said that its copy is complete.
	complete gm.Member
}

// reportIfComplete is called when a copy that was just opened joins as a mirror. It notifies the master if the copy lacked nothing at the
// end of its last epoch, and its disk has lost nothing since. p is the master's Position, which has the queue's account of losses. In such
// an account, the flag more is the mark for unknown ones.
func (r *Replica) reportIfComplete(master gm.Member, p *op) {
	// The copy must not follow the present master yet, and its disk must still have everything that the copy stored (IsTrusted). The notice
	// is sent only if the master has the mark, and this copy's own account has no loss.
	complete := r.wasSynchronised() && r.copyState.Link() != standing.Following && r.copyState.IsTrusted() && len(r.q.Lost()) == 0
	if !complete || !p.lost.more || r.meta.lost.more || r.meta.lost.missing() > 0 {
		return
	}
	m := syncMessage{kind: syncComplete, epoch: p.epoch, id: r.meta.lastEpoch()}
	r.env.SendSync(master, m.encode(), nil)
}

// handleSyncComplete notes a mirror's syncComplete, if it comes from the master of the epoch before. m.id is the last epoch that the
// mirror's copy has stored. That epoch must be older than the present one, and not older than the last loss that the predecessor should
// know of.
func (r *Replica) handleSyncComplete(node string, incarnation uint64, m *syncMessage) {
	before := r.term.unknown.predecessor
	if r.role != Master || node != before.Node || m.epoch != r.term.Epoch || m.id < before.LastLossEpoch || m.id >= r.term.Epoch {
		return
	}
	for _, member := range r.assignment.View.Members {
		if member.Node == node && member.Incarnation == incarnation {
			r.term.unknown.complete = member
		}
	}
}

// resolveUnknownLoss removes the mark once the complete copy is synchronised, and has given back the lost messages that it was asked for.
func (r *Replica) resolveUnknownLoss() {
	m := r.term.unknown.complete
	// A joiner is whole once it was told that it has all of the master's messages below its baseline.
	if m == (gm.Member{}) || r.retrievals[m] != nil || (!r.joiners[m].whole && !r.recordedAsSynchronised(m)) {
		return
	}
	r.meta.lost.more, r.term.lossUnsent, r.term.unknown = false, true, unknownLoss{} // lossUnsent has the change broadcast
}
