package deadletter

import (
	"log/slog"
	"time"

	"warren/dataplane/amqp"
	"warren/dataplane/backingqueue"
	"warren/dataplane/broker/declare"
	"warren/dataplane/exchange"
	"warren/dataplane/message"
	"warren/dataplane/queue"
	"warren/dataplane/queue/protocol"
	"warren/metadata/state"
)

// Targets are the queues that letters go to, as this node reaches them. No method waits. The answer to Publish is told to the owner
// of the Outbox, perhaps later and on another goroutine, who hands it to Outbox.Answered.
type Targets interface {
	// Route calls each for every queue that m goes to, published in a virtual host.
	Route(vhost string, m *message.Message, s *exchange.Scratch, each func(*state.Queue)) error
	// Publish sends a letter to a queue, and again to each new master of it, until Confirm or Forget. again: it may have been sent before.
	Publish(target backingqueue.ID, letter backingqueue.OriginID, m message.Message, again bool)
	// Confirm says that the letter will never be sent again: the target need not remember it.
	Confirm(target backingqueue.ID, letter backingqueue.OriginID)
	// Forget says that another node may send the letter again from now on.
	Forget(target backingqueue.ID, letter backingqueue.OriginID)
}

// Outbox follows the letters of one queue that are on their way from its master here. It is used by one goroutine at a time.
type Outbox struct {
	queue    backingqueue.ID
	targets  Targets
	log      *slog.Logger
	scratch  exchange.Scratch
	underway map[backingqueue.OriginID]*letter
	losses   losses
}

type letter struct {
	at      protocol.Position
	message message.Message
	targets []backingqueue.ID
	missing map[backingqueue.ID]bool
	down    []backingqueue.ID // of missing: to be tried again
}

// NewOutbox makes the outbox of a queue.
func NewOutbox(q backingqueue.ID, t Targets, log *slog.Logger) Outbox {
	return Outbox{queue: q, targets: t, log: log}
}

// Send publishes a letter of queue q to where its dead letters go at present. It returns false if no queue takes it: there is nothing
// to wait for.
func (o *Outbox) Send(q *state.Queue, to declare.DeadLetters, l *queue.Letter, now time.Time) bool {
	m, targets := o.address(q, to, l, now)
	if len(targets) == 0 {
		return false
	}
	sent := &letter{at: l.Position, message: m, targets: targets, missing: map[backingqueue.ID]bool{}}
	for _, t := range targets {
		sent.missing[t] = true
	}
	if o.underway == nil {
		o.underway = map[backingqueue.OriginID]*letter{}
	}
	id := l.ID(o.queue)
	o.underway[id] = sent
	for _, t := range targets {
		o.targets.Publish(t, id, m, l.Again)
	}
	return true
}

// address makes the message as it is published, and finds the queues that it goes to.
func (o *Outbox) address(q *state.Queue, to declare.DeadLetters, l *queue.Letter, now time.Time) (m message.Message, targets []backingqueue.ID) {
	if !to.On {
		return m, nil
	}
	o.scratch.Pick = l.Position.Epoch<<32 ^ l.Position.Seq // the next master sends it the same way
	if to.Due {
		return o.addressDue(q, to, l)
	}
	reason := map[queue.Reason]string{
		queue.ReasonRejected: "rejected", queue.ReasonExpired: "expired", queue.ReasonDropped: "maxlen",
		queue.ReasonDeliveryLimit: "delivery_limit",
	}[l.Reason]
	m, err := amqp.DeadLetter(&l.Message, amqp.Death{
		Queue: q.Name, Reason: reason, Time: amqp.Timestamp(now.Unix()), Exchange: to.Exchange, HasKey: to.HasKey, Key: to.Key,
	})
	if err != nil {
		o.log.Error("message cannot be dead-lettered and is dropped", "reason", reason, "error", err)
		return m, nil
	}
	headers, _ := amqp.HeadersOf(m.Properties)
	var cycling []string
	err = o.targets.Route(q.Vhost, &m, &o.scratch, func(t *state.Queue) {
		if l.Reason != queue.ReasonRejected && amqp.Cycles(headers, t.Name) {
			cycling = append(cycling, t.Name)
			return
		}
		targets = append(targets, backingqueue.ID(t.ID))
	})
	for _, target := range cycling {
		o.lose(&o.losses.cycle, now, "dead letter dropped: its x-death header shows a cycle without a rejection; "+
			"a client that publishes a message again should remove that header", "reason", reason, "target", target)
	}
	if len(targets)+len(cycling) == 0 {
		o.loseUnrouted(now, to.Exchange, m.RoutingKey, err)
	}
	return m, targets
}

// addressDue makes a message that was held back as it goes on through its exchange, and finds the queues that it goes to.
func (o *Outbox) addressDue(q *state.Queue, to declare.DeadLetters, l *queue.Letter) (m message.Message, targets []backingqueue.ID) {
	headers, err := amqp.HeadersOf(l.Message.Properties)
	if err == nil {
		m, err = amqp.Due(&l.Message, exchange.Delay(headers))
	}
	if err != nil {
		o.log.Error("delayed message cannot be read and is dropped", "exchange", to.Exchange, "error", err)
		return m, nil
	}
	through := m // it may have come from another exchange, whose name it keeps
	through.Exchange = to.Exchange
	err = o.targets.Route(q.Vhost, &through, &o.scratch, func(t *state.Queue) { targets = append(targets, backingqueue.ID(t.ID)) })
	if err != nil {
		o.log.Warn("delayed message dropped: its exchange cannot route it any more", "exchange", to.Exchange, "error", err)
	}
	return m, targets
}

func (o *Outbox) id(at protocol.Position) backingqueue.OriginID {
	l := queue.Letter{Position: at}
	return l.ID(o.queue)
}

// Answer is what became of a letter.
type Answer uint8

const (
	// Pending: other targets have not answered yet, or the answer is no news.
	Pending Answer = iota
	// Delivered: every target has the letter or will never take it.
	Delivered
	// Retry: the target is down. Retry is to be called after a while.
	Retry
)

// Answered takes a target's answer to Publish. at is the letter's position if it is Delivered.
func (o *Outbox) Answered(target backingqueue.ID, id backingqueue.OriginID, code protocol.Code) (a Answer, at protocol.Position) {
	l := o.underway[id]
	switch {
	case l == nil || !l.missing[target]:
		return Pending, at
	case code == protocol.ErrDown:
		l.down = append(l.down, target)
		return Retry, at
	}
	if delete(l.missing, target); len(l.missing) > 0 {
		return Pending, at
	}
	l.message = message.Message{}
	return Delivered, l.at
}

// Retry publishes again what went to queues that were down.
func (o *Outbox) Retry() {
	for id, l := range o.underway {
		down := l.down
		l.down = nil
		for _, t := range down {
			o.targets.Publish(t, id, l.message, true)
		}
	}
}

// Confirm says that the letters at these positions will never be sent again: their messages are gone from every copy of the queue.
func (o *Outbox) Confirm(positions []protocol.Position) {
	for _, at := range positions {
		id := o.id(at)
		if l := o.underway[id]; l != nil {
			for _, t := range l.targets {
				o.targets.Confirm(t, id)
			}
			delete(o.underway, id)
		}
	}
}

// Forget ends the master's term. The next master sends again what is not confirmed.
func (o *Outbox) Forget() {
	for id, l := range o.underway {
		for _, t := range l.targets {
			o.targets.Forget(t, id)
		}
	}
	clear(o.underway)
}
