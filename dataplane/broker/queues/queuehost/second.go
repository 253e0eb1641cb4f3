package queuehost

import (
	"errors"
	"slices"
	"time"

	"warren/dataplane/broker/queues/mastership"
	"warren/dataplane/queue/protocol"
	"warren/metadata/state"
)

// secondCopy finds a mirror for a master that is the only copy of its queue that is up, so that confirmed messages are still on two disks.
// It may ask for a stand-in. A temporary stand-in gets only new messages, and a permanent one also the backlog.
type secondCopy struct {
	mastership.SecondCopyWait
	// confirmedAlone is set from a confirm on one disk until a mirror is synchronised again.
	confirmedAlone bool
}

// seekSecondCopy is called in each batch of events. If a confirm is waiting for a mirror, it asks for a stand-in, or lets the master
// confirm alone when no mirror is available. Idle queues do nothing, so the restart of a node moves none of their copies.
func (c *queueCopy) seekSecondCopy() {
	if !c.replica.AwaitsMirror() {
		return
	}
	if c.second == nil {
		c.second = &secondCopy{}
	}
	remedy, until := c.second.Decide(c.q, mastership.SecondCopyInputs{
		Now:        c.host.uptime(),
		Admissions: &c.host.admissions,
		KeptOut:    func(n protocol.NodeID) bool { return c.stall.ring.IsKeptOut(time.Now(), n) },
		NodeIsFree: c.nodeIsFree,
	})
	if node, ok := c.second.AwaitedOffer(); ok {
		c.host.admissions.await(awaitedOffer{c.id, node, c.second.Request(c.q)})
	} else {
		c.host.admissions.stopAwaiting(c.id)
	}
	switch remedy {
	case mastership.ConfirmAlone, mastership.GiveUpOnStandIn, mastership.GiveUpOnMirror:
		c.reportGivingUp(remedy)
		c.replica.ConfirmAlone(true)
		c.second.confirmedAlone = true
		return
	case mastership.AskForStandIn:
		c.askForStandIn()
	}
	if !c.pending(taskSecondCopy) { // a wait that has grown meanwhile is planned again at that time
		c.after(taskSecondCopy, until-c.host.uptime(), onlyWake)
	}
}

// reportGivingUp logs and counts that the master confirms on one disk because its wait has timed out. ConfirmAlone is not reported, since
// the master then had nothing to wait for.
func (c *queueCopy) reportGivingUp(remedy mastership.Remedy) {
	if remedy == mastership.ConfirmAlone {
		return
	}
	cause := "the joining mirror has not entered the view"
	if remedy == mastership.GiveUpOnStandIn {
		cause = "the metadata have not answered the request for a stand-in"
	}
	if total := c.host.cfg.SecondDiskTimeouts; total != nil {
		total.Add(1)
	}
	timeout := time.Duration(c.q.Effective.HA().MirrorTimeout) * time.Millisecond
	c.log.Warn("gave up waiting for a second disk; messages are confirmed on one disk", "cause", cause, "timeout", timeout)
}

// noteOffer is called when the master has accepted a member's offer to enter the view.
func (c *queueCopy) noteOffer(member protocol.NodeID) {
	if c.second != nil {
		c.second.Offered(member)
		c.host.admissions.stopAwaiting(c.id) // seekSecondCopy notes a wait for another member again
	}
}

// trackAdmission returns a callback for the proposal of an AddStandIn or a MirrorReady, which records the admission and then calls done.
// awaited reports that the proposal serves a wait for a second copy. Otherwise the proposal is a request of its own.
func (c *queueCopy) trackAdmission(done func(error)) (tracked func(error), awaited bool) {
	h := c.host
	var request mastership.Request
	if c.second != nil {
		request = c.second.Request(c.q)
	}
	if awaited = request != 0; !awaited {
		request = h.admissions.NewRequest()
	}
	return func(err error) {
		if err == nil {
			h.admissions.admitted(request, h.uptime)
		}
		done(err)
	}, awaited
}

// askForStandIn proposes AddStandIn. After a refusal, the master decides anew a moment later, when it has the queue's current metadata.
func (c *queueCopy) askForStandIn() {
	c.propose(taskStandIn, &state.AddStandIn{Queue: c.q.ID, View: c.q.ViewVersion}, func(err error) {
		answered := func() {
			c.second.Answered(err == nil)
			c.reconsiderSecondCopy()
		}
		switch {
		case err == nil:
			c.log.Info("the queue has no mirror in its view; another node gets a copy of new messages")
			answered()
		case errors.Is(err, state.ErrStale), errors.Is(err, state.ErrNoNode), errors.Is(err, state.ErrNotFound):
			c.after(taskStandIn, retryPause, infallible(answered))
		default: // The master's wait ends by its timeout, so metadata that accept no writes block no publisher.
			c.log.Warn("could not get a stand-in for the queue's mirror", "error", err)
			c.after(taskStandIn, proposeTimeout, infallible(answered))
		}
	})
}

// reconsiderSecondCopy is called when the queue's record or the cluster's nodes have changed. A master that confirms alone then
// looks for a mirror again.
func (c *queueCopy) reconsiderSecondCopy() {
	c.cancel(taskSecondCopy)
	if c.second != nil {
		c.host.admissions.stopAwaiting(c.id) // seekSecondCopy notes a wait that goes on again
	}
	if c.replica != nil {
		c.replica.ConfirmAlone(false)
	}
	if s := c.second; s != nil && s.confirmedAlone {
		s.confirmedAlone = c.q.SynchronisedCopies() < 2
		c.replaceMirrorEarly()
	}
}

// replaceMirrorEarly asks for a permanent stand-in without the usual delay, as soon as a node can take one. A temporary stand-in
// would not get the messages that were confirmed on one disk.
func (c *queueCopy) replaceMirrorEarly() {
	away := slices.IndexFunc(c.q.Members, c.q.NeedsReplacement)
	if away < 0 || !c.second.confirmedAlone || !c.isActingMaster() || c.q.HasAllCopiesUp() {
		return
	}
	if !c.nodeIsFree() && !slices.ContainsFunc(c.q.Members, state.Member.StandsInTemporarily) {
		return
	}
	c.submit(&state.ReplaceMirror{Queue: c.q.ID, Node: c.q.Members[away].Node}, func(err error) {
		if err == nil { // otherwise the usual delay applies
			c.log.Info("messages were confirmed on one disk; another node gets a copy of the queue")
		}
	})
}

// nodeIsFree reports whether some node could take a further copy of the queue.
func (c *queueCopy) nodeIsFree() (free bool) {
	c.host.cfg.Metadata.View(func(s *state.State) { _, free = s.FreeNode(c.q) })
	return free
}
