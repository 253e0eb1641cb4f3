package deadletter

import (
	"log/slog"
	"slices"

	"warren/dataplane/base/info/traffic"
	"warren/dataplane/broker/declare"
	"warren/dataplane/broker/queues/routing"
	"warren/dataplane/exchange"
	"warren/dataplane/message"
	"warren/dataplane/queue"
	"warren/dataplane/queue/protocol"
	"warren/dataplane/storage/backingqueue"
	"warren/metadata/base/clock"
	"warren/metadata/state"
)

// Targets is this node's access to the queues that dead letters go to. No method waits. The answer to Publish reaches the owner of the
// Outbox, perhaps later and on another goroutine, and the owner passes it to Outbox.Answered.
type Targets interface {
	// Route calls each for every queue that m goes to, published in a virtual host.
	Route(vhost string, m *message.Message, s *exchange.Scratch, each func(*state.Queue)) error
	// Queue finds a queue by its name.
	Queue(vhost, name string) (*state.Queue, bool)
	// QueueByID finds a queue by its ID.
	QueueByID(backingqueue.ID) (*state.Queue, bool)
	// BindingTimes says when a queue was bound.
	BindingTimes(vhost, queue string) routing.BindingTimes
	// MayRelease returns an error if a message in a table of MQTT sessions must not be published any more.
	MayRelease(vhost string, stored *message.Message) error
	// Publish sends a letter to a queue, and again to each new master of it, until Confirm or Forget. again says that it may have been sent
	// before, and kept that it will be sent anew if the queue refuses it.
	Publish(target backingqueue.ID, letter backingqueue.OriginID, m message.Message, again, kept bool)
	// Confirm says that the letter will never be sent again, so the target need not remember it.
	Confirm(target backingqueue.ID, letter backingqueue.OriginID)
	// Forget says that another node may send the letter again from now on.
	Forget(target backingqueue.ID, letter backingqueue.OriginID)
}

// Source is the queue whose letters an Outbox sends; see queue.Process.
type Source interface {
	LetterAt(protocol.Position) (queue.Letter, bool)
	LetterLost(protocol.Position)
}

// Outbox sends the dead letters of one queue whose master is on this node, and tracks each until all its targets have answered. A flight is
// one letter on its way to one target. A line holds the letters that wait for a target that is down, full or silent; such letters are
// "parked". An Outbox is used by one goroutine at a time.
type Outbox struct {
	queue    backingqueue.ID
	targets  Targets
	source   Source
	log      *slog.Logger
	scratch  *exchange.Scratch // made for the first letter
	q        *state.Queue      // q and to are as of the last Send or Retry
	to       declare.DeadLetters
	tracked  map[backingqueue.OriginID]*letter
	losses   losses
	deaths   *traffic.Deaths
	dropping dropping
	// forwardings caches forwardingOf by the queue's ID.
	forwardings map[uint64]forwarding
	// flights has, for each flight, the value of intervals when it began.
	flights map[flight]uint64
	lines   map[backingqueue.ID]*line

	// intervals counts the calls of Retry. order is the last place that was assigned for the lines.
	intervals, order uint64
	done, parked     []protocol.Position // collected until the next Take
}

// letter is the state of one dead letter, from Send until its removal from the source is on the disks of all copies.
type letter struct {
	at        protocol.Position
	died      clock.Reading
	queuedAt  clock.Even // when the message arrived in the source (queue.Letter.Arrived)
	size      int64      // size of the body
	totalSize int64      // size of the whole message
	order     uint64     // its place in a line, unless the target has refused it
	// targets are the queues that the letter is addressed to, and missing those for which it still waits.
	targets []backingqueue.ID
	missing map[backingqueue.ID]bool
	arrived bool // some target has stored it
	parked  bool
	failed  bool // some target has refused the letter or was down
	// refusals counts, by target, how often the letter was refused while much smaller letters waited.
	refusals map[backingqueue.ID]int
	// histories are the targets that do not count as an arrival; see addressed.
	histories []backingqueue.ID
}

// NewOutbox makes the outbox of a queue. deaths, which may be nil, counts the dropped letters for the whole node.
func NewOutbox(q backingqueue.ID, t Targets, source Source, deaths *traffic.Deaths, log *slog.Logger) Outbox {
	return Outbox{queue: q, targets: t, source: source, losses: newLosses(), deaths: deaths, log: log}
}

