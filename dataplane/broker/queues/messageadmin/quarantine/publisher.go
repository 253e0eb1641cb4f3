package quarantine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"warren/dataplane/broker/cluster/proposer"
	"warren/dataplane/broker/queues/queueproxy"
	"warren/dataplane/door"
	"warren/dataplane/exchange"
	"warren/dataplane/message"
	"warren/dataplane/message/property"
	"warren/dataplane/mirror"
	"warren/dataplane/queue/selection"
	"warren/dataplane/storage/backingqueue"
	"warren/dataplane/storage/store"
	"warren/metadata/base/retry"
	"warren/metadata/state"
)

// publisher publishes one set of quarantined messages as a client's channel would, and marks in the set which messages are confirmed.
// Either the node gives the set back to the queue that it is owed to (Request.owedTo is not 0), or an operator salvages it to a queue or an
// exchange.
type publisher struct {
	cfg     *Config
	up      Incarnation
	aside   *store.QuarantineReader
	to      Request
	target  string // names the destination in errors
	out     *queueproxy.Publisher
	scratch exchange.Scratch

	pending []pending
	bytes   int
	rooms   map[uint64]*remainingRoom // by queue ID
	// spared is how many more bytes of an owed set the queue's nodes can spare in this batch; see takeSpace.
	spared int64
	next   messageSize // of the last message for which room was sought
}

// messageSize is the room that a message needs: body under its queue's length limits, and stored on the queue's nodes.
type messageSize struct{ body, stored int64 }

// remainingRoom is the room of a queue as last measured, less what was published since.
type remainingRoom struct {
	room                 *selection.Room
	selection.RoomWaiter // decides how long to wait for consumers to make room
}

// pending is a message that is not yet marked as published in the set. seq is the number of its publish, or 0 if the message was skipped.
type pending struct{ seq, position uint64 }

// newPublisher opens a channel for the set: a give-back channel for an owed set, and an operator's channel for a salvage.
func newPublisher(cfg *Config, up Incarnation, aside *store.QuarantineReader, to Request, target string) *publisher {
	open := up.Proxies.NewGiveBackChannel
	if to.owedTo == 0 {
		// With spare, a full queue refuses the messages instead of dropping its oldest. That is not asked of an exchange, which may route
		// to a history queue that is meant to drop its oldest messages.
		spare := !to.AllowOverflow && to.Exchange == ""
		open = func(answers queueproxy.Receiver) *queueproxy.Channel {
			return up.Proxies.NewOperatorChannel(answers, spare)
		}
	}
	return &publisher{cfg: cfg, up: up, aside: aside, to: to, target: target, out: queueproxy.NewPublisher(open), rooms: map[uint64]*remainingRoom{}}
}

// close does not wait for confirms, because unconfirmed messages will be published again.
func (p *publisher) close() {
	ctx, cancel := context.WithCancel(p.up.Context)
	cancel()
	p.out.Close(ctx)
}

// run publishes the set's remaining messages in batches, and marks each batch in the set once it is confirmed.
func (p *publisher) run(ctx context.Context) error {
	for e, err := range p.aside.Messages() {
		if err != nil {
			return err
		}
		if err := p.publish(ctx, &e); err != nil {
			return errors.Join(err, p.awaitAndMarkConfirmed(ctx))
		}
		if len(p.pending) < batchCount && p.bytes < batchBytes && len(p.out.Refused()) == 0 {
			continue
		}
		if err := p.awaitAndMarkConfirmed(ctx); err != nil {
			return err
		}
	}
	return p.awaitAndMarkConfirmed(ctx)
}

// awaitEndOfAlarms waits while a resource alarm blocks publishers, as a client would have to. The salvage itself may have filled this
// node's disk, so it first frees the space of the published messages, unless the set is to be kept. A give-back does not wait
// for this node's disk alarm, since the set may be its cause.
func (p *publisher) awaitEndOfAlarms(ctx context.Context) error {
	blocked := p.cfg.Blocked
	if p.to.owedTo != 0 {
		blocked = p.cfg.BlockedBesidesLocalDisk
	}
	if !blocked() {
		return nil
	}
	err := p.awaitAndMarkConfirmed(ctx)
	// A set of late messages that a release before 0.8.0 has written (no GiveBack) does not record how many messages it has added to its
	// queue's count of messages in doubt. reduceInDoubtCount subtracts the size of such a set instead, so the set must not shrink.
	counted := p.aside.Set.Why == mirror.WhyLate && p.aside.Set.GiveBack == nil
	if err == nil && !p.to.Keep && !counted {
		err = p.aside.FreePublished()
	}
	for err == nil && blocked() {
		err = p.pause(ctx, alarmPause)
	}
	return err
}

// publish sends one message of the set to the target, without waiting for its confirm.
func (p *publisher) publish(ctx context.Context, e *backingqueue.Entry) error {
	if err := p.awaitEndOfAlarms(ctx); err != nil {
		return err
	}
	prepare := p.prepareSalvage
	if p.to.owedTo != 0 {
		prepare = p.prepareGiveBack
	}
	m, queues, err := prepare(e)
	if err == nil && len(queues) == 0 {
		p.pending = append(p.pending, pending{position: e.Seq})
		return nil
	}
	if err != nil {
		return err
	}
	var targets []*queueproxy.Proxy
	p.next = messageSize{int64(len(m.Body)), storedSize(&m)}
	for _, q := range queues {
		err := p.takeRoom(ctx, q, p.next.body)
		if err == nil && p.to.owedTo != 0 {
			err = p.takeSpace(ctx, q, p.next.stored)
		}
		if err != nil {
			return err
		}
		targets = append(targets, p.up.Proxies.Proxy(backingqueue.ID(q.ID)))
	}
	return p.whileUp(ctx, func(ctx context.Context) error {
		seq, err := p.out.Publish(ctx, targets, m)
		p.out.Flush()
		p.pending, p.bytes = append(p.pending, pending{seq, e.Seq}), p.bytes+len(m.Body)+len(m.Properties)
		return err
	})
}

