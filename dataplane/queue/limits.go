package queue

import (
	"warren/dataplane/queue/protocol"
	"warren/dataplane/storage/backingqueue"
)

// This file enforces a queue's length limits (x-max-length and x-max-length-bytes), and decides whether a publish is accepted. By default,
// a full queue accepts the publish, and is then trimmed: it drops messages from its head. So that moving data between clusters drops
// nothing, there are three exemptions:
//   - After a restore or a switch of sites, the limits are raised by a surplus (surplus.go).
//   - During either, the queue accepts dead letters beyond its limits (shelter.go).
//   - Messages that are adopted from another cluster are not trimmed (exemption.go).

// hasLengthLimit reports whether the queue has a length limit, in messages or in bytes. As in RabbitMQ, the limits count the
// ready and the delayed messages and their bodies, and not what is unacknowledged.
func (p *Process) hasLengthLimit() bool { return p.set.MaxLength.Set || p.set.MaxBytes.Set }

// readyBytes is the size of the bodies of the messages that are ready or wait for a retry.
func (p *Process) readyBytes() int64 {
	return max(0, p.b.Stats().Bytes-p.unackedBytes-p.letters.size()-p.drops.bytes)
}

// exceedsLimits reports whether the queue would be beyond a length limit with so many more messages and bytes. Both may be
// negative.
func (p *Process) exceedsLimits(messages int, bytes int64) bool {
	messages, bytes = p.excess(messages, bytes)
	return messages > 0 || bytes > 0
}

// RoomReserved returns for how many late messages a queue that drops its head keeps room, because another copy may still give them back.
// The room is kept only from senders that must push no message out, such as an operator's move.
func (p *Process) RoomReserved() int {
	waiting := p.lateWaiting()
	if waiting == 0 || !p.hasLengthLimit() || p.set.Overflow != DropHead || p.opt.Copies == nil || !p.opt.Copies.MayRegain() {
		return 0
	}
	return waiting
}

// ReservesAllRoom reports whether the room that is reserved for so many lost messages leaves none for others. The sizes of lost messages
// are unknown, so they may take all the room below a limit in bytes.
func (s *Settings) ReservesAllRoom(reserved int) bool { return reserved > 0 && s.MaxBytes.Set }

// lacksRoom reports whether so many more messages and bytes would exceed a length limit, now or when the lost messages are back.
func (p *Process) lacksRoom(messages int, bytes int64) bool {
	reserved := p.RoomReserved()
	return p.set.ReservesAllRoom(reserved) || p.exceedsLimits(messages+reserved, bytes)
}

// excess returns by how many messages and bytes the queue would be beyond its length limits with so many more. Dead
// letters count if the queue keeps them.
func (p *Process) excess(messages int, bytes int64) (overLength int, overBytes int64) {
	s := &p.set
	if s.KeepLetters {
		messages, bytes = messages+p.letters.count(), bytes+p.letters.size()
	}
	if s.MaxLength.Set {
		overLength = int(max(0, int64(max(0, p.length()+messages))-s.MaxLength.Value))
	}
	if s.MaxBytes.Set {
		overBytes = max(0, max(0, p.readyBytes()+bytes)-s.MaxBytes.Value)
	}
	return overLength, overBytes
}

// dropsHead reports whether the queue drops messages from its head beyond a length limit. It drops nothing while messages that were adopted
// from another cluster are exempt (exemption.go).
func (p *Process) dropsHead() bool {
	return p.hasLengthLimit() && p.set.Overflow == DropHead && p.active() && p.adoptionExemption.origin == nil
}

// mustTrim reports whether the queue has to drop messages from its head, because it exceeds its limits even as raised after a restore or a
// switch of sites (surplus.go).
func (p *Process) mustTrim() bool { return p.dropsHead() && p.exceedsRaisedLimits(0, 0) }

// pendingTrimCount is how many messages beyond its length limit the queue is going to drop, because one Flush could not drop them all.
func (p *Process) pendingTrimCount() int {
	if !p.mustTrim() {
		return 0
	}
	messages, _ := p.excess(-p.restores.surplus.messages, 0)
	return messages
}

// trim drops or dead-letters messages from the head until the queue is within its limits, or this Flush has made enough
// dead letters.
func (p *Process) trim() {
	if p.adoptionExemption.limits != p.limits() {
		p.endAdoptedExemption()
	}
	p.trimLate()
	if !p.mustTrim() {
		return
	}
	p.progress.lastOverflowAt = p.now
	var rs []backingqueue.Range
	gone, bytes := 0, int64(0)
	for p.active() && p.letters.canDiscard() && p.exceedsRaisedLimits(-gone, -bytes) {
		e, ok := p.takeHead(bytes)
		if !ok {
			break
		}
		before := p.letters.count()
		rs = p.plain.discard(rs, &e, ReasonDropped)
		if p.letters.count() == before { // a dead letter would already be excluded from the queue's length
			gone, bytes = gone+1, bytes+int64(len(e.Message.Body))
		}
	}
	p.remove(rs, ReasonDropped)
}