// Send publishes a letter of queue q to its present dead letter exchange. It returns false if there is nothing to wait for, because the
// letter goes to no queue and need not be kept.
func (o *Outbox) Send(q *state.Queue, to declare.DeadLetters, l *queue.Letter, now clock.Reading) bool {
	o.q, o.to = q, to
	a := o.address(l, now)
	o.countMisses(now.Even, a.misses...)
	if len(a.targets) == 0 && !to.Keep {
		o.source.LetterLost(l.Position)
		o.noteDropped(now, l)
		return false
	}
	if o.tracked == nil {
		o.tracked, o.flights, o.lines = map[backingqueue.OriginID]*letter{}, map[flight]uint64{}, map[backingqueue.ID]*line{}
	}
	sent := &letter{at: l.Position, died: now, queuedAt: l.Arrived, size: int64(len(l.Message.Body)), order: o.nextOrder(), missing: map[backingqueue.ID]bool{}}
	sent.totalSize = int64(message.Size(&l.Message))
	o.tracked[l.ID(o.queue)] = sent
	o.dispatch(sent, a, l.MaybeSentBefore)
	return true
}

// nextOrder returns a place behind all letters so far.
func (o *Outbox) nextOrder() uint64 {
	o.order++
	return o.order
}

// dispatch publishes a letter to those of its targets that it was not addressed to before. If a target has a line, the
// letter waits there instead.
func (o *Outbox) dispatch(l *letter, a addressed, again bool) {
	for _, t := range a.targets {
		if slices.Contains(l.targets, t) {
			continue
		}
		l.targets, l.missing[t] = append(l.targets, t), true
		if slices.Contains(a.histories, t) && !slices.Contains(l.histories, t) {
			l.histories = append(l.histories, t)
		}
		if o.lines[t] != nil {
			o.parkInLine(l, t, l.order)
		} else {
			o.publish(l, t, a.message.WithFanOut(len(a.targets)), again)
		}
	}
	o.awaitRouteIfKept(l, a.misses...)
}

// awaitRouteIfKept makes a letter wait for a route if the queue must not drop its letters, and the letter has arrived nowhere and has no target
// left. A warning is logged for the first letter that waits in this way.
func (o *Outbox) awaitRouteIfKept(l *letter, misses ...dropReason) {
	if !o.to.Keep || l.arrived || len(l.missing) > 0 {
		return
	}
	cycle := slices.IndexFunc(misses, func(m dropReason) bool { return m.loss == &o.losses.cycle })
	switch {
	case o.lines[unrouted] != nil: // unrouted is the pseudo-target of letters without a route; its line exists, so the warning was logged
	case cycle >= 0:
		o.log.Warn("dead letters wait in their queue: "+cycleCause, misses[cycle].fields...)
	default:
		o.log.Warn("dead letters wait in their queue: the dead letter exchange is missing, or routes them to no queue", "exchange", o.to.Exchange)
	}
	l.targets, l.missing[unrouted] = nil, true
	o.parkInLine(l, unrouted, l.order)
}

// publish sends a letter to one target, and records the flight, also in the target's line if it has one.
func (o *Outbox) publish(l *letter, target backingqueue.ID, m message.Message, again bool) {
	o.flights[flight{l, target}] = o.intervals
	if ln := o.lines[target]; ln != nil {
		ln.inFlight++
		ln.bytes += l.totalSize
	}
	o.targets.Publish(target, o.id(l.at), m, again, o.keepsRefused())
}

// keepsRefused reports whether a letter that a target refuses is tried again instead of being dropped. That is so if the queue must not
// drop its letters (Keep), and for delayed or held messages whose time has come (Due).
func (o *Outbox) keepsRefused() bool { return o.to.Keep || o.to.Due }

// endFlight ends a flight, which frees its room in the target's line. ok is false if there was no such flight.
func (o *Outbox) endFlight(f flight) (ok bool) {
	if _, ok = o.flights[f]; !ok {
		return false
	}
	delete(o.flights, f)
	if ln := o.lines[f.target]; ln != nil {
		ln.inFlight--
		ln.bytes -= f.letter.totalSize
	}
	return true
}

// Take returns and clears two lists of positions: the letters that have ended without an answer of a target, and the
// letters that were parked.
func (o *Outbox) Take() (done, parked []protocol.Position) {
	done, parked, o.done, o.parked = o.done, o.parked, nil, nil
	return done, parked
}

// id returns the origin under which the letter at a position is published.
func (o *Outbox) id(at protocol.Position) backingqueue.OriginID {
	l := queue.Letter{Position: at}
	return l.ID(o.queue)
}

