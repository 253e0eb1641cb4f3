package queuehost

import (
	"context"
	"errors"
	"fmt"

	"warren/dataplane/backingqueue"
	"warren/dataplane/broker/declare"
	"warren/dataplane/broker/mastership"
	"warren/dataplane/gm"
	"warren/dataplane/gm/driver"
	"warren/dataplane/mirror"
	"warren/metadata/state"
)

// configure tells the queue process what arguments and policies say now.
func (c *queueCopy) configure() {
	settings := declare.SettingsOf(c.q, c.args)
	c.letters.to = settings.DeadLetters
	c.process.Configure(settings.Settings)
}

// assign brings the copy in line with the queue's record.
func (c *queueCopy) assign(q *state.Queue) error {
	if c.followsStray(c.q, q) || c.recoversAfterCrash(q) {
		c.strayIn = q.Epoch
	}
	c.departed.Note(c.q, q)
	c.q = q
	c.configure()
	c.leases.need.Assign(q)
	c.entry.stop()
	self := c.host.cfg.Self
	m, ok := q.Member(self.Name)
	if !ok {
		return c.leave()
	}
	if m.Incarnation != self.Incarnation || m.State == state.MemberAway {
		return nil // the record is of an earlier or a later incarnation
	}
	if c.failure.on {
		return nil // repair follows
	}
	if c.replica != nil && c.replica.Role() != mirror.Idle &&
		(m.State == state.MemberJoining || c.replica.Self().JoinIndex != m.JoinIndex) {
		if err := c.closeStore(); err != nil {
			return err
		}
	}
	if err := c.open(); err != nil {
		return err
	}
	if m.State == state.MemberJoining {
		c.entry.start()
		return nil
	}
	c.process.SetInSync(mastership.InSync(q))
	if q.HadConsumers {
		c.process.HadConsumers()
	}
	a := assignment(q)
	a.Sync = c.syncing.policy(q)
	if err := c.replica.Assign(a); err != nil {
		return err
	}
	if c.replica.Role() == mirror.Promoting {
		c.leases.awaitGrants()
	}
	c.moves.end()
	c.moves.review()
	return nil
}

// recoversAfterCrash says whether a record has this node go on with a queue that was down, from a disk that may lack which messages were
// delivered last.
func (c *queueCopy) recoversAfterCrash(q *state.Queue) bool {
	return c.host.cfg.Crashed && q.Master == c.host.cfg.Self.Name && q.Status == state.QueueRunning && len(q.LastSynchronised) > 0
}

// followsStray says whether a record names another master after one whose last deliveries may have been told to nobody. That is so if
// its end is not proved: it may have gone on for as long as its leases lasted. It is also so if it left before the ring could get over
// the loss of a member whose end is not proved: that one may have been cut off, and have passed nothing on.
func (c *queueCopy) followsStray(was, now *state.Queue) bool {
	cfg := &c.host.cfg
	for _, m := range was.Members {
		if m.State == state.MemberUp && m.Node != was.Master && !mastership.InView(now, m) && c.host.unproved(m) {
			c.brokenUntil = cfg.Leases.Now() + cfg.Lease
		}
	}
	before, ok := was.Member(was.Master)
	if !ok || now.Master == was.Master || was.Master == cfg.Self.Name {
		return false
	}
	return c.host.unproved(before) || !mastership.InView(now, before) && cfg.Leases.Now() < c.brokenUntil
}

// unproved says whether a member's node was given up without a proof that its process has ended.
func (h *Host) unproved(m state.Member) (unproved bool) {
	h.cfg.Metadata.View(func(s *state.State) {
		n, known := s.Node(m.Node)
		unproved = known && (n.Replaced == m.Incarnation || n.Incarnation == m.Incarnation && !n.Status.Up() && !n.Fenced)
	})
	return unproved
}

// assignment is what the replica needs of the queue's record.
func assignment(q *state.Queue) mirror.Assignment {
	a := mirror.Assignment{
		Mirrored: q.Mirrored(), Status: mirror.Running, Epoch: q.Epoch, LastLossEpoch: q.LastLossEpoch,
		Recovering: len(q.LastSynchronised) > 0, View: gm.View{Version: q.ViewVersion},
	}
	if q.Status == state.QueueDown {
		a.Status, a.Recovering = mirror.Down, false
	}
	for _, m := range q.Members {
		if m.State != state.MemberUp {
			continue
		}
		a.View.Members = append(a.View.Members, ringMember(m))
		a.Synchronised = append(a.Synchronised, m.Synchronised)
		if m.Node == q.Master {
			a.Master = ringMember(m)
		}
	}
	return a
}

