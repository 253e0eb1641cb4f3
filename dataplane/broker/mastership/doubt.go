package mastership

import (
	"time"

	"warren/metadata/state"
)

// Doubt tracks whether an earlier master may have delivered messages without telling this copy. If so, the copy marks messages as
// redelivered when it becomes master.
type Doubt struct {
	Self    string
	Crashed bool          // this node's last process crashed, so its disk may lack the last deliveries
	Lease   time.Duration // how long a lease lasts

	// Epoch is the newest epoch that followed such a master.
	Epoch uint64
	// Departed are the members about which a new master still has to ask the others.
	Departed Departures

	brokenUntil, shrunkUntil, repeatsUntil time.Duration
	masterFailedUntil                      time.Duration
}

// repeatsTake is how long after a failover nodes may still be repeating the publishes and dead letters of the old master.
const repeatsTake = time.Minute

// AwaitsRepeats reports whether messages that a master in doubt has delivered may still be published again.
func (d *Doubt) AwaitsRepeats(at time.Duration) bool { return at < d.repeatsUntil }

// Note takes a change of the queue's record, at a time by the clock of the leases. unproved says whether a member's node was declared down
// without proof that its process has ended; failed, whether it ended without an orderly stop.
func (d *Doubt) Note(at time.Duration, was, now *state.Queue, unproved, failed func(state.Member) bool) {
	recovers := now.Master == d.Self && now.Status == state.QueueRunning && len(now.LastSynchronised) > 0
	inherits := was.Status == state.QueueDown && was.Master != d.Self && now.Master == d.Self // it may have left before that master did
	brokenBefore := d.failsAfterMaster(at, was, now, failed)
	if d.followsStray(at, was, now, unproved, failed) || brokenBefore || d.Crashed && recovers || inherits {
		d.Epoch, d.repeatsUntil = now.Epoch, at+repeatsTake
	}
	d.Departed.Note(was, now)
}

// failsAfterMaster says whether a member is declared failed within a lease after a master. It may have failed first, and broken the ring.
func (d *Doubt) failsAfterMaster(at time.Duration, was, now *state.Queue, failed func(state.Member) bool) (fails bool) {
	soon := at < d.masterFailedUntil
	for _, m := range was.Members {
		if m.State == state.MemberUp && !InView(now, m) && failed(m) {
			fails = soon
			if m.Node == was.Master {
				d.masterFailedUntil = at + d.Lease
			}
		}
	}
	return fails
}

// followsStray says whether a record replaces a master whose last deliveries nobody may know. A master whose end is not proved may have
// continued until its leases expired. And a mirror that has failed, or was cut off, may have forwarded nothing, which
// matters if the master left before the ring had recovered. A mirror that loses its place stops forwarding, too, but a planned move waits
// for the ring, so that matters only if the master's node goes down.
func (d *Doubt) followsStray(at time.Duration, was, now *state.Queue, unproved, failed func(state.Member) bool) bool {
	for _, m := range was.Members {
		if m.State == state.MemberUp && m.Node != was.Master && !InView(now, m) && (unproved(m) || failed(m) || TakenOut(now, m)) {
			d.brokenUntil = at + d.Lease
		}
		if _, placed := now.Member(m.Node); m.State == state.MemberUp && m.Node != was.Master && !placed {
			d.shrunkUntil = at + d.Lease
		}
	}
	before, ok := was.Member(was.Master)
	if !ok || now.Master == was.Master || was.Master == d.Self {
		return false
	}
	if _, placed := now.Member(was.Master); placed && !InView(now, before) && at < d.shrunkUntil {
		return true
	}
	return unproved(before) || !InView(now, before) && at < d.brokenUntil
}
