package queuehost

import (
	"cmp"
	"context"
	"sync"
	"sync/atomic"
	"time"

	"warren/dataplane/broker/queues/mastership"
	"warren/dataplane/gm"
	"warren/dataplane/mirror"
	"warren/dataplane/queue/protocol"
	"warren/metadata/state"
)

// stall detects when a master's ring stops or slows down, and has the mirror that is to blame dropped from the view. A look is one periodic
// check of the ring. There are two ways to remove a mirror: leaveOut acts quickly, but only if the queue can spare the mirror, and drop
// acts after ha-mirror-timeout in any case.
type stall struct {
	c             *queueCopy
	ring          mastership.RingWatch // notices that the ring makes no progress, and finds the cause
	lag           mastership.Lag       // measures how far the slowest mirror is behind
	namedMasterAt time.Time            // Since when the copy has been named master without acting, or when that was last logged.

	watchLevel     watchLevel            // whether the host watches this copy, and whether clients use it
	roundTimer     mastership.RoundTimer // times operations on their way round the ring
	idleChecks     int                   // looks since an operation was last in flight
	diskWritten    bool                  // this copy's disk has written for the queue since the last look
	clientsWaiting bool                  // Clients have sent or awaited something since the master last held its leases.
	lapsed         time.Duration         // since when clients have been waiting for a lease; 0 if they are not
	since          atomic.Int64          // roundTimer.Since or lapsed, for the host's probes
	leaving        atomic.Bool           // a proposal to leave a mirror out is in flight
	promoting      atomic.Bool           // the last result of isPromoting, for Host.AwaitedNodes
}

// idleChecksBeforeUnwatch is the number of looks at an idle ring after which its master is no longer watched. One is not enough, because a ring in use
// is idle between any two messages.
const idleChecksBeforeUnwatch = 4

// promotionWarnAfter is how long, in addition to a lease, a named master may fail to act before that is logged, and logged again.
const promotionWarnAfter = 30 * time.Second

// warnIfPromotionStalls logs an error if the record names this copy master and the copy has not acted for too long. It forces nothing, because the
// copy's wait keeps the queue from having two masters, and a successor would have to wait too.
func (s *stall) warnIfPromotionStalls() {
	c := s.c
	switch {
	case s.namedMasterAt.IsZero():
		s.namedMasterAt = time.Now()
	case time.Since(s.namedMasterAt) >= promotionWarnAfter+c.host.cfg.Lease:
		s.namedMasterAt = time.Now()
		c.log.Error("queue stalled: this node's copy was named master and cannot act; check the links between the queue's nodes",
			"epoch", c.q.Epoch, "waits_for", c.replica.WaitReason())
	}
}

// isPromoting reports whether the record names this copy master, and the copy does not act yet.
func (s *stall) isPromoting() bool {
	return s.c.replica != nil && s.c.replica.Role() == mirror.Promoting
}

// endBatch decides after each batch of events whether the host watches this copy. It does while the ring has operations in flight, while
// the copy is named master and does not act, or while its clients wait for a lease. A silent mirror blocks a queue through its lease even
// if the ring is idle. endBatch also publishes since when the master has waited, for the probes.
func (s *stall) endBatch() {
	p, ok := s.progress()
	busy, isPromoting := ok && !p.Idle(), s.isPromoting()
	if isPromoting != s.promoting.Load() {
		s.promoting.Store(isPromoting)
	}
	if !isPromoting {
		s.namedMasterAt = time.Time{}
	}
	if !ok {
		p = mastership.Progress{}
	}
	if s.roundTimer.Moved(p) {
		s.roundTimer.Advance(s.c.host.uptime(), p) // uptime is never 0, which the timer takes for an idle ring
	}
	// Clients that have waited for the ring go on waiting if a lease has run out meanwhile.
	waited := s.watchLevel == watchedUsed && s.since.Load() != 0
	// All nodes send a message to a new master, so a message alone does not prove that clients are waiting. The master must also be
	// serving, and have lacked a lease in the last batch.
	s.clientsWaiting = (s.clientsWaiting || waited) && ok && s.c.lackedLease && s.c.process.Serving()
	if !s.clientsWaiting {
		s.lapsed = 0
	} else if s.lapsed == 0 {
		s.lapsed = s.c.host.uptime()
	}
	if since := int64(cmp.Or(s.roundTimer.Since(), s.lapsed)); since != s.since.Load() {
		s.since.Store(since)
	}
	switch {
	case s.lapsed != 0, busy && (s.watchLevel == watchedUsed || s.c.actor.IsBusy()):
		s.idleChecks = 0
		s.setWatchLevel(watchedUsed)
	case busy || isPromoting:
		s.setWatchLevel(max(s.watchLevel, watchedUnused))
	case s.watchLevel == watchedUnused:
		s.setWatchLevel(notWatched)
	}
	if !busy {
		s.ring.MarkIdle()
		s.lag.Reset()
	}
}

