package mirror

import "warren/dataplane/gm"

// This file applies a new version of the queue's record in the cluster's metadata: the view, which members are synchronised, and which is
// master.

// Assign takes the next state of the queue's record in the metadata. A copy that has been in a view stops for good if the new view lacks
// it, or has its node as another member.
func (r *Replica) Assign(a Assignment) error {
	if r.role == Expelled {
		return nil
	}
	if a.Status == Deleted {
		r.stop("queue is deleted", false)
		if err := r.q.Delete(); err != nil {
			return r.failed("delete", err)
		}
		return nil
	}
	prev := r.assignment
	// A copy whose disk does not know the epoch lastLoss has missed a lossy promotion, and must not act as a synchronised master
	// (missedLoss). A loss of the present epoch is left out, since no copy can have stored that epoch before its master acts.
	if a.LastLossEpoch < a.Epoch {
		r.lastLoss = max(r.lastLoss, a.LastLossEpoch)
	}
	self, in := r.find(a.View)
	rejoined := r.role != Idle && self != r.self
	if !in || rejoined {
		if r.role != Idle {
			r.stop("this copy is not in the view", true)
		}
		return nil
	}
	// A change of the policy lifts an operator's cancellations of synchronisations (CancelSync).
	if a.Sync != prev.Sync {
		for m, j := range r.joiners {
			j.cancelled = false
			r.joiners[m] = j
		}
	}
	r.assignment, r.self = a, self
	wasDurable := r.cfg.Durable
	if err := r.becomeDurable(); err != nil {
		return err
	}
	r.reviewBacklog(wasDurable, prev.StoreAll)
	if err := r.connect(); err != nil {
		return err
	}
	r.reconcileWithRecord()
	if err := r.reviewRetrievals(); err != nil {
		return err
	}
	if err := r.markUndatedArrivals(); err != nil {
		return err
	}
	r.updateRole(prev)
	r.reportKeeping()
	// A master gives new mirrors the position from which they follow, and reviews which publishes still need a second disk.
	if r.role == Master && (a.View.Version != prev.View.Version || a.TwoDisks != prev.TwoDisks) {
		if err := r.sendPosition(); err != nil {
			return err
		}
		r.reviewSecondCopies()
	}
	return r.settle() // takes the steps that the new record has made possible
}

// becomeDurable switches a transient copy's store if the queue has been made durable. That must precede the installation of the view, in
// which the master's persistent messages arrive.
func (r *Replica) becomeDurable() error {
	if !r.assignment.Durable || r.cfg.Durable {
		return nil
	}
	lsn, err := r.q.MakeDurable()
	if err != nil {
		return r.failed("make the copy durable", err)
	}
	r.cfg.Durable, r.arrivals.changed = true, true
	r.persist.want(lsn, needNow)
	return nil
}

// connect joins the ring if the queue has become mirrored, and leaves it if the queue no longer is. It then installs a new view in
// the ring, and notes the members that have left, whose last messages may still come.
func (r *Replica) connect() error {
	switch {
	case r.assignment.Mirrored && r.ring == nil:
		ring, err := r.env.JoinRing(r.self)
		if err != nil {
			return r.failed("join the ring", err)
		}
		// awaitingBaseline says that the ring has yet to tell this member from which message on it receives broadcasts.
		r.ring, r.view, r.awaitingBaseline, r.wasInRing = ring, gm.View{}, true, true
	case !r.assignment.Mirrored && r.ring != nil:
		r.ring.Leave()
		r.ring, r.view, r.awaitingBaseline = nil, gm.View{}, false
		r.persist.want(r.term.waitForLocalDiskOnly(), needNow)
		r.persist.reset()
		r.incoming = nil
		r.dropRuns()
		clear(r.joiners)
		clear(r.departed)
	}
	if r.ring == nil || r.assignment.View.Version <= r.view.Version {
		return nil
	}
	for _, m := range r.view.Members {
		if !holds(r.assignment.View, m) {
			if _, known := r.departed[m]; !known {
				r.departed[m] = false // becomes true once no more of its messages can come
			}
			delete(r.joiners, m)
		}
	}
	r.view = r.assignment.View
	// The oldest member of a view has nobody from whom it could learn where the broadcasts begin.
	if r.view.Members[0] == r.self {
		r.awaitingBaseline = false
	}
	if err := r.ring.Install(r.assignment.View); err != nil {
		return r.failed("install view", err)
	}
	return nil
}

