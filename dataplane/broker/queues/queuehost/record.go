package queuehost

import (
	"bytes"
	"context"
	"errors"
	"fmt"

	"warren/dataplane/broker/declare"
	"warren/dataplane/broker/queues/mastership"
	"warren/dataplane/door"
	"warren/dataplane/gm/driver"
	"warren/dataplane/mirror"
	"warren/dataplane/mirror/snapshot"
	"warren/dataplane/queue"
	"warren/dataplane/storage/backingqueue"
	"warren/metadata/state"
)

// This file makes a node's copy of a queue follow the queue's record in the metadata, and opens, closes and deletes the copy. "The repair"
// is what follows an error: the copy is closed, and later opened again (failure.go).

// argumentsOf decodes a queue's arguments. Other copies may share the table. Unreadable arguments are logged, and have no effect.
func (c *queueCopy) argumentsOf(q *state.Queue) door.Table {
	args, err := c.host.arguments.read(q.Arguments)
	if err != nil {
		c.log.Error("cannot read the queue's arguments; they have no effect", "error", err)
	}
	return args
}

// configure gives the queue process the settings that follow from the queue's arguments, its policies, the feature flags, and the holds
// that protect queues during a restore or an adoption.
func (c *queueCopy) configure() {
	settings := declare.SettingsOf(c.q, c.argumentsOf(c.q))
	if c.q.IsTable() {
		c.host.limitTable(c.q.Name, &settings.Settings)
	}
	bounded := (settings.MaxLength.Set || settings.MaxBytes.Set) && !state.IsHoldingQueue(c.q.Name)
	// A hold matters only to a queue that can drop messages or be deleted by its own rules, and to a quorum queue. Sealing a cluster for a
	// switch to its standby closes all consumers, and the hold keeps a quorum queue from counting that as a failed delivery attempt.
	if bounded || settings.Expires.Set || c.q.AutoDelete || c.q.DeclaredType() == state.Quorum {
		settings.Held = c.host.Holds().Of(c.q)
	}
	c.letters.to = settings.DeadLetters
	settings.CountDeliveries = settings.Retry.Attempts != nil || c.q.DeclaredType().ByMajority()
	settings.Reserve, settings.Paused = len(c.q.Reserve) > 0, c.q.Paused
	settings.Dismissible = c.reserveIsDismissible()
	// While an adoption moves all of the queue's messages away, neither a pause nor a delayed retry may hold them back.
	if (settings.Paused || settings.Retry.Max > 0) && c.host.Holds().IsDrainedByAdoption(c.q) {
		settings.Paused, settings.Retry = false, queue.Retry{Attempts: settings.Retry.Attempts}
	}
	c.process.Configure(settings.Settings)
}

// assign brings the copy in line with the queue's new record in the metadata. A copy that the record does not list as a member is deleted.
// A copy that has left the view is closed and opened again, and then tries to enter anew. For a member of the
// view, the replica gets the record. If the record makes it master, it starts to wait until the old master's leases have expired.
func (c *queueCopy) assign(q *state.Queue) error {
	c.unseen.Note(c.q, q) // notes whether a master may have made deliveries unknown here
	if c.q.Status == state.QueueRunning && q.Status == state.QueueDown {
		c.entry.noteDown()
	}
	if !bytes.Equal(c.q.Arguments, q.Arguments) {
		c.process.Alter(declare.OptionsOf(q, c.argumentsOf(q)))
	}
	c.predecessor = mastership.PredecessorAfter(c.predecessor, c.q, q)
	c.q = q
	c.record.Store(q)
	c.configure()
	c.leases.required.Assign(q)
	c.entry.stop()
	self := c.host.cfg.Self
	m, ok := q.Member(self.Name)
	if !ok {
		return c.depart()
	}
	c.doubted = false // a member's messages are compared with the master's instead
	if m.Incarnation != self.Incarnation || m.State == state.MemberAway {
		return nil // the record is about an earlier or a later incarnation of this node
	}
	if c.pending(taskRepair) {
		return nil // the repair will open the copy
	}
	// A replica that has been in the view cannot enter it again, so it is closed if the member is joining or has joined anew.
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
		return c.entry.start()
	}
	c.process.SetInSync(mastership.InSync(q))
	if q.HadConsumers {
		c.process.HadConsumers()
	}
	a := mastership.Assignment(q)
	// MissedPreviousEpoch is set unless this copy followed the previous epoch's master until the queue went down.
	a.Sync, a.MissedPreviousEpoch = c.syncing.policy(q), !c.entry.followedUntilDown(q.Epoch-1)
	// With TwoDisks, a persistent message is confirmed only when a mirror has it too, as long as some node can take a mirror (second.go).
	a.TwoDisks = q.ConfirmsOnTwoDisks()
	a.OrdersGroups = declare.OrdersGroups(q)
	a.Predecessor, a.ReleasesHolders = c.predecessor, len(a.Holders) > 0 && c.host.featureEnabled(state.FeatureRelease9)
	a.Late, _ = q.LateCopyAt(self.Name, c.replica.History().Epoch)
	c.reconsiderSecondCopy()
	if err := c.replica.Assign(a); err != nil {
		return err
	}
	if c.replica.Role() == mirror.Promoting {
		c.leases.awaitGrants()
	}
	c.moves.end()
	c.moves.reviewPlacement()
	return nil
}

