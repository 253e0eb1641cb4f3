package mirror

import (
	"warren/dataplane/mirror/internal/standing"
)

// IsIntact reports whether this copy has everything that it ever stored and was not told to remove.
func (r *Replica) IsIntact() bool { return r.copyState.IsTrusted() && len(r.q.Lost()) == 0 }

// LastEpoch returns the last epoch that this copy has stored.
func (r *Replica) LastEpoch() uint64 { return r.meta.lastEpoch() }

// AcceptReserve prepares a reserve copy to continue a queue that is down (recovery.md, The reserve). When a reserve copy left, the queue
// had too few other copies to go on confirming, so the copy holds every confirmed message. That stays true if the copy has since rejoined,
// and the queue went down before the copy's synchronisation had ended. The messages that it lacks are unconfirmed, so their repeats are
// nacked and no loss is counted. Its disk keeps the flag "unreconciled" until it acts as master, so it is still known to be partial after a
// restart.
func (r *Replica) AcceptReserve() error {
	// There is nothing to prepare unless the copy is idle, intact, not synchronised since it joined (unreconciled), and not accepted
	// already (Partial).
	if r.role != Idle || !r.meta.unreconciled || r.copyState.Extent() == standing.Partial || !r.IsIntact() {
		return nil
	}
	if err := r.cutAtGap(); err != nil {
		return err
	}
	r.copyState.AcceptAsReserve()
	r.markLoss() // from now on, a repeated publish is nacked unless its message is here
	return nil
}

// cutAtGap truncates a stream whose synchronisation was cut short. For example, the copy joined at position 100, its baseline, and had been
// sent only 1 to 60 of the older messages. A stream must have no gap, so the messages from 100 on are dropped. They are unconfirmed like
// those in the gap, so no consumer was allowed to read them.
func (r *Replica) cutAtGap() error {
	first, end := r.q.Stats().FirstSeq, r.meta.baseline
	// Only a stream (Log) is cut, and only if it has messages before the baseline but lacks the last of them.
	if !r.cfg.Log || !r.meta.baselineKnown || first == 0 || first >= end || r.q.Has(end-1) {
		return nil
	}
	for !r.q.Has(end - 1) {
		end--
	}
	if _, err := r.q.Truncate(end); err != nil {
		return r.failed("end a stream at its gap", err)
	}
	r.next = end
	return nil
}