// Answer is the state of a letter after one target's answer.
type Answer uint8

const (
	// Pending means that other targets have not answered yet, or that the answer was a duplicate.
	Pending Answer = iota
	// Delivered means that every target has the letter or will never take it.
	Delivered
	// Retry means that the letter waits for another attempt.
	Retry
)

// Answered takes a target's answer to Publish; code is 0 if the target has the letter. The letter waits for another
// attempt if the target is down, or has refused a letter that must be kept. Any other answer ends the wait for that
// target, and lets more letters of its line go. at is the letter's position if the result is Delivered.
func (o *Outbox) Answered(target backingqueue.ID, id backingqueue.OriginID, code protocol.Code) (a Answer, at protocol.Position) {
	l := o.tracked[id]
	if l == nil || !o.endFlight(flight{l, target}) {
		return Pending, at
	}
	unretained := code == protocol.ErrRefused && o.isRetainedTable(target)
	refused := code == protocol.ErrRefused && o.keepsRefused() && !unretained
	// A delayed message may wait for a target that has lost its majority and so never answers. An operator may then delete that target and
	// bind a new queue in its place. So the message is routed again instead of being dropped.
	replaced := code == protocol.ErrDeleted && o.to.Due && l.parked
	if refused || replaced || code == protocol.ErrDown {
		if refused { // the target would refuse a repeat for as long as it remembers the letter
			o.targets.Confirm(target, id)
		}
		o.again(l, target, refused)
		return Retry, at
	}
	delete(l.missing, target)
	l.arrived = l.arrived || (code == 0 && !slices.Contains(l.histories, target))
	switch {
	case unretained:
		o.countMisses(l.died.Even, o.losses.refused.miss("will is not retained: the limit of retained messages is reached"))
	case code == protocol.ErrRefused:
		o.countMisses(l.died.Even, o.losses.refused.miss("dead letter dropped: its target is full, or cannot store it", "exchange", o.to.Exchange))
	case !l.arrived && len(l.missing) == 0 && !o.to.Released: // for an MQTT message, a deleted target only means that the subscriber has left
		o.countMisses(l.died.Even, o.losses.unroutable.miss("dead letter dropped: its target was deleted", "exchange", o.to.Exchange))
	}
	o.awaitRouteIfKept(l)
	if ln := o.lines[target]; ln != nil {
		ln.lastProgressAt = o.intervals
		// The window is how many letters of the line may be in flight, and is 0 until the next probe of the target. Each answer widens an
		// open window, and resets the pause between probes to one interval.
		if ln.window > 0 {
			ln.window, ln.pause = min(ln.window+1, maxLineLetters), 1
		}
		o.sendFromLine(target, ln)
	}
	if len(l.missing) > 0 {
		return Pending, at
	}
	if !l.arrived {
		o.source.LetterLost(l.at)
		if code == protocol.ErrRefused {
			o.noteDropped(l.died, nil)
		}
	}
	return Delivered, l.at
}

// isRetainedTable reports whether a target is the table of retained MQTT messages. A will does not wait for room there, because it would later
// replace a newer message of its device.
func (o *Outbox) isRetainedTable(target backingqueue.ID) bool {
	if !o.to.Released { // only messages released from an MQTT table can be wills
		return false
	}
	table, exists := o.targets.Queue(o.q.Vhost, state.RetainedTable)
	return exists && backingqueue.ID(table.ID) == target
}

// Confirm says that the letters at these positions will never be sent again, because their messages are gone from every copy of the queue.
func (o *Outbox) Confirm(positions []protocol.Position) {
	for _, at := range positions {
		id := o.id(at)
		if l := o.tracked[id]; l != nil {
			for _, t := range l.targets {
				o.targets.Confirm(t, id)
			}
			delete(o.tracked, id)
		}
	}
}

// Forget drops all letters at the end of the master's term. The next master sends the unconfirmed ones again.
func (o *Outbox) Forget() {
	for id, l := range o.tracked {
		o.forget(id, l)
	}
	o.tracked, o.flights, o.lines, o.done, o.parked = nil, nil, nil, nil, nil
}

// forget drops a letter and its flights. Its targets go on remembering its origin.
func (o *Outbox) forget(id backingqueue.OriginID, l *letter) {
	for _, t := range l.targets {
		o.endFlight(flight{l, t})
		o.targets.Forget(t, id)
	}
	delete(o.tracked, id)
}
