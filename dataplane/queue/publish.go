package queue

import (
	"warren/dataplane/base/info"
	"warren/dataplane/base/info/traffic"
	"warren/dataplane/queue/protocol"
	"warren/dataplane/storage/backingqueue"
)

// This file takes the nodes' publishes on the master: it stores, holds back or refuses each one, and sends the confirm once the Backing
// reports that all copies have the message, or under confirm-when that the message is consumed. limits.go decides whether a publish is
// accepted.

// originState tracks, within one master's term, the publishes of one origin: a channel, or a dead letter from another queue. An origin
// numbers its publishes, and its node repeats the unconfirmed ones in each new session.
//
// The counters are high-water marks of publish numbers. A publish first arrives (arrived), and may have to wait. It is then handed to the
// Backing (taken, handledInSession). Unless it is refused, a confirm is owed for it (stored), until the copies have it (confirmed, or first
// due).
type originState struct {
	id      backingqueue.OriginID
	node    *node
	ref     uint64 // the number by which the node's items name the origin
	session uint64 // the session in which the origin was last attached
	// taken is the highest number that needs no repeat: the Backing has seen it, or the node no longer keeps it.
	taken uint64
	// handledInSession is like taken, but counts only the publishes that have arrived in this session.
	handledInSession uint64
	arrived          uint64 // highest number that came in this session, taken or held
	stored           uint64 // highest number that a confirm is owed for
	// confirmed is the highest number that the Backing has reported as confirmable.
	confirmed uint64
	// due is like confirmed, but for confirms that are deferred because too few members are synchronised.
	due   uint64
	tried uint64 // highest number that the node had sent to any master when it attached
	// closing is set when the channel is gone. The origin is closed once its publishes are stable.
	closing    bool
	kept       bool // a dead letter that its source keeps if it is refused
	noEviction bool // its messages are to be refused rather than push others out
}

// storeResult is the result of an attempt to store a publish.
type storeResult uint8

const (
	publishHandled storeResult = iota // stored, or answered in another way
	isWaiting                         // blocked for its own reason, so publishes in other lines may be stored
	ringFull                          // nothing can be stored until WindowOpen
)

// publish stores the publishes of a batch as far as possible, and holds the rest back. Each node has two lines of held publishes, which
// keep their order and do not block each other. One is for the publishes of its channels, for which the node needs credit, and the other is
// for dead letters.
func (p *Process) publish(n *node, m *protocol.Publish) {
	for i := range m.Items {
		item := &m.Items[i]
		o := n.refs[item.Ref]
		if o == nil { // a dead letter whose source has forgotten it
			continue
		}
		o.arrived = max(o.arrived, item.Number)
		if IsLetter(o.id) {
			if n.heldLetters.Len() > 0 || p.storeIncomingLetter(n, item) != publishHandled {
				n.heldLetters.Push(*item)
			}
			continue
		}
		if n.held.Len() >= p.opt.PublishCount { // the node had no credit for it
			p.stats.defects++
			n.requestNewSession()
			return
		}
		if n.held.Len() > 0 || p.storeChannelPublish(n, item) != publishHandled {
			n.held.Push(*item)
		}
	}
}

// storeChannelPublish tries to store a publish of a channel. Unless the publish has to wait, the node gets its credit back.
func (p *Process) storeChannelPublish(n *node, item *protocol.PublishItem) storeResult {
	n.blockedIndefinitely = false
	o := n.refs[item.Ref]
	if o != nil { // otherwise the publish was confirmed while its repeat waited here, and its channel has closed
		if result := p.take(n, o, item); result != publishHandled {
			return result
		}
	}
	n.credit(item)
	return publishHandled
}

// storeIncomingLetter tries to store a dead letter of another queue. It skips the letter if its origin was closed, or was
// attached again for a later attempt, which then gets the answer.
func (p *Process) storeIncomingLetter(n *node, item *protocol.PublishItem) storeResult {
	o := n.refs[item.Ref]
	if o == nil || o.node != n || item.Ref != o.ref {
		return publishHandled
	}
	return p.take(n, o, item)
}

