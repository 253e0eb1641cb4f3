package queuehost

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"warren/dataplane/base/info/traffic"
	"warren/dataplane/broker/declare"
	"warren/dataplane/broker/queues/copyaccess"
	"warren/dataplane/broker/queues/mastership"
	"warren/dataplane/gm"
	"warren/dataplane/gm/driver"
	"warren/dataplane/mirror"
	"warren/dataplane/mirror/snapshot"
	"warren/dataplane/queue"
	"warren/dataplane/queue/protocol"
	"warren/dataplane/storage/backingqueue"
	"warren/metadata/base/clock"
	"warren/metadata/state"
)

// This file has the event loop of one copy of a queue. HandleEvent passes each event to the queue process or the replica, and EndBatch then
// sends what the whole batch of events has produced. The other files of the package add the parts that queueCopy lists at its end.

// Timeouts and retry intervals of a copy's requests to other nodes and to the metadata.
const (
	callTimeout    = 2 * time.Second
	proposeTimeout = 30 * time.Second
	// retryPause is how long a proposal that failed waits before it is made again.
	retryPause = 100 * time.Millisecond
	// recordConsumerPause is the time between two attempts of recordConsumer.
	recordConsumerPause = 5 * time.Second
	// starvedPause is how long a master waits before it checks again for room on its full disk.
	starvedPause = 200 * time.Millisecond
)

// The events of a copy's actor. Events that are frequent, or that a blocking synchronisation must hold back, have types of their own. All
// others are of the type step.
type (
	evAssign  struct{ q *state.Queue }
	evDeleted struct{}
	evKept    struct{} // the queue is deleted, and its copy stays on disk
	evMessage struct {
		from protocol.NodeID
		m    protocol.Message
	}
	evNodes struct {
		up   []protocol.NodeID
		gone protocol.NodeID // the incarnation that has gone down, if any
	}
	evLinkUp          struct{ node protocol.NodeID }
	evLinkDown        struct{ node protocol.NodeID }
	evDurable         struct{} // the store's watermark has moved
	evWake            struct{} // a timer of the queue process has expired
	evSettings        struct{} // the feature flags, or the holds that protect queues during a restore, have changed
	evLeftMaintenance struct{} // a node has left maintenance, and takes masters again
	evFlush           struct{} // run another batch, because there is more to do

	// step is any other event. An error means that the copy has failed.
	step func() error
)

// queueCopy is this node's copy of one queue, either its master or a mirror. The fields below actor belong to the actor's goroutine, except
// for the atomic ones.
type queueCopy struct {
	host         *Host
	id           backingqueue.ID
	newest       *state.Queue // the last record that was posted, nil once the queue is deleted; guarded by Host.mu
	closedAsKept bool         // an evKept was posted; guarded by Host.mu
	actor        *driver.Actor

	master             atomic.Bool  // the replica is acting master
	durable            atomic.Bool  // an evDurable is in the mailbox
	counted            atomic.Int64 // bytes that this copy has added to Host.usage
	idle               atomic.Pointer[idleFigures]
	mayRememberLetters atomic.Bool                 // It may remember dead letters from other queues, so the sweeper must ask it.
	record             atomic.Pointer[state.Queue] // q, for other goroutines

	log              *slog.Logger
	q                *state.Queue
	replica          *mirror.Replica
	store            *snapshot.Tap  // the replica's storage, wrapped so that backups can watch it
	found, unwritten bool           // as of the opening of the store; see mastership.Disk
	doubted          bool           // see mastership.Remains
	ring             *driver.Member // the replica's membership in the ring, once it has joined
	process          *queue.Process
	lackedLease      bool                         // it is master, and lacked a lease in the last batch
	timeSetInBatch   bool                         // the process has been told the time in this batch
	unseen           mastership.RedeliveryTracker // whether an earlier master may have delivered without this copy's knowledge
	wakeAt           clock.Even                   // when the next evWake is scheduled
	flushAgain       bool                         // something was done after the last Flush
	// failed says that the copy takes no further event, because the incarnation ends or the node's whole store has failed.
	failed bool
	// asked says that somebody has asked for the figures, so they are cached if the queue is idle.
	asked        bool
	failures     traffic.Failures
	purges       uint64             // how many purges RecordPurge has numbered
	second       *secondCopy        // nil until a confirm has waited for a mirror
	predecessor  mirror.Predecessor // see mastership.PredecessorAfter
	visitorNotes copyaccess.Notes
	agenda       agenda

	damage    damage    // retrieves messages that the disk has lost
	defects   defects   // counts violations of the protocols
	failure   failure   // leaves and rejoins the view after the copy has failed
	leases    leases    // decides whether the copy may act as master
	entry     entry     // brings a joining copy into the view
	moves     moves     // carries out planned moves of the master
	stall     stall     // has a mirror dropped that holds up the ring
	syncing   syncing   // drives synchronisations, and keeps clients' events during a blocking one
	transfers transfers // schedules and limits the copying of messages between master and mirror
	letters   letters   // sends dead letters
	permits   permits   // reserves memory for deliveries
	oldest    oldest    // caches facts about the oldest message for the figures
}