// setWatchLevel moves the copy into one of the host's sets of watched masters, or out of them.
func (s *stall) setWatchLevel(as watchLevel) {
	if s.watchLevel != as {
		s.watchLevel = as
		s.c.host.watch.set(s.c, as)
	}
}

// progress returns the progress of the master's ring; ok is false if this copy is not master.
func (s *stall) progress() (p mastership.Progress, ok bool) {
	c := s.c
	if !c.isActingMaster() {
		return p, false
	}
	p.Last, p.Received, p.Persisted, ok = c.replica.Progress()
	return p, ok
}

// check is one look, and is called every watchInterval for a watched copy. It leaves out a slow mirror, and asks the members for their
// progress if the ring has made none for ha-mirror-timeout. judge is false while so many rings wait that the nodes are merely overloaded;
// check then only reports a master that does not act. keep is the failure detector's advice that the mirrors may not be to blame, so the
// time does not count towards that timeout.
func (s *stall) check(judge, keep bool) error {
	if s.isPromoting() {
		s.warnIfPromotionStalls()
		return nil
	}
	c, q := s.c, s.c.q
	p, ok := s.progress()
	s.idleChecks++
	resting := p.Idle() && s.idleChecks >= idleChecksBeforeUnwatch
	if !ok || resting {
		s.setWatchLevel(notWatched)
		return nil
	}
	if !judge {
		s.ring.MarkIdle()
		return nil
	}
	if err := s.checkPace(); err != nil {
		return err
	}
	now := time.Now()
	s.lag.Sample(now, p)
	if keep {
		s.ring.MarkIdle()
		return nil
	}
	timeout := time.Duration(q.Effective.HA().MirrorTimeout) * time.Millisecond
	if p.Idle() {
		s.checkLeases(timeout)
	}
	if !s.ring.CheckStalled(now, p, q.ViewVersion, timeout) {
		return nil
	}
	members := mastership.Downstream(q)
	c.host.tasks.Go(func() {
		reports := c.host.askWatermarks(q.ID, members, min(max(timeout/2, 200*time.Millisecond), callTimeout))
		c.do(func() error { return s.judge(members, reports) })
	})
	return nil
}

// checkLeases drops a mirror whose lease has run out, once clients have waited for it for the timeout. Without the lease their work does
// not enter the ring, so the ring itself shows no stall.
func (s *stall) checkLeases(timeout time.Duration) {
	c, known := s.c, s.c.host.cfg.Leases
	if s.lapsed == 0 || c.host.uptime()-s.lapsed < timeout {
		return
	}
	for _, m := range mastership.Downstream(c.q) {
		if known.HeldUntil(m.Node, m.Incarnation) <= known.Now() {
			s.lapsed = c.host.uptime()
			s.drop(m)
			return
		}
	}
}

// checkPace leaves out a mirror that the queue can spare if its links lose packets, or if it has lastingly slowed a queue that
// clients use.
func (s *stall) checkPace() error {
	c := s.c
	for _, m := range c.q.Members {
		if m.State == state.MemberUp && c.host.suspects.IsSpareAndLossy(c.q, m.Node) {
			return s.leaveOut(m, mastership.CauseLossy)
		}
	}
	// held says that the ring was busy for at least half of the time since the last look, and lasting that this was so at enough looks in a
	// row to blame a node.
	load, held, lasting := s.roundTimer.SampleLoad(c.host.uptime(), s.diskWritten)
	s.diskWritten = false
	if !held || s.watchLevel != watchedUsed || !c.host.mayDropSlowMirrors() {
		return nil
	}
	if m, cause := c.host.probes.SlowMirror(c.q, load, lasting); cause != "" {
		return s.leaveOut(m, cause)
	}
	return nil
}

// leaveOut asks the metadata to take a mirror out of the view, if the queue can spare it. The master keeps waiting for that mirror until
// the new view arrives, because nothing may be confirmed without a mirror that the record counts as synchronised.
func (s *stall) leaveOut(m state.Member, cause mastership.Cause) error {
	c := s.c
	now, _ := c.q.Member(m.Node)
	if !c.isActingMaster() || now.State != state.MemberUp || now.JoinIndex != m.JoinIndex || !c.q.CanSpare(m.Node) || s.leaving.Swap(true) {
		return nil
	}
	c.host.suspects.Add(m.Node)
	pause := s.ring.LeaveOut(time.Now(), protocol.NodeID{Name: m.Node, Incarnation: m.Incarnation}, m.JoinIndex, cause)
	c.log.Warn("mirror holds up the queue; leaving it out", "peer", m.Node, "reason", string(cause), "epoch", c.q.Epoch,
		"view", c.q.ViewVersion, "back_in", pause)
	c.submit(&state.LeaveOutMirror{Queue: uint64(c.id), Epoch: c.q.Epoch, Node: m.Node, JoinIndex: m.JoinIndex}, func(err error) {
		if unlessStale(err) != nil {
			c.log.Warn("could not leave a mirror out", "peer", m.Node, "error", err)
		}
		c.do(func() error { // runs after the event with the new record
			s.leaving.Store(false)
			return nil
		})
	})
	return nil
}

