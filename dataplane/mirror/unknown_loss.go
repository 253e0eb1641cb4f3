package mirror

import (
	"warren/dataplane/gm"
	"warren/dataplane/mirror/internal/standing"
)

// An unsynchronised copy that is promoted may not know what it lacks, so the queue's losses are marked as unknown. The master of the
// epoch before knows. If that master returns with a complete copy, then everything has come back or has been set aside to come back,
// once it is synchronised, and the mark is removed (mirroring.md, Counting losses).

// Predecessor describes the master of the epoch before the current one.
type Predecessor struct {
	Node string
	// LastLossEpoch is what the queue's record said during that master's term. A copy that has not stored that epoch does not know
	// what was lost then. Later epochs need not be stored: a master that dies before it has stored its epoch has confirmed nothing.
	LastLossEpoch uint64
}

// unknownLoss is a master's knowledge of a mark that its own promotion has made.
type unknownLoss struct {
	// predecessor can remove the mark. It is zero if there is no such mark.
	predecessor Predecessor
	// complete is that node's member once it has said that its copy is complete.
	complete gm.Member
}

// sayIfComplete is called when a copy that was just opened gets its first baseline. It tells the master if the copy has lacked
// nothing until the end of its last epoch, and its disk has lost nothing since.
func (r *Replica) sayIfComplete(master gm.Member, p *op) {
	complete := r.wasSynchronised() && r.standing.Link() != standing.Following && r.standing.Trusted() && len(r.q.Lost()) == 0
	if !complete || !p.lost.more || r.meta.lost.more || r.meta.lost.missing() > 0 || !r.release8() {
		return
	}
	m := syncMessage{kind: syncComplete, epoch: p.epoch, id: r.meta.lastEpoch()}
	r.env.SendSync(master, m.encode(), nil)
}

// takeComplete notes a mirror's syncComplete, if it comes from the master of the epoch before.
func (r *Replica) takeComplete(node string, incarnation uint64, m *syncMessage) {
	before := r.term.unknown.predecessor
	if r.role != Master || node != before.Node || m.epoch != r.term.Epoch || m.id < before.LastLossEpoch || m.id >= r.term.Epoch {
		return
	}
	for _, member := range r.a.View.Members {
		if member.Node == node && member.Incarnation == incarnation {
			r.term.unknown.complete = member
		}
	}
}

// resolveUnknownLoss removes the mark once the complete copy is synchronised, and has given back what it was asked for.
func (r *Replica) resolveUnknownLoss() {
	m := r.term.unknown.complete
	if m == (gm.Member{}) || r.retrievals[m] != nil || (!r.joiners[m].whole && !r.recorded(m)) {
		return
	}
	r.meta.lost.more, r.term.lossUntold, r.term.unknown = false, true, unknownLoss{}
}
