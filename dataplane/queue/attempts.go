package queue

import (
	"warren/dataplane/backingqueue"
	"warren/dataplane/message"
)

// Queues that were declared as quorum queues count how often a message was given back: clients see it in x-delivery-count, and a message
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
	return p.opt.Attempts.Mark(e.Message, p.attempts(e))
}

// returned counts a message that was given back. It reports whether that was once too often, and ends the message then.
func (p *Process) returned(seq uint64) (over bool) {
	if p.opt.Attempts == nil {
		return false
	}
	n := p.b.Returns(seq) + 1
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
