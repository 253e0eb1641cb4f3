package quarantine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"warren/dataplane/broker/cluster/proposer"
	"warren/dataplane/broker/queues/queueproxy"
	"warren/dataplane/door"
	"warren/dataplane/exchange"
	"warren/dataplane/message"
	"warren/dataplane/message/property"
	"warren/dataplane/mirror"
	"warren/dataplane/origin"
	"warren/dataplane/queue/selection"
	"warren/dataplane/storage/backingqueue"
	"warren/dataplane/storage/store"
	"warren/metadata/state"
)

// publisher publishes one set as a client's channel would.
type publisher struct {
	cfg     *Config
	up      Incarnation
	aside   *store.Aside
	to      Request
	target  string
	ch      *queueproxy.Channel
	scratch exchange.Scratch

	seq     uint64 // of the newest publish
	pending []pending
	bytes   int
	rooms   map[uint64]*allowance // by queue

	refused atomic.Bool // some publish was
	mu      sync.Mutex
	answers map[uint64]bool
	told    chan struct{} // has room for one
}

// allowance is the room of a queue as last measured, less what was published since.
type allowance struct {
	room *selection.Room
	selection.Patience
}

// pending is a message that is not marked in the set yet. seq is the number of its publish, or 0 if the message was passed over.
type pending struct{ seq, position uint64 }

func newPublisher(cfg *Config, up Incarnation, aside *store.Aside, to Request, target string) *publisher {
	p := &publisher{cfg: cfg, up: up, aside: aside, to: to, target: target, answers: map[uint64]bool{}, told: make(chan struct{}, 1)}
	// An exchange may have a history, which is meant to drop its head.
	spare := !to.AllowOverflow && to.Exchange == ""
	p.rooms = map[uint64]*allowance{}
	if to.owedTo != 0 {
		p.ch = up.Proxies.NewGiveBackChannel(p)
	} else {
		p.ch = up.Proxies.NewOperatorChannel(p, spare)
	}
	return p
}

// close waits for nothing: what was not confirmed will be published again.
func (p *publisher) close() {
	ctx, cancel := context.WithCancel(p.up.Context)
	cancel()
	p.ch.Close(ctx)
}

func (p *publisher) run(ctx context.Context) error {
	for e, err := range p.aside.Messages() {
		if err != nil {
			return err
		}
		if err := p.publish(ctx, &e); err != nil {
			return errors.Join(err, p.mark(ctx))
		}
		if len(p.pending) < batchCount && p.bytes < batchBytes && !p.refused.Load() {
			continue
		}
		if err := p.mark(ctx); err != nil {
			return err
		}
	}
	return p.mark(ctx)
}

// awaitEndOfAlarms waits while a node is short of something, as a client would have to. The salvage itself may have filled this
// node's disk, so it first gives back the space of the published messages, unless the set is to be kept.
func (p *publisher) awaitEndOfAlarms(ctx context.Context) error {
	if !p.cfg.Blocked() {
		return nil
	}
	err := p.mark(ctx)
	// A set of late messages from before 0.8.0 ends its queue's doubts with its whole count, so it must not get smaller.
	counted := p.aside.Set.Why == mirror.WhyLate && p.aside.Set.Owed == nil
	if err == nil && !p.to.Keep && !counted {
		err = p.aside.FreePublished()
	}
	for err == nil && p.cfg.Blocked() {
		err = p.wait(ctx, nil, alarmPause)
	}
	return err
}