func ringMember(m state.Member) gm.Member {
	return gm.Member{Node: m.Node, Incarnation: m.Incarnation, JoinIndex: m.JoinIndex}
}

func (c *queueCopy) nodesChanged(ev evNodes) error {
	for _, node := range ev.up {
		c.limit(node)
	}
	if err := c.process.SetNodes(ev.up); err != nil {
		return err
	}
	c.leases.need.Dismiss(ev.gone)
	c.stall.ring.Forget(ev.gone)
	if c.replica != nil && ev.gone.Name != "" {
		return c.replica.NodeDown(ev.gone.Name, ev.gone.Incarnation)
	}
	return nil
}

// leave deletes this node's copy: the record has no place for it.
func (c *queueCopy) leave() error {
	if err := c.open(); err != nil {
		return err
	}
	return c.end(c.replica.Delete())
}

func (c *queueCopy) deleted() error {
	c.failure.deleted = true
	c.entry.stop()
	if err := c.open(); err != nil {
		return err
	}
	return c.end(c.replica.Assign(mirror.Assignment{Status: mirror.Deleted}))
}

// end closes the actor after the copy was deleted.
func (c *queueCopy) end(err error) error {
	if err != nil {
		return err // it is tried again
	}
	c.failure.stop()
	c.resign()
	c.host.wakes.set(c, 0)
	c.master.Store(false)
	c.replica = nil
	c.syncing.count()
	c.host.forget(c)
	c.actor.Close()
	return nil
}

// resign ends the queue process's term.
func (c *queueCopy) resign() {
	c.process.Resign()
	c.letters.forget()
}

// open opens the copy's store and makes its replica, unless that was done.
func (c *queueCopy) open() error {
	if c.replica != nil {
		return nil
	}
	recovery, err := c.openStore()
	if err != nil {
		return err
	}
	if recovery.Damaged {
		c.log.Error("copy lost messages on disk; if another copy has them, they are sent from there", "messages_lost", recovery.Lost,
			"perhaps_more", recovery.More, "detail", recovery.Detail)
	}
	if c.replica, err = c.newReplica(recovery); err == nil {
		return nil
	}
	// The messages may be whole, but not what tells where they belong.
	recovery = backingqueue.Recovery{Found: true, Damaged: true, Lost: uint64(c.store.Stats().Messages)}
	c.log.Error("this node's copy of the queue cannot be read; it is set aside, and begins empty", "messages", recovery.Lost, "error", err)
	if c.store, err = (env{c}).SetAside("its state cannot be read: " + err.Error()); err != nil {
		return err
	}
	c.replica, err = c.newReplica(recovery)
	return err
}

func (c *queueCopy) newReplica(r backingqueue.Recovery) (*mirror.Replica, error) {
	self := c.host.cfg.Self
	return mirror.New(mirror.Config{
		Queue: c.id, VHost: c.q.Vhost, Name: c.q.Name, Node: self.Name, Incarnation: self.Incarnation,
		Durable: c.q.Durable, Store: c.store, Recovery: r, Env: env{c},
	})
}

func (c *queueCopy) openStore() (backingqueue.Recovery, error) {
	opened, recovery, err := c.host.cfg.Store.Open(c.id, backingqueue.Options{
		Durable: c.q.Durable, OnDurable: c.onDurable, OnDamage: func() { c.do(c.diskDamaged) },
	})
	if err != nil {
		return recovery, fmt.Errorf("open this node's copy of queue '%s' in vhost '%s': %w", c.q.Name, c.q.Vhost, err)
	}
	c.store, c.found = opened, recovery.Found
	return recovery, nil
}

// diskDamaged is called after the store has found out that the disk lost messages.
func (c *queueCopy) diskDamaged() error {
	if c.replica == nil {
		return nil
	}
	return c.replica.DiskDamaged()
}

// onDurable is called by the store's goroutine.
func (c *queueCopy) onDurable(backingqueue.LSN) {
	if !c.durable.Swap(true) {
		c.post(evDurable{})
	}
}

// closeStore ends the replica; its content stays on disk.
func (c *queueCopy) closeStore() error {
	c.resign()
	r := c.replica
	c.replica = nil
	c.syncing.count()
	if r == nil {
		return nil
	}
	return r.Close()
}

// shut ends the copy with the incarnation; its content stays on disk.
func (c *queueCopy) shut(ctx context.Context) error {
	var closing error
	err := c.actor.Do(ctx, func() {
		c.entry.stop()
		c.failure.stop()
		c.failed = true
		c.host.wakes.set(c, 0)
		closing = c.closeStore()
	})
	c.actor.Close()
	if errors.Is(err, driver.ErrClosed) {
		err = nil // it ended by itself
	}
	return errors.Join(err, closing)
}