// prepareSalvage returns a message as an operator's salvage publishes it, and its queues.
func (p *publisher) prepareSalvage(e *backingqueue.Entry) (m message.Message, queues []*state.Queue, err error) {
	key, exchange := p.to.RoutingKey, p.to.Exchange
	if exchange == "" {
		key = p.to.Queue
	} else if key == "" {
		key = e.Message.RoutingKey
	}
	if m, err = property.AsSalvaged(&e.Message, p.salvageHeader(e), exchange, key); err == nil {
		queues, err = p.route(&m)
	}
	return m, queues, err
}

// salvageHeader returns the value of the header x-salvaged for a message.
func (p *publisher) salvageHeader(e *backingqueue.Entry) property.Salvage {
	set := &p.aside.Set
	return property.Salvage{
		Node: p.cfg.Self, VHost: set.VHost, Queue: set.Label.Name, Set: set.Name, Reason: set.Why, Position: e.Seq,
		Time: door.Timestamp(set.When.Unix()),
	}
}

// fullError names a queue that has no room for the next message.
type fullError struct {
	queue string
	room  *selection.Room
}

// Error implements error.
func (e *fullError) Error() string {
	return cmp.Or(e.room.LimitReason, fmt.Sprintf("queue '%s' is full", e.queue))
}

// takeRoom reserves room for a message in a queue, or fails with a *fullError. The salvage must stop before the first message that does not
// fit: a master would refuse that one but might accept later ones, which the next call would publish again.
func (p *publisher) takeRoom(ctx context.Context, q *state.Queue, size int64) error {
	a, measured := p.rooms[q.ID]
	// The room is measured again only if the last measurement leaves none for this message. The publishes in flight are awaited first, so
	// that the new measurement includes them.
	if p.cfg.Room == nil || state.IsHoldingQueue(q.Name) || measured && a.Pause(a.room, size, time.Now()) == 0 && a.room.Take(size) {
		return nil
	}
	if !measured {
		a = &remainingRoom{}
		p.rooms[q.ID] = a
	}
	if err := p.awaitAndMarkConfirmed(ctx); err != nil {
		return err
	}
	for {
		room, err := p.cfg.Room(ctx, q)
		if err != nil {
			return err
		}
		// A nil room sets no limit. AllowOverflow lifts the limit only for a queue that drops its oldest messages, and not for one that
		// refuses new ones.
		if room != nil && p.to.AllowOverflow && !room.Refuses {
			room = nil
		}
		a.room = room
		pause := a.Pause(room, size, time.Now())
		if pause == 0 && room.Take(size) {
			return nil
		}
		if pause == 0 {
			return &fullError{q.Name, room}
		}
		if err := p.pause(ctx, pause); err != nil {
			return err
		}
	}
}

// route returns the queues that a message goes to. It fails if the exchange is missing or routes the message to no queue.
func (p *publisher) route(m *message.Message) (targets []*state.Queue, err error) {
	err = p.up.Routes.Route(p.to.VHost, m, &p.scratch, func(q *state.Queue) { targets = append(targets, q) })
	if _, ok := errors.AsType[*exchange.UnknownExchangeError](err); ok {
		return nil, door.Errorf(door.NotFound, "no %s", p.target)
	}
	// the exchange's history queue does not count as a destination
	if err == nil && (len(targets) == 0 || m.Exchange != "" && len(targets) == len(p.scratch.Remembered())) {
		err = door.Errorf(door.NoRoute, "no queue is bound for routing key '%s' from %s", m.RoutingKey, p.target)
	}
	return targets, err
}

// whileUp calls wait with a context that also ends when the node stops being up, with the cause proposer.ErrNotUp.
func (p *publisher) whileUp(ctx context.Context, wait func(context.Context) error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer context.AfterFunc(p.up.Context, func() { cancel(proposer.ErrNotUp) })()
	return wait(ctx)
}

// pause sleeps. It fails if ctx ends or the node stops being up meanwhile.
func (p *publisher) pause(ctx context.Context, duration time.Duration) error {
	return p.whileUp(ctx, func(ctx context.Context) error {
		retry.Sleep(ctx, duration)
		return context.Cause(ctx)
	})
}

// awaitAndMarkConfirmed waits until all publishes in flight are answered. It then marks the messages as published in the set, up to the first that was not
// confirmed.
func (p *publisher) awaitAndMarkConfirmed(ctx context.Context) error {
	batch := p.pending
	p.pending, p.bytes, p.spared = nil, 0, 0
	waiting := p.whileUp(ctx, p.out.AwaitAnswers)
	if _, lost := p.lostSinceProgress(); lost {
		return fmt.Errorf("%w, and begins again: its queue has continued from an incomplete copy", errWaits)
	}
	n := 0
	for n < len(batch) && (batch[n].seq == 0 || p.out.Confirmed(batch[n].seq)) {
		n++
	}
	if n > 0 {
		err := p.aside.Mark(batch[n-1].position, n)
		if err == nil {
			err = p.noteGivenBack(ctx, batch[:n])
		}
		if err == nil && p.to.owedTo != 0 {
			err = p.aside.FreePublished() // the next batch may need that space
		}
		if err != nil {
			return errors.Join(waiting, err)
		}
	}
	if waiting == nil && n < len(batch) {
		waiting = fmt.Errorf("message %d was refused: its queue is full, down or deleted, or too few of its mirrors are in sync", batch[n].position)
	}
	return waiting
}