// newCopy makes a copy with its actor. The metadata's goroutine is blocked during the call, so the rest of the work is left to prepare.
func newCopy(h *Host, q *state.Queue) *queueCopy {
	c := &queueCopy{host: h, id: backingqueue.ID(q.ID), q: q}
	c.permits.c, c.transfers.c = c, c
	c.record.Store(q)
	c.actor = h.cfg.Rings.NewActor(c)
	return c
}

// prepare makes the queue process and sets up the copy's parts. The actor calls it before the copy's first event.
func (c *queueCopy) prepare() {
	h, q := c.host, c.q
	c.log = h.cfg.Log.With("queue", q.Name, "vhost", q.Vhost)
	c.unseen = mastership.RedeliveryTracker{Self: h.cfg.Self.Name, Crashed: h.cfg.Crashed}
	options := declare.OptionsOf(q, c.argumentsOf(q))
	options.Limits, options.Deaths = h.cfg.QueueLimits, h.cfg.Deaths
	options.Copies, options.Purges, options.Permits = c, c, &c.permits
	options.KeyMemory = h.cfg.Pools.GroupKeys
	c.process = queue.New(options)
	c.leases.init(c)
	c.failure.c, c.entry.c, c.moves.c, c.stall.c, c.syncing.c, c.letters.c = c, c, c, c, c, c
	c.configure()
}

// post hands an event to the actor without waiting. The mailbox needs no limit, because credit and the pace of the metadata bound the
// events. An event is dropped after the actor was closed.
func (c *queueCopy) post(ev any) { _ = c.actor.PostAlways(ev) }

// do posts f to the actor, and does not wait. An error of f makes the copy fail.
func (c *queueCopy) do(f func() error) { c.post(step(f)) }

// ask runs f in the copy's actor, and returns its result. It fails if the copy is closed or has failed. If ctx ends first, f may
// still run later.
func ask[T any](ctx context.Context, c *queueCopy, f func() (T, error)) (T, error) {
	var answer struct {
		v   T
		err error
	}
	err := c.actor.Do(ctx, func() {
		if c.failed {
			answer.err = errFailed
			return
		}
		c.setProcessTime()
		answer.v, answer.err = f()
	})
	if err != nil {
		var none T
		return none, fmt.Errorf("ask this node's copy of a queue: %w", err)
	}
	return answer.v, answer.err
}