// reconcileWithRecord compares the new record with this copy's state. It forgets the joining mirrors that are recorded as synchronised, distrusts
// this copy if it is named master but has found no store, and lets a first member of a new queue apply the master's operations at once. The
// record alone never makes a copy synchronised, because its disk may have lost a message since the master declared it complete.
func (r *Replica) reconcileWithRecord() {
	for i, m := range r.assignment.View.Members {
		if i < len(r.assignment.Synchronised) && r.assignment.Synchronised[i] {
			delete(r.joiners, m)
		}
	}
	empty := r.role == Idle && !r.cfg.Recovery.Found && r.assignment.Epoch > 1 && r.assignment.Master == r.self
	r.lackingUnlisted.more = r.lackingUnlisted.more || empty // the store is missing, so an unknown number of messages is lost
	// The rest concerns only a copy that the record counts as synchronised, and that was not promoted with a loss (lossy).
	if !r.recordedAsSynchronised(r.self) || r.isLossyPromotion() {
		r.unsyncProposed = false
		return
	}
	// The record counts this copy as synchronised, but its store is gone, so the copy must not be trusted (MarkForeign).
	if empty {
		r.copyState.MarkForeign()
	}
	blank := len(r.meta.epochs) == 0 && r.next == 1
	if r.role == Idle && r.ring != nil && blank && r.copyState.IsTrusted() && !r.missedLoss() {
		r.copyState.Follow() // a new queue starts empty on every member
	}
}

// updateRole sets the role by the new record: Promoting if the record names this copy master of a new epoch, and Mirror if it names another
// copy or none. If the previous master is still in the view, this is a planned move, and this copy must wait for that master's last
// operation, MasterEnds.
func (r *Replica) updateRole(prev Assignment) {
	if r.assignment.Epoch > prev.Epoch {
		r.masterActingProposed, r.followingReported = false, false
		switch {
		case r.role == Promoting && prev.Master == r.self: // named again before it acted, so it still waits for the same things
		case r.ring != nil && prev.Status == Running && prev.Master != r.self && holds(r.view, prev.Master):
			r.awaitedMasterEnd = stream{prev.Epoch, prev.Master, true} // the old master lives: a planned move
		default:
			r.awaitedMasterEnd = stream{}
		}
	}
	if r.assignment.Status != Running || r.assignment.Master != r.self {
		if r.role != Mirror {
			r.depose()
		}
		r.role = Mirror
		return
	}
	switch {
	case r.role == Idle || r.role == Mirror:
		r.role = Promoting
	case r.role != Promoting && r.assignment.Epoch > r.term.Epoch:
		if r.role == Master {
			r.env.Resigned(Suspended)
		}
		r.role = Promoting
		r.grants = max(r.grants, r.assignment.View.Version) // after a failed move (KeepMaster), no other master's leases have to expire
	}
}

// depose ends this copy's term, if it had one, because the record names another master or none. It drops all state that only a
// master has.
func (r *Replica) depose() {
	if r.role == Master || r.role == Ending {
		r.env.Resigned(Deposed)
		r.env.Report(r.event(MasterStopped, r.assignment.Master, 0, "another member is master"))
	}
	r.retrievals = nil
	r.dropRuns()
	r.term = term{received: r.term.received, persisted: r.term.persisted, last: r.term.last, Term: Term{Epoch: r.term.Epoch}}
}
