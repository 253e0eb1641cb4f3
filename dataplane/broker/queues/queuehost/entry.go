package queuehost

import (
	"time"

	"warren/dataplane/broker/queues/mastership"
	"warren/metadata/state"
)

// entry brings a copy that the queue's record in the metadata lists as joining into the view, the set of copies that are up. The copy
// enters as a mirror of the master or, if the queue is down, as its next master.
type entry struct {
	c           *queueCopy
	offeredTo   string      // the master's node, while the copy is asking it for admission
	timer       *time.Timer // for the next attempt to recover the queue
	isCandidate bool        // the copy is a candidate to continue the queue
	attempt     uint64      // grows with each new record, which invalidates older callbacks

	fallbackEpoch uint64        // the epoch in which this copy, as a fallback, began to wait for a complete one
	fallbackAt    time.Duration // when the wait for a complete copy ends in fallbackEpoch
}

// start begins the copy's way into the view, as mastership.Enter decides it.
func (e *entry) start() error {
	c, q := e.c, e.c.q
	if q.Status == state.QueueDown {
		if err := e.prepareRecovery(); err != nil {
			return err
		}
	}
	switch next := mastership.Enter(q, c.host.cfg.Self.Name, c.disk()); next.Step {
	case mastership.Offer:
		e.offeredTo = q.Master
		c.host.offers.add(q.Master, c)
	case mastership.Compete:
		e.becomeCandidate()
	case mastership.ReportDamage:
		e.proposeRecovery(0, next.Report)
	}
	return nil
}

// disk returns what the open copy knows of its store.
func (c *queueCopy) disk() mastership.Disk {
	return mastership.Disk{
		Found: c.found, Unwritten: c.unwritten, HasMessages: c.store.Stats().Messages > 0 && !c.outdated(),
		Intact: c.replica.IsIntact(), Synchronised: c.replica.Synchronised(), OnlyKnownLosses: c.replica.HasOnlyKnownLosses(),
	}
}

// stop cancels the offer, the candidacy and the timer that were started for an earlier record. Their late callbacks do nothing, since
// attempt changes.
func (e *entry) stop() {
	e.attempt++
	if e.offeredTo != "" {
		e.c.host.offers.remove(e.offeredTo, e.c)
		e.offeredTo = ""
	}
	if e.isCandidate {
		e.c.host.recoveries.remove(e.c.q.ID)
		e.isCandidate = false
	}
	if e.timer != nil {
		e.timer.Stop()
		e.timer = nil
	}
}

// prepareRecovery brings the copy of a queue that is down to the best standing that the record allows it (docs/design/recovery.md).
func (e *entry) prepareRecovery() error {
	c, self := e.c, e.c.host.cfg.Self.Name
	// If every other copy that should be complete is unwritten, no better copy can return, so this one accepts its disk's losses.
	if c.q.Vouches(self) && c.q.OthersUnwritten(self) {
		if err := c.replica.AcceptDamage(); err != nil {
			return err
		}
	}
	// A copy in the reserve has every confirmed message, so it may continue the queue although it does not count as synchronised.
	if c.found && c.q.InReserve(self) {
		if err := c.replica.AcceptReserve(); err != nil {
			return err
		}
	}
	if c.q.Fallback() == self {
		e.proposeFallbackPromotion()
	}
	return nil
}

// proposeFallbackPromotion proposes the promotion of this unsynchronised copy after RecoveryWait, as its policy allows. If a complete copy returns
// before, the new record cancels the proposal.
func (e *entry) proposeFallbackPromotion() {
	c, wait := e.c, e.c.host.cfg.RecoveryWait
	if e.fallbackEpoch != c.q.Epoch { // a further record does not lengthen the wait
		e.fallbackEpoch, e.fallbackAt = c.q.Epoch, c.host.uptime()+wait
		c.log.Warn("queue waits for a complete copy whose node answers; otherwise this unsynchronised mirror is promoted", "after", wait)
	}
	self := c.host.cfg.Self
	cmd := &state.PromoteMirror{Queue: c.q.ID, Epoch: c.q.Epoch, Node: self.Name, Incarnation: self.Incarnation}
	e.proposeRecovery(e.fallbackAt-c.host.uptime(), cmd)
}

// becomeCandidate makes this copy a candidate to continue its queue, and proposes RecoverQueue if it is chosen.
func (e *entry) becomeCandidate() {
	c, h, attempt := e.c, e.c.host, e.attempt
	since, _ := mastership.VouchesSince(c.q, h.cfg.Self.Name)
	recovery := mastership.Recovery{
		Queue: c.q, Self: h.cfg.Self.Name, Wait: h.cfg.RecoveryWait, Since: h.uptime(),
		// NoPowerLoss means that the machine has not failed since the copy was complete, so the disk cannot have lost anything unnoticed.
		Own: mastership.Candidacy{Down: c.q.Epoch, History: c.replica.History(), NoPowerLoss: h.cfg.PowerLost < since},
	}
	if master, _ := c.q.Member(c.q.Master); recovery.AwaitsMaster() && master.State == state.MemberAway {
		c.log.Warn("queue is down; this copy takes over unless the last master returns", "peer", c.q.Master, "after", recovery.Wait)
	}
	e.isCandidate = true
	h.recoveries.add(&candidate{Recovery: recovery, chosen: func(cmd *state.RecoverQueue) { e.postRecoveryProposal(attempt, 0, cmd) }})
}

// proposeRecovery proposes cmd after a wait, and again until the record changes.
func (e *entry) proposeRecovery(wait time.Duration, cmd state.Command) {
	c, attempt := e.c, e.attempt
	if wait > 0 {
		e.timer = time.AfterFunc(wait, func() { e.postRecoveryProposal(attempt, 0, cmd) })
		return
	}
	c.submit(cmd, func(err error) {
		if unlessStale(err) != nil { // A stale proposal is not retried, because assign will see the newer record.
			c.log.Warn("could not propose the recovery of the queue", "error", err)
			e.postRecoveryProposal(attempt, time.Second, cmd)
		}
	})
}

// postRecoveryProposal posts proposeRecovery to the actor, and may be called from any goroutine. Nothing is proposed if the record has
// changed since the given attempt.
func (e *entry) postRecoveryProposal(attempt uint64, wait time.Duration, cmd state.Command) {
	e.c.do(func() error {
		if e.attempt == attempt {
			e.proposeRecovery(wait, cmd)
		}
		return nil
	})
}