// take decides about one publish, and hands it to the Backing as a message or as a refusal. It sends the answer if that is known at once.
// If nodes have already settled the message while this master lacked it, take applies that outcome. A publish that has to wait is left
// untouched.
func (p *Process) take(n *node, o *originState, item *protocol.PublishItem) storeResult {
	if !p.active() {
		return publishHandled
	}
	ruling := accept
	// A publish with AlreadyNacked has no message. Its node repeats it only to keep the origin's numbers free of gaps.
	if !item.AlreadyNacked {
		ruling = p.decideAdmission(o, item)
		if ruling == wait || ruling == waitIndefinitely {
			p.waiting = true
			if !IsLetter(o.id) {
				n.blockedIndefinitely = ruling == waitIndefinitely
			}
			return isWaiting
		}
	}
	var taken PublishResult
	var seq uint64
	var err error
	if item.AlreadyNacked || ruling == refuse {
		taken, err = p.b.Refuse(o.id, item.Number)
		if taken == PublishStored && !item.AlreadyNacked {
			taken = PublishRefused
			p.stats.discards.Refused++
			p.opt.Deaths.CountLoss(traffic.Refused, 1)
		}
	} else {
		// stamp sets the message's Expiry: the end of its time to live, its time in a stream, or its due time in a delay queue. A delayed
		// message that is published again from quarantine keeps the due time that it has.
		if keepsDueTime := p.opt.Delays != nil && o.returnsQuarantined(); !keepsDueTime {
			p.kind.stamp(&item.Message)
		}
		taken, seq, err = p.b.Publish(o.id, backingqueue.Entry{Number: item.Number, Message: item.Message})
	}
	if err != nil {
		p.fail("store a publish", err)
		return publishHandled
	}
	if taken == PublishWindowFull {
		return ringFull
	}
	if taken == PublishGap { // the number is not the origin's next; nothing was stored
		p.stats.defects++
	} else {
		o.taken, o.handledInSession = max(o.taken, item.Number), item.Number
	}
	if taken == PublishStored && !item.AlreadyNacked {
		p.stats.counters[info.Published]++
		p.ready.bias.countPublish(item.Message.Body) // for the pacing of publishers in favour of consumers
		// An earlier master may have delivered a publish that the node had already sent to it.
		if p.attempts.repeatsInDoubt && item.Number <= o.tried {
			p.attempts.markInDoubt([]backingqueue.Range{{First: seq, Last: seq}})
		}
		p.kind.stored(seq, &item.Message)
		if o.returnsQuarantined() {
			p.finishQuarantineReturn(seq, &item.Message)
		}
		if ruling == deadLetter {
			p.letters.add(seq, pendingLetter{reason: ReasonDropped, size: int64(len(item.Message.Body))})
			if !IsLetter(o.id) { // an incoming dead letter counts as accepted, or each retry of it would be dead-lettered here again
				taken = PublishRefused
				// A planned move has to wait until the node has the nack, or the next master would confirm the publish (handover.go).
				n.sent.answers = true
			}
		}
	}
	n.answer(o, item, taken)
	// missing holds the outcomes that nodes have reported for messages which this master lacked after a failover (ack.go).
	if len(p.missing) > 0 {
		p.arrived(o, item.Number, seq, taken == PublishStored && !item.AlreadyNacked)
	}
	return publishHandled
}

// Confirmable implements Events. It confirms the origin's publishes up to number, or defers that while too few members
// are synchronised.
func (p *Process) Confirmable(id backingqueue.OriginID, number uint64) {
	o := p.origins[id]
	if o == nil || !p.active() || number <= o.confirmed {
		return
	}
	if p.tooFewInSync {
		o.due = max(o.due, number)
		return
	}
	o.confirmed = number
	// Publishes that the node has not repeated in this session are answered only when they arrive, because one of them may have been
	// refused and the nack lost.
	if last := min(number, o.handledInSession); last > 0 && o.session == o.node.session && !o.closing {
		o.node.result(protocol.Result{Ref: o.ref, Last: last})
	}
	p.closeIfStable(o)
}

// SetInSync says whether as many members of the queue are synchronised as a confirm needs (metadata.md, Promotion). While they are too few,
// new publishes are refused before they are stored (with Settings.Majority they wait), and stored publishes are confirmed later. The owner
// calls SetInSync before a view with too few synchronised members takes effect.
func (p *Process) SetInSync(enough bool) {
	p.tooFewInSync = !enough
	if enough {
		p.sendDeferredConfirms()
	}
	// Removals that became stable while their release was withheld are reported again.
	if p.stableWithheld > p.stable {
		p.OpStable(p.stableWithheld)
	}
	p.answerPurges()
}

// sendDeferredConfirms confirms the publishes that have waited for more synchronised members, and lets a stream's readers have
// them.
func (p *Process) sendDeferredConfirms() {
	if s, ok := p.kind.(*stream); ok {
		s.advanceSafe()
	}
	for _, o := range p.originsWhere(func(o *originState) bool { return o.due > o.confirmed }) {
		p.Confirmable(o.id, o.due)
	}
}

// detachOrigin is called when an origin's channel is gone. Its entry in the table of origins is dropped once all its publishes are confirmed.
func (p *Process) detachOrigin(o *originState) {
	if o.node.refs[o.ref] == o {
		delete(o.node.refs, o.ref)
	}
	o.closing = true
	p.forgetMissingUpTo(o.id, ^uint64(0))
	p.closeIfStable(o)
}

// loseOrigin is called when an origin's node is down, or has attached without it. The origin of a channel is closed. The source of a dead
// letter may have its master elsewhere by now, so a letter's entry stays in the table of origins until that master says that it will never
// send the letter again.
func (p *Process) loseOrigin(o *originState) {
	if !IsLetter(o.id) {
		p.detachOrigin(o)
		return
	}
	if o.node.refs[o.ref] == o {
		delete(o.node.refs, o.ref)
	}
	if !o.closing {
		delete(p.origins, o.id)
		// The origin of a dead letter has a single publish, whose number is 1.
		p.recordMissingLetter(missingKey{o.id, 1})
	}
}

// closeIfStable closes an origin whose channel is gone, once all its publishes are confirmed and no outstanding delivery needs the origin
// to be found (origins.go).
func (p *Process) closeIfStable(o *originState) {
	if o.closing && o.confirmed >= o.stored && p.mayClose(o.id) {
		delete(p.origins, o.id)
		p.fail("close an origin", p.b.CloseOrigin(o.id))
	}
}
