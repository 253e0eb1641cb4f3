package queuehost

import (
	"slices"
	"time"

	"warren/dataplane/broker/queues/mastership"
	"warren/metadata/state"
)

// entry brings a joining copy into the view: as a mirror of the master or, if the queue is down, as its next master.
type entry struct {
	c           *queueCopy
	offeredTo   string // the master's node, while the copy is asking it for admission
	isCandidate bool   // the copy is a candidate to continue the queue

	downEpoch uint64 // the epoch in which this copy last saw its queue go down
	followed  bool   // the copy was following the master until then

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
		e.proposeRecovery(taskRecover, next.Report)
	}
	return nil
}

// disk returns what the open copy knows of its store.
func (c *queueCopy) disk() mastership.Disk {
	return mastership.Disk{
		Found: c.found, Unwritten: c.unwritten, HasMessages: c.store.Stats().Messages > 0 && !c.outdated(),
		Intact: c.replica.IsIntact(), Synchronised: c.replica.Synchronised(), OnlyKnownLosses: c.replica.HasOnlyKnownLosses(),
		LastEpoch: c.replica.LastEpoch(),
	}
}

// stop ends whatever the copy does for an earlier record in order to get a place or to enter the view.
func (e *entry) stop() {
	e.c.cancel(taskRecover)
	e.c.cancel(taskFallback)
	e.c.cancel(taskReadmit)
	if e.offeredTo != "" {
		e.c.host.offers.remove(e.offeredTo, e.c)
		e.offeredTo = ""
	}
	if e.isCandidate {
		e.c.host.recoveries.remove(e.c.q.ID)
		e.isCandidate = false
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
	switch withdraws := slices.Contains(c.q.Fallbacks, self) && e.downEpoch == c.q.Epoch && !e.followed; {
	case withdraws && c.host.featureEnabled(state.FeatureRelease9):
		report := &state.ReportFollowing{Queue: c.q.ID, Epoch: c.q.Epoch, Node: self, Incarnation: c.host.cfg.Self.Incarnation}
		e.proposeRecovery(taskFallback, report)
	case c.q.Fallback() == self:
		e.proposeFallbackPromotion()
	}
	return nil
}

// noteDown is called when a record says that the queue has gone down, before that record takes effect.
func (e *entry) noteDown() {
	e.downEpoch, e.followed = e.c.q.Epoch, e.c.replica != nil && e.c.replica.IsFollowing()
}

// followedUntilDown reports whether this copy is known to have followed the master of an epoch until the queue went down.
func (e *entry) followedUntilDown(epoch uint64) bool { return e.downEpoch == epoch && e.followed }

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
	c.after(taskFallback, e.fallbackAt-c.host.uptime(), infallible(func() { e.proposeRecovery(taskFallback, cmd) }))
}

// becomeCandidate makes this copy a candidate to continue its queue, and proposes RecoverQueue if it is chosen.
func (e *entry) becomeCandidate() {
	c, h := e.c, e.c.host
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
	due := c.expect(taskRecover)
	chosen := func(cmd *state.RecoverQueue) { due(infallible(func() { e.proposeRecovery(taskRecover, cmd) })) }
	h.recoveries.add(&candidate{Recovery: recovery, chosen: chosen})
}

// proposeRecovery proposes cmd until the metadata have answered. A stale command is not repeated, because a newer record is on its way.
func (e *entry) proposeRecovery(t task, cmd state.Command) {
	e.c.insist(t, cmd, time.Second, func(err error) bool {
		if err = unlessStale(err); err != nil {
			e.c.log.Warn("could not propose the recovery of the queue", "error", err)
		}
		return err != nil
	})
}
