package mirror

import (
	"warren/dataplane/mirror/internal/standing"
	"warren/dataplane/storage/backingqueue"
)

// Intact reports whether this copy has everything that it ever stored and was not told to remove.
func (r *Replica) Intact() bool { return r.standing.Trusted() && len(r.q.Lost()) == 0 }

// AcceptReserve is for a copy in the reserve of a queue that is down (recovery.md, The reserve). Such a copy holds every message that was
// confirmed, even if its synchronisation was cut short. What it lacks is unconfirmed, so a repeat of it is nacked and no loss is counted.
// Its disk keeps the note "unreconciled" until it acts, so it is known to be partial after a restart, too.
func (r *Replica) AcceptReserve() error {
	if r.role != Idle || !r.meta.unreconciled || r.standing.Extent() == standing.Partial || !r.Intact() {
		return nil
	}
	if err := r.cutAtGap(); err != nil {
		return err
	}
	r.standing.StandForReserve()
	r.markLoss()
	return nil
}

// cutAtGap truncates a stream whose synchronisation was cut short. Such a copy has a gap before its baseline, and nothing behind
// the gap was safe to read.
func (r *Replica) cutAtGap() error {
	first, end := r.q.Stats().FirstSeq, r.meta.baseline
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

// stored returns the entry as this copy stores it: persistent, if the queue stores all messages.
func (r *Replica) stored(e backingqueue.Entry) backingqueue.Entry {
	e.Message.Persistent = e.Message.Persistent || r.cfg.StoreAll
	return e
}