// nodesChanged tells the process which nodes are up, and forgets the leases, pauses and origins of an incarnation that is gone.
func (c *queueCopy) nodesChanged(ev evNodes) error {
	if err := c.process.SetNodes(ev.up); err != nil {
		return err
	}
	c.reconsiderSecondCopy()
	c.leases.required.CancelAdmission(ev.gone)
	c.stall.ring.Forget(ev.gone)
	if c.replica != nil && ev.gone.Name != "" {
		return c.replica.NodeDown(ev.gone.Name, ev.gone.Incarnation)
	}
	return nil
}

// depart deletes this node's copy, because the queue's record no longer lists it. mastership.Depart decides what is done first for
// messages that the queue may lack.
func (c *queueCopy) depart() error {
	if len(c.q.FormerLateCopies) > 0 { // only the open copy knows its epoch
		if err := c.open(); err != nil {
			return err
		}
	}
	remains := mastership.Remains{Doubted: c.doubted}
	if c.replica != nil {
		remains.MayHoldLost, remains.Epoch = c.replica.MayHoldLostMessages(), c.replica.History().Epoch
	}
	plan := mastership.Depart(c.q, c.host.cfg.Self.Name, remains)
	if plan.AskReadmission {
		if asked, err := c.askForReadmission(); asked || err != nil {
			return err
		}
	}
	if plan.QuarantineEnd != nil {
		if err := c.open(); err != nil {
			return err
		}
		if err := c.replica.QuarantineLateEnd(*plan.QuarantineEnd); err != nil {
			return err
		}
	}
	if plan.QuarantineAll {
		if err := c.quarantineAll(); err != nil {
			return err // the repair tries again
		}
		c.doubted = false
	}
	if err := c.open(); err != nil {
		return err
	}
	return c.end(c.replica.Delete())
}

// deleted deletes this node's copy, because the queue was deleted.
func (c *queueCopy) deleted() error {
	c.recordEndWithExchange()
	c.failure.deleted = true
	c.letters.abandon()
	c.entry.stop()
	if err := c.open(); err != nil {
		return err
	}
	if err := c.end(c.replica.Assign(mirror.Assignment{Status: mirror.Deleted})); err != nil {
		return err
	}
	c.host.cfg.Rings.Forget(c.q.ID)
	return nil
}

// end ends a copy that has been deleted. err is the result of the deletion. If that has failed, end only returns the error, and the repair
// tries again.
func (c *queueCopy) end(err error) error {
	if err != nil {
		return err // the repair tries again
	}
	c.release()
	c.host.forget(c)
	return nil
}

// release releases the resources of a copy whose replica has ended, and closes its actor.
func (c *queueCopy) release() {
	c.stall.setWatchLevel(notWatched)
	c.resign()
	c.host.wakeTimers.Set(c, 0)
	c.master.Store(false)
	c.replica = nil
	c.countUsage()
	c.transfers.reconcile()
	c.permits.close()
	c.cancelAll()
	c.actor.Close()
}

// resign ends the queue process's term as master.
func (c *queueCopy) resign() {
	c.process.Resign()
	c.letters.forget()
}

