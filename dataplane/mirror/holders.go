package mirror

import (
	"slices"

	"warren/dataplane/gm"
	"warren/metadata/state"
)

// This file is the master's side of holders (state.Member.Holder). A holder is asked for the lost messages as soon as it has its baseline,
// and is released when it has nothing left to give. Neither waits for the holder's own synchronisation, which a full disk may hold up
// for good.

// askHolders begins a retrieval from each holder that has not been asked since it got its baseline.
func (r *Replica) askHolders() {
	if len(r.assignment.Holders) == 0 {
		return
	}
	for _, m := range r.assignment.View.Members {
		if j, joins := r.joiners[m]; joins && !j.asked && slices.Contains(r.assignment.Holders, m.Node) {
			j.asked, j.number = true, r.lastBroadcastNumber()
			r.joiners[m] = j
			r.retrieve(m, 0)
		}
	}
}

// hasGivenAll reports whether a mirror has answered for every wanted position, and all that was fetched is on this disk. The mirror has
// quarantined its other old messages when it took its baseline.
func (r *Replica) hasGivenAll(m gm.Member) bool {
	j := r.joiners[m]
	return j.asked && r.retrievals[m] == nil && !r.hasUnannouncedRecoveries() && !r.term.lossUnsent && j.number <= r.term.persisted
}

// releaseHolders proposes ReleaseHolder for the holders that have given all. It runs at each SyncTick, so that a holder whose
// synchronisation ends at once costs the metadata no further command.
func (r *Replica) releaseHolders() {
	if len(r.term.staleMirrors) > 0 { // placement would count these mirrors as copies of the backlog, and drop the holder
		return
	}
	for _, m := range r.assignment.View.Members {
		j := r.joiners[m]
		if r.assignment.ReleasesHolders && slices.Contains(r.assignment.Holders, m.Node) && !j.whole && !j.released && r.hasGivenAll(m) {
			j.released = true
			r.joiners[m] = j
			r.env.Propose(&state.ReleaseHolder{Queue: uint64(r.cfg.Queue), Epoch: r.term.Epoch, Node: m.Node, JoinIndex: m.JoinIndex})
		}
	}
}
