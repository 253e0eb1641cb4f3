package mirror

import (
	"warren/dataplane/gm"
	"warren/dataplane/mirror/internal/standing"
	"warren/dataplane/queue"
)

// An unsynchronised copy that is promoted may not know how many messages it lacks, so the queue's losses are marked as unknown
// (lostMessages.more), and operators are told so. This file takes that mark back when nothing turns out to be lost. The master before that
// promotion has all the missing messages. If it returns with a complete copy, each of them is at a wanted position, or is quarantined to be
// given back. Whichever copy is master by then removes the mark (mirroring.md, Counting losses).

// Predecessor describes the master before the queue's last promotion with loss.
type Predecessor struct {
	Node string
	// LastLossEpoch is the last epoch with a loss, as the metadata had it during that master's term. A copy that has not stored that epoch
	// does not know what was lost then. Later epochs need not be stored, because a master that dies before it has stored its epoch has
	// confirmed nothing.
	LastLossEpoch uint64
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

// handleSyncComplete notes a mirror's syncComplete, if it comes from the Predecessor. m.id is the last epoch that the mirror's copy has
// stored. That epoch must be older than the last loss, and not older than the loss before, of which the predecessor should know.
func (r *Replica) handleSyncComplete(node string, incarnation uint64, m *syncMessage) {
	before := r.assignment.Predecessor
	if r.role != Master || node != before.Node || m.epoch != r.term.Epoch || m.id < before.LastLossEpoch || m.id >= r.assignment.LastLossEpoch {
		return
	}
	for _, member := range r.assignment.View.Members {
		if member.Node == node && member.Incarnation == incarnation {
			r.term.complete = member
		}
	}
}

// resolveUnknownLoss removes the mark once the complete copy has stored its baseline, and with it the quarantine of its other messages. If
// the wanted positions are more than the messages that count as lost, that count may be too low, so the copy must first give all back.
func (r *Replica) resolveUnknownLoss() error {
	m, lost := r.term.complete, &r.meta.lost
	if m == (gm.Member{}) {
		return nil
	}
	j, joins := r.joiners[m]
	hasBaseline := (joins && j.number <= r.term.persisted) || r.recordedAsSynchronised(m)
	gaveAll := r.hasGivenAll(m) || (r.retrievals[m] == nil && (j.whole || r.recordedAsSynchronised(m)))
	if !hasBaseline || (uint64(lost.wanted.count) > lost.missing() && !gaveAll) {
		return nil
	}
	if lost.missing() == 0 && lost.wanted.count > 0 { // no message has stood at the positions that are left
		if err := r.removeMissing(r.term.ops, span(1, r.next), queue.ReasonPurged, kept{}); err != nil {
			return err
		}
		r.term.events.MissingChanged()
	}
	lost.more, r.term.lossUnsent, r.term.complete = false, true, gm.Member{}
	return r.saveMeta()
}
