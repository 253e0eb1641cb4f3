package queuehost

import (
	"time"

	"warren/dataplane/broker/queues/mastership"
	"warren/metadata/state"
)

// entry brings a copy that the queue's record in the metadata lists as joining into the view, the set of copies that are up. The copy
// enters as a mirror of the master or, if the queue is down, as its next master.
//
// A copy vouches for the queue if the record counts on it to have every confirmed message. The reserve consists of such copies that left
// while the queue could confirm nothing. A copy is unwritten if nothing was ever stored in it.
type entry struct {
	c           *queueCopy
	offeredTo   string      // the master's node, while the copy is asking it for admission
	timer       *time.Timer // for the next attempt to recover the queue
	isCandidate bool        // the copy is a candidate to continue the queue
	attempt     uint64      // grows with each new record, which invalidates older callbacks

	fallbackEpoch uint64        // the epoch in which this copy, as a fallback, began to wait for a complete one
	fallbackAt    time.Duration // when the wait for a complete copy ends in fallbackEpoch
}

// start begins the copy's way into the view. If the queue is down, the copy tries to continue it. Otherwise it is offered to the
// master, unless it is in the reserve and has come back damaged, which it must report first.
func (e *entry) start() error {
	c, q := e.c, e.c.q
	if q.Status == state.QueueDown {
		return e.recover()
	}
	master, ok := q.MasterMember()
	if !ok || master.Node == c.host.cfg.Self.Name {
		return nil
	}
	// The damage must be reported first. After joining, nothing on the copy's disk would show that it came back with less than the record
	// vouches for.
	if m, _ := q.Member(c.host.cfg.Self.Name); q.InReserve(m.Node) && !(c.found && c.replica.IsIntact()) {
		e.proposeRecovery(0, damageReport(q, m))
		return nil
	}
	e.offeredTo = master.Node
	c.host.offers.add(master.Node, c)
	return nil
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

// recover decides what this copy does for a queue that is down (docs/design/recovery.md). A copy that has what the record vouches
// for becomes a candidate to continue the queue. A copy that lacks something reports that instead, unless it is the last one and
// can name its losses. An unwritten copy waits until it is the last one.
func (e *entry) recover() error {
	c := e.c
	// If every other copy that should be complete is unwritten, no better copy can return, so this one accepts its disk's losses.
	if self := c.host.cfg.Self.Name; c.q.Vouches(self) && c.q.OthersUnwritten(self) {
		if err := c.replica.AcceptDamage(); err != nil {
			return err
		}
	}
	// found means that the store had something of the queue. A copy in the reserve has every confirmed message, so it may continue the
	// queue although it does not count as synchronised.
	if c.found && c.q.InReserve(c.host.cfg.Self.Name) {
		if err := c.replica.AcceptReserve(); err != nil {
			return err
		}
	}
	// The fallback is the unsynchronised mirror that is promoted if no complete copy returns in time.
	if c.q.Fallback() == c.host.cfg.Self.Name {
		e.proposeFallbackPromotion()
	}
	// An empty disk may be an old snapshot, so an unwritten copy may continue the queue only if all other vouching copies are unwritten too
	// (last). waits means that this copy has already reported being unwritten.
	last, waits := mastership.DecideUnwritten(c.q, c.host.cfg.Self.Name)
	if c.unwritten && waits {
		return nil
	}
	m, _ := c.q.Member(c.host.cfg.Self.Name)
	since, vouches := mastership.VouchesSince(c.q, m.Node)
	if !vouches {
		return nil
	}
	if (c.found || c.unwritten && last) && c.replica.Synchronised() {
		e.becomeCandidate(since)
		return nil
	}
	// This copy cannot continue the queue now, and reports that. Three flags qualify the report:
	//   - Unwritten: the copy is empty, perhaps rightly. It still vouches for the queue, but ranks behind the other copies.
	//   - Written: the copy has messages, which proves that every unwritten copy of the queue is incomplete.
	//   - UnlessLast: the copy knows exactly which messages it has lost, so it can continue without them. The metadata refuse the report if
	//     no other copy vouches.
	report := damageReport(c.q, m)
	report.Unwritten = c.unwritten && !last && !c.q.Written
	report.Written = c.store.Stats().Messages > 0 && !c.outdated() // An outdated copy ranks last, like an empty one.
	report.UnlessLast = c.found && c.replica.HasOnlyKnownLosses()
	e.proposeRecovery(0, report)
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

// becomeCandidate makes this copy a candidate to continue its queue, and proposes RecoverQueue if it is chosen. since is the incarnation of
// this node in which the copy was last known to be complete.
func (e *entry) becomeCandidate(since uint64) {
	c, h, attempt := e.c, e.c.host, e.attempt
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

// damageReport returns the command that tells the metadata that a member's copy lacks what the record vouches for.
func damageReport(q *state.Queue, m state.Member) *state.MirrorUnsynchronised {
	return &state.MirrorUnsynchronised{
		Queue: q.ID, Node: m.Node, Incarnation: m.Incarnation, JoinIndex: m.JoinIndex, Reason: "its copy on disk is missing or damaged",
	}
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