// HandleEvent implements driver.Handler. It passes an event to the process or the replica. During a blocking synchronisation, the
// events of the clients' side are kept for later.
func (c *queueCopy) HandleEvent(ev any) {
	if c.failed {
		return
	}
	if c.process == nil {
		c.prepare()
	}
	c.syncing.release()
	c.setProcessTime()
	var err error
	if down, ok := ev.(evLinkDown); ok {
		c.permits.forgetLink(down.node)
		err = c.syncing.linkDown(down.node)
	}
	if err != nil || c.syncing.hold(ev) {
		c.check(err)
		return
	}
	switch ev := ev.(type) {
	case evMessage:
		if !c.mayRememberLetters.Load() {
			c.mayRememberLetters.Store(true)
		}
		c.stall.clientsWaiting = true
		err = c.process.Handle(ev.from, ev.m)
	case evDurable:
		c.durable.Store(false)
		c.stall.diskWritten = true
		if c.replica != nil {
			c.replica.DurableAdvanced()
		}
	case evWake:
		c.wakeAt = 0
		if c.replica != nil {
			c.replica.Retry()
		}
	case evFlush:
	case evAssign:
		err = c.assign(ev.q)
	case evSettings:
		c.configure()
	case evLeftMaintenance:
		c.reconsiderSecondCopy()
		c.moves.reviewPlacement()
	case evDeleted:
		err = c.deleted()
	case evKept:
		c.keep()
	case evNodes:
		err = c.nodesChanged(ev)
	case evLinkUp:
		c.permits.forgetLink(ev.node)
		c.process.LinkUp(ev.node)
	case evLinkDown:
		c.process.LinkDown(ev.node)
	case step:
		err = ev()
	}
	if c.check(err) {
		c.syncing.release()
	}
}

// HandleOutput implements driver.Handler.
func (c *queueCopy) HandleOutput(o gm.Output) {
	if c.replica != nil && !c.failed {
		c.setProcessTime()
		c.check(c.replica.Output(o))
	}
}

// setProcessTime passes the current time to the queue process, only once for each batch because reading the clock costs a system call.
func (c *queueCopy) setProcessTime() {
	if !c.timeSetInBatch {
		c.timeSetInBatch = true
		if c.idle.Load() != nil {
			c.idle.Store(nil)
		}
		c.process.SetTime(c.host.cfg.Clock.Time())
	}
}

// EndBatch implements driver.Handler. It does the work that follows a batch of events: it handles damage, advances a
// synchronisation and a move, and flushes the replica. If the master holds its leases, it then sends the process's deliveries and
// confirms. Last, it arranges when the copy is woken again.
func (c *queueCopy) EndBatch() {
	c.timeSetInBatch = false
	defer c.permits.endBatch()
	defer c.countUsage()
	c.reportNewDefects()
	defer c.transfers.reconcile() // releases a synchronisation that has ended in this batch, for whatever reason
	if c.replica == nil || c.failed {
		return
	}
	if !c.check(c.handleDamage()) || !c.check(c.syncing.step()) || !c.check(c.writeBacklog()) {
		return
	}
	// The leases are checked only now, because the synchronisation reads from the disk, which may take longer than a lease lasts.
	if c.replica.Role() == mirror.Master {
		c.leases.beginBatch()
		defer c.leases.endBatch()
	}
	_ = c.moves.advance() // an abandoned move is logged, and shown in the figures
	c.seekSecondCopy()
	if !c.check(c.replica.Flush()) {
		return
	}
	c.syncing.release()
	if c.replica == nil || c.failed || c.syncing.blocks() {
		return
	}
	// held says that this copy is master and holds its leases, and so may deliver and confirm.
	held := c.replica.Role() == mirror.Master && c.leases.held()
	c.noteTableService(held)
	c.noteOutage(held)
	outs, more, err := c.process.Flush(held, func() bool {
		held = c.leases.check() // check again, because Flush has read from the disk too
		if !held {
			c.log.Warn("lease expired while messages were read: nothing delivered, all nodes attach to the queue again", "epoch", c.q.Epoch)
			c.letters.forget()
		}
		return held
	})
	if !c.check(err) {
		return
	}
	for i := range outs {
		c.performOutput(&outs[i])
	}
	if !c.check(c.letters.report()) || !c.check(c.replica.Flush()) {
		return
	}
	if c.process.PurgeStored() {
		c.dismissReserve()
	}
	c.datePurge()
	c.stall.endBatch()
	if c.replica.Role() == mirror.Master && !held {
		c.host.expired.add(c)
	} else {
		c.setWake()
	}
	if more || c.flushAgain || (held && c.process.NeedsFlush()) {
		c.flushAgain = false
		c.post(evFlush{})
	} else if c.asked {
		c.cacheIdleFigures()
	}
}

