package queue

import (
	"warren/dataplane/backingqueue"
	"warren/dataplane/message"
)

// Quorum queues count how often a message was given back: clients see it in x-delivery-count, and a message
// that comes back more often than Settings.DeliveryLimit allows is poison and becomes a dead letter. The Backing keeps the counts. If it has
// lost them, a message that was delivered before shows 1.

// Attempts marks messages.
type Attempts interface {
	// Mark adds to a message how often it was given back.
	Mark(m message.Message, attempts int) message.Message
}

// attempts is how often a message was given back.
func (p *Process) attempts(e *backingqueue.Entry) int {
	n := p.b.Returns(e.Seq)
	if n == 0 && e.Delivered {
		n = 1
	}
	return n
}

// counted is the message as a client gets it.
func (p *Process) counted(e *backingqueue.Entry) message.Message {
	if p.opt.Attempts == nil {
		return e.Message
	}
	n := p.attempts(e)
	if n > 0 && p.b.Returns(e.Seq) == 0 { // its consumer ended with the last master
		p.b.SetReturns(e.Seq, n)
	}
	return p.opt.Attempts.Mark(e.Message, n)
}

// requeue takes a message back. Without a delivery limit, one that a client asked to requeue goes to the tail, so that a poison message
// does not block the queue; any other goes to its old position.
func (p *Process) requeue(seq uint64, asked bool) {
	switch {
	case p.returned(seq):
	case asked && p.opt.Attempts != nil && !p.set.DeliveryLimit.Set:
		p.giveBackBehind(seq)
	default:
		p.giveBack(seq)
	}
}

// DeathMark and a Reason stand in place of the count of a message whose letter is parked: the next master makes a letter of it again, and
// does not deliver it.
const DeathMark = 1 << 30

// doomed reports whether a message at the head must die instead of being delivered, and why.
func (p *Process) doomed(e *backingqueue.Entry) (Reason, bool) {
	if p.opt.Attempts != nil {
		if n := p.b.Returns(e.Seq); n > DeathMark {
			return Reason(n - DeathMark), true
		}
	}
	return ReasonExpired, p.expired(e)
}

// returned counts a message that was given back. It reports whether that was once too often, and ends the message then.
func (p *Process) returned(seq uint64) (over bool) {
	if p.opt.Attempts == nil {
		return false
	}
	n := min(p.b.Returns(seq)+1, DeathMark)
	p.b.SetReturns(seq, n)
	if limit := p.set.DeliveryLimit; !limit.Set || int64(n) <= limit.Value {
		return false
	}
	if p.set.DeadLetter {
		p.addDeadLetter(seq, pendingLetter{reason: ReasonDeliveryLimit, size: p.sizeOf(seq)})
	} else {
		p.died(ReasonDeliveryLimit, false, 1)
		p.remove([]backingqueue.Range{{First: seq, Last: seq}}, ReasonDropped)
	}
	return true
}