// open opens the copy's store and makes its replica, unless the copy is open. If the replica's stored state cannot be read, the
// messages are set aside, and the copy begins empty and damaged.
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
			"perhaps_more", recovery.MayHaveLostMore, "detail", recovery.Detail)
	}
	if c.replica, err = c.newReplica(recovery); err == nil {
		return nil
	}
	// The messages may be intact, but the state that says where they belong is not, nor is the record of earlier losses.
	recovery = backingqueue.Recovery{Found: true, Damaged: true, MayHaveLostMore: true, Lost: uint64(c.store.Stats().Messages)}
	c.log.Error("this node's copy of the queue cannot be read; it is set aside, and begins empty", "messages", recovery.Lost, "error", err)
	if _, err = (env{c}).SetAside(mirror.Quarantine{Why: "its state cannot be read: " + err.Error()}); err != nil {
		return err
	}
	c.replica, err = c.newReplica(recovery)
	return err
}

// newReplica makes the replica on the opened store. r is what the store found when it was opened.
func (c *queueCopy) newReplica(r backingqueue.Recovery) (*mirror.Replica, error) {
	self := c.host.cfg.Self
	return mirror.New(mirror.Config{
		Calendar: env{c},
		Queue:    c.id, VHost: c.q.Vhost, Name: c.q.Name, Node: self.Name, Incarnation: self.Incarnation,
		Durable: c.q.Durable, Log: c.q.Type == state.Stream,
		Store: c.store, Recovery: r, Outdated: r.Found && c.outdated(), Env: env{c}, Gate: &c.transfers, MayFill: c.transfers.mayFill,
		Limits: &c.host.cfg.MirrorLimits,
	})
}

// outdated says whether the node has run on another store since this copy was last in its queue's view.
func (c *queueCopy) outdated() bool {
	m, _ := c.q.Member(c.host.cfg.Self.Name)
	return c.host.cfg.OutdatedBefore != nil && m.JoinIndex < c.host.cfg.OutdatedBefore()
}

// openStore opens the copy's store, and sets found and unwritten. An unwritten copy, in which nothing was ever stored, is reported to the
// replica as found, since it lacks nothing.
func (c *queueCopy) openStore() (backingqueue.Recovery, error) {
	opened, recovery, err := c.host.cfg.Store.Open(c.id, backingqueue.Options{
		Durable: c.q.Durable, OnDurable: env{c}.onDurable, OnDamage: c.onDamage,
	})
	if err != nil {
		return recovery, fmt.Errorf("open this node's copy of queue '%s' in vhost '%s': %w", c.q.Name, c.q.Vhost, err)
	}
	// No persistent message is confirmed before it is on this disk. So an empty store is a complete copy of a queue that never stored
	// anything, provided that nothing else explains why the store is empty. The conditions below rule out the other explanations: damage, a
	// store that has lost data since the copy was trusted, quarantined messages, an outdated disk, and a copy that the store gave up while
	// its queue was deleted (mayBeGivenUp).
	mayBeGivenUp := c.q.Undeletions > 0 && !recovery.Found
	since, vouches := mastership.VouchesSince(c.q, c.host.cfg.Self.Name)
	c.unwritten = vouches && c.q.Durable && !recovery.Damaged && isBlankStore(opened) && c.host.cfg.Store.CompleteSince(since) &&
		!c.host.cfg.Store.WasSetAside(c.id) && !c.outdated() && !mayBeGivenUp
	recovery.Found = recovery.Found && !c.unwritten
	c.store, c.found = snapshot.NewTap(opened, func() bool { return c.replica != nil && c.replica.IsComplete() }), recovery.Found
	recovery.Found = recovery.Found || c.unwritten
	return recovery, nil
}

// isBlankStore says whether a copy has stored nothing, not even its first epoch.
func isBlankStore(q backingqueue.Queue) bool { return len(q.Meta()) == 0 && q.Stats().NextSeq <= 1 }

// closeStore closes the replica. Its messages stay on disk.
func (c *queueCopy) closeStore() error {
	c.resign()
	r := c.replica
	c.replica = nil
	c.leases.granted = 0 // Ask for the grants again, because the next replica may be master of the same view and lacks the answer.
	c.transfers.reconcile()
	if r == nil {
		return nil
	}
	return r.Close()
}

// shutDown closes the copy when the node's incarnation ends. Its messages stay on disk.
func (c *queueCopy) shutDown(ctx context.Context) error {
	var closing error
	err := c.actor.Do(ctx, func() {
		c.entry.stop()
		c.stall.setWatchLevel(notWatched)
		c.failed = true
		c.host.wakeTimers.Set(c, 0)
		c.permits.close()
		closing = c.closeStore()
		c.cancelAll()
	})
	c.actor.Close()
	if errors.Is(err, driver.ErrClosed) {
		err = nil // the copy has already ended by itself
	}
	return errors.Join(err, closing)
}