// takeHead takes the message that a full queue drops: the order's victim, or the retry that is due next if the victim was chosen for its
// age and is younger. droppedBytes is the size of the messages that were taken before, and are still stored.
func (p *Process) takeHead(droppedBytes int64) (backingqueue.Entry, bool) {
	var excessiveBytes int64
	if _, over := p.excess(0, -droppedBytes-p.restores.surplus.bytes); over > 0 {
		excessiveBytes = p.readyBytes() - droppedBytes
	}
	at, e, ok := p.ready.victim(excessiveBytes)
	if next, waits := p.retries.first(); waits && (!ok || (next.seq < e.Seq && !at.flood)) {
		p.cancelRetry(next.seq)
		return p.read(next.seq)
	}
	if ok {
		p.ready.pop(at, false)
	}
	return e, ok
}

// verdict is the decision about a publish that is about to be stored.
type verdict uint8

const (
	accept           verdict = iota
	wait                     // wait until a message has been delivered
	waitIndefinitely         // wait until dead letters have left, or a majority is back
	refuse
	deadLetter // store and dead-letter the message, but nack the publish
)

// tooManyToDrop reports whether this publish would push out more messages than there is room for among the pending
// letters.
func (p *Process) tooManyToDrop(item *protocol.PublishItem) bool {
	if !p.exceedsRaisedLimits(1, int64(len(item.Message.Body))) {
		return false
	}
	room := int64(p.opt.PendingLetters - p.letters.count())
	return room <= 0 || (p.set.MaxLength.Set && int64(p.length()-p.restores.surplus.messages)+1-p.set.MaxLength.Value > room)
}

// decideAdmission decides whether a publish is accepted, waits, is refused or becomes a dead letter. It considers, in this order:
// too few synchronised members, the rules of a kind that delivers nothing, the pacing of publishers, a planned move, and the length
// limits with their exemptions. A queue that drops its head accepts the publish, and is trimmed later.
func (p *Process) decideAdmission(o *originState, item *protocol.PublishItem) verdict {
	switch {
	case p.tooFewInSync && p.set.Majority:
		return waitIndefinitely
	case p.tooFewInSync && IsLetter(o.id):
		return wait // the source queue keeps the letter, and would treat a refusal as final
	case p.tooFewInSync:
		return refuse
	case p.ready.closed:
		return p.kind.admit(o, &item.Message)
	// Publishers also wait while they are paced in favour of consumers (bias), during a planned move, and while the queue catches up.
	case p.ready.bias.holds() && !IsLetter(o.id), p.handingOver, p.awaitsConsumers(&item.Message):
		return wait
	case !p.hasLengthLimit():
		return accept
	// Messages that are adopted from another cluster are exempt from the length limits.
	case o.hasFlag(protocol.AdoptMark):
		p.exemptAdopted(o.id)
		return accept
	// During and shortly after a restore or a switch of sites, the queue shelters dead letters: it accepts them beyond its limits, and adds
	// them to its surplus.
	case p.shelters(o) && !o.noEviction && p.exceedsLimits(1, int64(len(item.Message.Body))):
		p.restores.exempt = true
		return accept
	}
	p.endAdoptedExemption()
	// An origin with noEviction, such as an operator's move, wants a refusal rather than to push other messages out.
	if p.set.Overflow == DropHead && !o.noEviction {
		// Dropped messages stay stored until their dead letters have left, so publishers wait if there are too many. Dead letters from
		// other queues are still accepted, or two full queues might wait for each other for ever.
		if p.set.DeadLetter && !IsLetter(o.id) && p.tooManyToDrop(item) {
			return waitIndefinitely
		}
		return accept
	}
	switch {
	case !p.lacksRoom(1, int64(len(item.Message.Body))):
		return accept
	// A newly promoted master is gathering while the nodes report their consumers.
	case p.state == gathering, p.hasWillingTaker() && p.hasDeliverable():
		return wait // consumers may be about to make room
	case !p.mayDiscardNow():
		return wait // the next Flush may find more messages that have expired
	// A refused message is dead-lettered only if its sender does not keep it for another attempt, as a shovel (ResendMark) does.
	case p.set.Overflow == RejectPublishDLX && p.set.DeadLetter && !o.hasFlag(protocol.ResendMark) && !o.kept && !o.noEviction:
		p.progress.lastOverflowAt = p.now
		return deadLetter
	}
	p.progress.lastOverflowAt = p.now
	return refuse
}

// limits are a queue's MaxLength and MaxBytes, in that order.
type limits [2]Limit

func (p *Process) limits() limits { return limits{p.set.MaxLength, p.set.MaxBytes} }