// publish sends one message of the set to the target, without waiting for its confirm.
func (p *publisher) publish(ctx context.Context, e *backingqueue.Entry) error {
	if err := p.awaitEndOfAlarms(ctx); err != nil {
		return err
	}
	prepare := p.salvaged
	if p.to.owedTo != 0 {
		prepare = p.givenBack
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
	for _, q := range queues {
		if err := p.takeRoom(ctx, q, int64(len(m.Body))); err != nil {
			return err
		}
		targets = append(targets, p.up.Proxies.Proxy(backingqueue.ID(q.ID)))
	}
	p.seq++
	p.pending, p.bytes = append(p.pending, pending{p.seq, e.Seq}), p.bytes+len(m.Body)+len(m.Properties)
	wait := p.ch.Publish(targets, p.seq, m)
	p.ch.Flush()
	if wait == nil {
		return nil
	}
	return p.wait(ctx, wait, 0)
}

// salvaged returns a message as an operator's salvage publishes it, and its queues.
func (p *publisher) salvaged(e *backingqueue.Entry) (m message.Message, queues []*state.Queue, err error) {
	key, exchange := p.to.RoutingKey, p.to.Exchange
	if exchange == "" {
		key = p.to.Queue
	} else if key == "" {
		key = e.Message.RoutingKey
	}
	if m, err = property.Salvaged(&e.Message, p.source(e), exchange, key); err == nil {
		queues, err = p.route(&m)
	}
	return m, queues, err
}

// source is what the header x-salvaged says of a message.
func (p *publisher) source(e *backingqueue.Entry) property.Salvage {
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
	return cmp.Or(e.room.Beyond, fmt.Sprintf("queue '%s' is full", e.queue))
}

// takeRoom stops before the first message that does not fit. A master would refuse that one, but might take later ones, which
// the next call would publish again.
func (p *publisher) takeRoom(ctx context.Context, q *state.Queue, size int64) error {
	a, measured := p.rooms[q.ID]
	if p.cfg.Room == nil || state.IsHoldingQueue(q.Name) || measured && a.Pause(a.room, size, time.Now()) == 0 && a.room.Take(size) {
		return nil
	}
	if !measured {
		a = &allowance{}
		p.rooms[q.ID] = a
	}
	if err := p.mark(ctx); err != nil {
		return err
	}
	for {
		room, err := p.cfg.Room(ctx, q)
		if err != nil {
			return err
		}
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
		if err := p.wait(ctx, nil, pause); err != nil {
			return err
		}
	}
}

func (p *publisher) route(m *message.Message) (targets []*state.Queue, err error) {
	err = p.up.Routes.Route(p.to.VHost, m, &p.scratch, func(q *state.Queue) { targets = append(targets, q) })
	var unknown *exchange.UnknownExchangeError
	if errors.As(err, &unknown) {
		return nil, door.Errorf(door.NotFound, "no %s", p.target)
	}
	if err == nil && (len(targets) == 0 || m.Exchange != "" && len(targets) == len(p.scratch.Remembered())) { // a history is not a destination
		err = door.Errorf(door.NoRoute, "no queue is bound for routing key '%s' from %s", m.RoutingKey, p.target)
	}
	return targets, err
}

// wait waits until gate is closed or has something, or until some time has passed, if after is not 0.
func (p *publisher) wait(ctx context.Context, gate <-chan struct{}, after time.Duration) error {
	var passed <-chan time.Time
	if after > 0 {
		passed = time.After(after)
	}
	select {
	case <-gate:
	case <-passed:
	case <-ctx.Done():
		return ctx.Err()
	case <-p.up.Context.Done():
		return proposer.ErrNotUp
	}
	return nil
}

// mark waits until all that is under way is answered, and marks as published what was confirmed, up to the first that was not.
func (p *publisher) mark(ctx context.Context) error {
	batch := p.pending
	p.pending, p.bytes = nil, 0
	var waiting error
	for waiting == nil && !p.answered(batch) {
		waiting = p.wait(ctx, p.told, 0)
	}
	p.mu.Lock()
	n := 0
	for n < len(batch) && (batch[n].seq == 0 || p.answers[batch[n].seq]) {
		n++
	}
	clear(p.answers)
	p.mu.Unlock()
	if n > 0 {
		if err := p.aside.Mark(batch[n-1].position, n); err != nil {
			return errors.Join(waiting, err)
		}
		if err := p.noteGivenBack(ctx, batch[:n]); err != nil {
			return errors.Join(waiting, err)
		}
	}
	if waiting == nil && n < len(batch) {
		waiting = fmt.Errorf("message %d was refused: its queue is full, down or deleted, or too few of its mirrors are in sync", batch[n].position)
	}
	return waiting
}

func (p *publisher) answered(batch []pending) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return !slices.ContainsFunc(batch, func(one pending) bool {
		_, answered := p.answers[one.seq]
		return one.seq != 0 && !answered
	})
}

// Confirm implements queueproxy.Receiver.
func (p *publisher) Confirm(seqs []uint64, ok bool) {
	if !ok {
		p.refused.Store(true)
	}
	p.mu.Lock()
	for _, seq := range seqs {
		p.answers[seq] = ok
	}
	p.mu.Unlock()
	select {
	case p.told <- struct{}{}:
	default:
	}
}

// Deliver and ConsumerCancelled implement queueproxy.Receiver: nothing is consumed.
func (p *publisher) Deliver(*queueproxy.Proxy, []origin.Delivery) {}
func (p *publisher) ConsumerCancelled(string, bool)               {}
