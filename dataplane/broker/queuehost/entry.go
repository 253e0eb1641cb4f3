package queuehost

import (
	"context"
	"encoding/binary"
	"slices"
	"time"

	"warren/metadata/state"
)

// How often a copy that waits to enter the view offers itself again.
const (
	offerMin = 50 * time.Millisecond
	offerMax = 2 * time.Second
)

// entry brings a copy into the view that the queue's record has a place for: as a mirror of the master, or, if the queue is down, as
// its next master.
type entry struct {
	c      *queueCopy
	cancel context.CancelFunc // of what is under way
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
	ctx, cancel := context.WithCancel(c.host.ctx)
	e.cancel = cancel
	// Once it has joined, nothing on its disk would tell that it came back with less than the record vouches for.
	if m, _ := q.Member(c.host.cfg.Self.Name); q.InReserve(m.Node) && !(c.found && c.replica.Intact()) {
		c.host.tasks.Go(func() { e.proposeRecovery(ctx, 0, damageReport(q, m)) })
		return nil
	}
	c.host.tasks.Go(func() { e.offer(ctx, master.Node) })
	return nil
}

// stop ends what an older record began.
func (e *entry) stop() {
	if e.cancel != nil {
		e.cancel()
		e.cancel = nil
	}
}

// offer tells the master's node that this copy is open, until the record changes.
func (e *entry) offer(ctx context.Context, master string) {
	c := e.c
	body := binary.AppendUvarint(nil, uint64(c.id))
	for pause := offerMin; ctx.Err() == nil; pause = min(2*pause, offerMax) {
		call, cancel := context.WithTimeout(ctx, callTimeout)
		_, err := c.host.cfg.Peers.Call(call, master, callOffer, body)
		cancel()
		if err != nil && ctx.Err() == nil {
			c.log.Debug("master has not added this copy to its view yet", "peer", master, "error", err)
		}
		select {
		case <-time.After(pause):
		case <-ctx.Done():
		}
	}
}

// recover proposes that this copy continues a queue that is down, from its own disk: the last master at once, another member of the
// last synchronised set when the last master has not come back for a while (docs/design/metadata.md, Promotion). A copy that does not
// have what the record vouches for says so instead, unless it is the last one and knows what it lacks.
func (e *entry) recover() error {
	c := e.c
	if last := c.q.LastSynchronised; len(last) == 1 && last[0].Node == c.host.cfg.Self.Name {
		if err := c.replica.AcceptDamage(); err != nil {
			return err
		}
	}
	if c.found && c.q.InReserve(c.host.cfg.Self.Name) {
		if err := c.replica.AcceptReserve(); err != nil {
			return err
		}
	}
	cmd, wait := recovery(c.q, c.host.cfg.Self.Name, c.found && c.replica.Synchronised(), c.host.cfg.RecoveryWait)
	if cmd == nil {
		return nil
	}
	if wait > 0 {
		c.log.Warn("queue is down; this copy takes over unless the last master returns", "peer", c.q.Master, "after", wait)
	}
	ctx, cancel := context.WithCancel(c.host.ctx)
	e.cancel = cancel
	c.host.tasks.Go(func() { e.proposeRecovery(ctx, wait, cmd) })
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
	case q.Master != self && vouched(q.Master): // one that came back without what it had does not count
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

func (e *entry) proposeRecovery(ctx context.Context, wait time.Duration, cmd state.Command) {
	c := e.c
	for pause := wait; ; pause = time.Second {
		select {
		case <-time.After(pause):
		case <-ctx.Done():
			return
		}
		err := c.host.propose(ctx, cmd)
		if unlessStale(err) == nil || ctx.Err() != nil {
			return // the record has changed, or is about to: assign sees it
		}
		c.log.Warn("could not propose the recovery of the queue", "error", err)
	}
}
