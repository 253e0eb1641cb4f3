package queuehost

import (
	"slices"
	"time"

	"warren/dataplane/broker/mastership"
	"warren/metadata/state"
)

// entry brings a copy into the view that the queue's record has a place for: as a mirror of the master, or, if the queue is down, as
// its next master.
type entry struct {
	c       *queueCopy
	offered string      // the master's node, while the copy is offered to it
	timer   *time.Timer // of the next attempt to recover the queue
	attempt uint64      // grows with each record
}

func (e *entry) start() error {
	c, q := e.c, e.c.q
	if q.Status == state.QueueDown {
		return e.recover()
	}
	master, ok := q.MasterMember()
	if !ok || master.Node == c.host.cfg.Self.Name {
		return nil
	}
	// Once it has joined, nothing on its disk would tell that it came back with less than the record vouches for.
	if m, _ := q.Member(c.host.cfg.Self.Name); q.InReserve(m.Node) && !(c.found && c.replica.Intact()) {
		e.proposeRecovery(0, damageReport(q, m))
		return nil
	}
	e.offered = master.Node
	c.host.offers.add(master.Node, c)
	return nil
}

// stop ends what an older record began.
func (e *entry) stop() {
	e.attempt++
	if e.offered != "" {
		e.c.host.offers.remove(e.offered, e.c)
		e.offered = ""
	}
	if e.timer != nil {
		e.timer.Stop()
		e.timer = nil
	}
}

// recover proposes that this copy continues a queue that is down, from its own disk: the last master at once, another member of the
// last synchronised set when the last master has not come back for a while (docs/design/metadata.md, Promotion). A copy that does not
// have what the record vouches for says so instead, unless it is the last one and knows what it lacks.
func (e *entry) recover() error {
	c := e.c
	if self := c.host.cfg.Self.Name; c.q.Vouches(self) && c.q.OthersUnwritten(self) {
		if err := c.replica.AcceptDamage(); err != nil {
			return err
		}
	}
	if c.found && c.q.InReserve(c.host.cfg.Self.Name) {
		if err := c.replica.AcceptReserve(); err != nil {
			return err
		}
	}
	noted := c.host.enabled(state.FeatureUnwritten)
	last, waits := mastership.UnwrittenTurn(c.q, c.host.cfg.Self.Name, noted)
	if c.unwritten && waits {
		return nil
	}
	whole := (c.found || c.unwritten && last) && c.replica.Synchronised()
	cmd, wait := recovery(c.q, c.host.cfg.Self.Name, whole, c.host.cfg.RecoveryWait)
	if cmd == nil {
		return nil
	}
	if report, ok := cmd.(*state.MirrorUnsynchronised); ok && noted {
		report.Unwritten, report.Written = c.unwritten && !last && !c.q.Written, c.store.Stats().Messages > 0
		report.UnlessLast = c.found && c.replica.KnowsItsDamage() && c.host.enabled(state.FeatureRelease3)
	}
	if wait > 0 {
		c.log.Warn("queue is down; this copy takes over unless the last master returns", "peer", c.q.Master, "after", wait)
	}
	e.proposeRecovery(wait, cmd)
	return nil
}

// recovery decides what the copy on node self, which has a place in q, proposes about q, which is down, and after what wait; nil: nothing.
// whole says whether the copy has all that it vouched for.
func recovery(q *state.Queue, self string, whole bool, recoveryWait time.Duration) (cmd state.Command, wait time.Duration) {
	vouched := func(node string) bool {
		return slices.ContainsFunc(q.LastSynchronised, func(p state.Place) bool { return p.Node == node })
	}
	m, ok := q.Member(self)
	switch {
	case !ok || !vouched(self):
		return nil, 0
	case !whole:
		return damageReport(q, m), 0
	case q.Type.ByMajority() && q.MembersUp() >= q.MinCopies() && !masterIsUp(q): // they can confirm without it
	case q.Master != self && vouched(q.Master) && !q.IsUnwritten(q.Master): // one that came back with nothing does not count
		wait = recoveryWait
	}
	return &state.RecoverQueue{Queue: q.ID, Epoch: q.Epoch, Node: m.Node, Incarnation: m.Incarnation}, wait
}

func masterIsUp(q *state.Queue) bool {
	m, ok := q.Member(q.Master)
	return ok && m.State != state.MemberAway
}

// damageReport takes back what the record says of a member's copy.
func damageReport(q *state.Queue, m state.Member) state.Command {
	return &state.MirrorUnsynchronised{
		Queue: q.ID, Node: m.Node, Incarnation: m.Incarnation, JoinIndex: m.JoinIndex, Reason: "its copy on disk is missing or damaged",
	}
}

// proposeRecovery proposes cmd after a wait, and again until the record changes.
func (e *entry) proposeRecovery(wait time.Duration, cmd state.Command) {
	c, attempt := e.c, e.attempt
	after := func(wait time.Duration) {
		c.do(func() error {
			if e.attempt == attempt {
				e.proposeRecovery(wait, cmd)
			}
			return nil
		})
	}
	if wait > 0 {
		e.timer = time.AfterFunc(wait, func() { after(0) })
		return
	}
	c.submit(cmd, func(err error) {
		if unlessStale(err) != nil { // otherwise the record has changed, or is about to: assign sees it
			c.log.Warn("could not propose the recovery of the queue", "error", err)
			after(time.Second)
		}
	})
}