// writeBacklog takes the next step of writing the backlog of an altered queue, if one is due.
func (c *queueCopy) writeBacklog() error {
	if c.replica == nil || c.pending(taskWriteBacklog) {
		return nil
	}
	wait, err := c.replica.WriteBacklog()
	switch wait {
	case mirror.BacklogContinues:
		c.after(taskWriteBacklog, 0, onlyWake)
	case mirror.BacklogLacksRoom:
		c.after(taskWriteBacklog, time.Second, onlyWake)
	}
	return err
}

// setWake schedules the copy's next evWake: when the queue process wants it, or after starvedPause while publishes wait for room
// on the disk.
func (c *queueCopy) setWake() {
	at := c.process.NextWakeTime()
	if at != 0 { // Work that is overdue is retried a moment later, not at once.
		at = max(at, c.host.cfg.Clock.Time()+1)
	}
	if c.replica.IsWaitingForDisk() { // publishes wait for room on the disk
		c.moves.leaveFullDisk()
		soon := c.host.cfg.Clock.Time().Add(starvedPause.Milliseconds())
		if c.wakeAt > 0 && c.wakeAt <= soon {
			return
		}
		at = soon
	}
	if at != c.wakeAt {
		c.wakeAt = at
		c.host.wakeTimers.Set(c, at)
	}
}

// performOutput performs one output of the queue process: a message to a node's clients, a dead letter, or a proposal to the metadata.
func (c *queueCopy) performOutput(o *queue.Output) {
	switch o.Kind {
	case queue.ToNode:
		room := c.host.cfg.Clients.Send(c.id, o.Node, o.Message)
		c.permits.noteLink(o.Node, room)
		if c.process.SetLinkRoom(o.Node, room) {
			c.flushAgain = true
		}
	case queue.FirstConsumer:
		c.recordConsumer()
	case queue.DeadLetter:
		c.letters.send(&o.Letter)
	case queue.LettersConfirmed:
		c.letters.out.Confirm(o.Positions)
	case queue.LastConsumerGone:
		c.autoDelete()
	case queue.Unused:
		q := c.q
		c.proposeInBackground("delete an unused queue", func(ctx context.Context) error {
			err := c.host.cfg.Clients.DeleteUnused(ctx, q)
			if errors.Is(err, ErrNotDeleted) {
				return nil
			}
			return err
		})
	}
}

// recordConsumer records in the metadata that this auto-delete queue has had a consumer, so that the next master deletes the queue if the
// consumer dies together with this master. The queue process asks only once in a master's term, so a failed proposal is repeated here.
func (c *queueCopy) recordConsumer() {
	q, due := c.q, c.expect(taskRecordConsumer)
	again := infallible(func() {
		if c.isActingMaster() && !c.q.HadConsumers && c.process.Counters().Consumers > 0 {
			c.recordConsumer()
		}
	})
	c.proposeInBackground("record that the queue had a consumer", func(ctx context.Context) error {
		err := c.host.cfg.Clients.NoteConsumer(ctx, q)
		due(infallible(func() {
			if err != nil {
				c.after(taskRecordConsumer, recordConsumerPause, again)
			}
		}))
		return err
	})
}

// proposeInBackground runs f, which changes the metadata, outside the actor and with a timeout. A failure is only logged, as "could not "
// followed by what.
func (c *queueCopy) proposeInBackground(what string, f func(context.Context) error) {
	c.host.backgroundProposals.Go(func() {
		ctx, cancel := c.host.cfg.Stalls.WithTimeout(c.host.ctx, proposeTimeout)
		defer cancel()
		if err := f(ctx); err != nil && c.host.ctx.Err() == nil {
			c.log.Warn("could not "+what, "error", err)
		}
	})
}

// wrap adds the queue's name and virtual host to an error.
func (c *queueCopy) wrap(err error) error {
	return fmt.Errorf("queue '%s' in vhost '%s': %w", c.q.Name, c.q.Vhost, err)
}