// leftOut returns, by node, why mirrors that wait to enter the view were taken out of it. It fills info.Figures.ExcludedMirrors.
func (s *stall) leftOut() (causes map[string]string) {
	for _, m := range s.c.q.Members {
		if m.State != state.MemberJoining {
			continue
		}
		cause := s.ring.Cause(protocol.NodeID{Name: m.Node, Incarnation: m.Incarnation})
		if s.c.host.suspects.IsSpareAndLossy(s.c.q, m.Node) {
			cause = mastership.CauseLossy
		}
		if cause == "" {
			continue
		}
		if causes == nil {
			causes = map[string]string{}
		}
		causes[m.Node] = string(cause)
	}
	return causes
}

// askWatermarks asks all members directly, and concurrently, how many of the master's operations they have. The report of a member that
// does not answer within the limit is not Answered.
func (h *Host) askWatermarks(queue uint64, members []state.Member, limit time.Duration) []mastership.Report {
	ctx, cancel := context.WithTimeout(h.ctx, limit)
	defer cancel()
	reports := make([]mastership.Report, len(members))
	var wg sync.WaitGroup
	for i, m := range members {
		wg.Go(func() {
			if w, err := (Remote{Caller: h.cfg.Peers}).Watermark(ctx, m.Node, queue); err == nil {
				reports[i] = w.report()
			}
		})
	}
	wg.Wait()
	return reports
}

// judge acts on the members' reports about a ring that stands still. It drops the mirror that holds the ring up, or moves the
// master if its own disk does.
func (s *stall) judge(members []state.Member, reports []mastership.Report) error {
	c := s.c
	p, ok := s.progress()
	own := c.watermark()
	verdict, i := s.ring.Decide(p, c.q.ViewVersion, own.report(), reports)
	if !ok || c.host.keepsMirrors() {
		return nil // The copy is not master any more, or the fault has turned out to lie elsewhere.
	}
	switch verdict {
	case mastership.Drop:
		s.drop(members[i])
	case mastership.MoveMaster:
		c.log.Warn("disk of the master's node holds up the queue; handing the master over", "epoch", c.q.Epoch)
		return c.moves.handOver()
	}
	return nil
}

// drop takes a mirror that has stopped the ring out of the view, and keeps it out for a while. Unlike leaveOut, drop does not require that
// the queue can spare the mirror.
func (s *stall) drop(m state.Member) {
	c := s.c
	c.host.suspects.Add(m.Node)
	pause := s.ring.KeepOut(time.Now(), protocol.NodeID{Name: m.Node, Incarnation: m.Incarnation}, m.JoinIndex)
	c.log.Warn("mirror holds up the queue; taking it out of the view", "peer", m.Node, "epoch", c.q.Epoch,
		"view", c.q.ViewVersion, "synchronised", m.Synchronised, "back_in", pause)
	cmd := &state.DropMirror{Queue: uint64(c.id), Node: m.Node, JoinIndex: m.JoinIndex, View: c.q.ViewVersion}
	c.submitOrWarn("could not remove a mirror from the view", cmd) // a refusal is harmless: with a changed view, the ring may make progress
}

// report converts a watermark to what mastership.RingWatch needs.
func (w *Watermark) report() mastership.Report {
	return mastership.Report{Answered: true, Received: w.Received, Persisted: w.Persisted, Sending: w.Sending, Unsaved: w.Window}
}

// watermark returns how many of the master's operations this copy has received and persisted.
func (c *queueCopy) watermark() (w Watermark) {
	if c.replica != nil {
		w.BacklogPosition, w.WritesBacklog = c.replica.WritesBacklog()
	}
	m, ok := c.q.MasterMember()
	if c.ring == nil || c.replica == nil || !ok {
		return w
	}
	w.Missing, w.MayLackMore = c.replica.MissingCount()
	w.Received, w.Persisted = streamOf(c.ring.Group(), mastership.RingMember(m))
	// For the master, Window is the bytes that not all members have received. For a mirror, it is the bytes that it has not both forwarded
	// and persisted.
	st := c.ring.Group().Stats()
	w.Window, w.Limit = st.Held, st.Window
	if m.Node == c.host.cfg.Self.Name {
		w.Window = st.Unstable
	}
	w.Sending = c.ring.Sending()
	return w
}

// streamOf returns how much of a sender's stream of operations this member has received and persisted.
func streamOf(g *gm.Group, sender gm.Member) (received, persisted uint64) {
	for _, s := range g.Senders() {
		if s.Sender == sender {
			return s.Received, s.Persisted
		}
	}
	return 0, 0
}

// isActingMaster says whether this copy is the queue's acting master.
func (c *queueCopy) isActingMaster() bool {
	return c.replica != nil && c.replica.Role() == mirror.Master
}
