package queue

import (
	"warren/dataplane/backingqueue"
	"warren/dataplane/message"
)

// Quorum queues count the attempts to deliver a message: clients see the earlier ones in x-delivery-count, and a message
// that comes back more often than Settings.DeliveryLimit allows is poison and becomes a dead letter.
//
// An attempt is counted when it begins, so that it outlives a master that dies together with its consumer. The first one
// costs nothing: the message's mark as delivered stands for it. Later ones are counts, which the Backing keeps. A mark that
// was made in doubt stands for no attempt, and DoubtLine tells the two apart (mirroring.md, Delivery counts).
//
// A delivery to a shovel, a link or a mover is no attempt: it processes nothing, and gives back only what it could not pass on.
//
// Without Settings.CountDeliveries an attempt is counted when the message comes back, as older versions expect.

// DoubtLine is a position that no message has. Its count is the position below which marks may have been made in doubt.
const DoubtLine = 0

// mostUnderWay limits the messages whose marks are looked at when a doubt begins.
const mostUnderWay = 100_000

// doubtAhead is how far the DoubtLine is set beyond a carried message, because each move of it goes to every disk.
const doubtAhead = 1024

// Attempts marks messages.
type Attempts interface {
	// Mark adds to a message how often it was given back.
	Mark(m message.Message, attempts int) message.Message
}

// try is the number of an attempt to deliver the message at seq.
type try struct {
	seq    uint64
	number int
}

// attempts is how often a ready message is known to have been delivered.
func (p *Process) attempts(e *backingqueue.Entry) int {
	n := p.b.Returns(e.Seq)
	if n == 0 && e.Delivered && !p.inDoubt(e.Seq) {
		n = 1
	}
	return n
}

// Doubt says, right after Promote, that the last master may have delivered messages without telling anybody: those that
// this copy holds, and those that nodes publish again in this term. They get the redelivered flag, and lose no attempt.
func (p *Process) Doubt() error {
	p.doubtful, p.doubtsRepeats = true, true
	if next := p.b.Stats().NextSeq; next > 1 && p.opt.Log == nil {
		p.markInDoubt([]backingqueue.Range{{First: 1, Last: next - 1}})
	}
	return p.err
}

// DoubtRepeats is Doubt for what nodes publish again only. The master in between has marked what it held, but may have left before
// the repeats arrived.
func (p *Process) DoubtRepeats() { p.doubtsRepeats = true }

// inDoubt reports whether the mark of a message may have been made without a delivery.
func (p *Process) inDoubt(seq uint64) bool {
	line := uint64(p.b.Returns(DoubtLine))
	return seq < line || line == 0 && p.doubtful // without Settings.CountDeliveries only this term knows
}

// markInDoubt marks messages, given in ascending order, that may or may not have been delivered.
func (p *Process) markInDoubt(rs []backingqueue.Range) {
	if p.opt.Attempts != nil && p.set.CountDeliveries {
		p.raiseDoubtLine(rs[len(rs)-1].Last + 1)
	}
	p.fail("mark messages delivered", p.b.Delivered(rs))
}

// markCarried marks messages as delivered so that the marks stand for no attempt.
func (p *Process) markCarried(rs []backingqueue.Range) {
	if len(rs) == 0 || !p.active() {
		return
	}
	var last uint64
	for _, r := range rs {
		last = max(last, r.Last)
	}
	if p.opt.Attempts != nil && p.set.CountDeliveries && last >= uint64(p.b.Returns(DoubtLine)) {
		p.raiseDoubtLine(last + doubtAhead)
	}
	p.fail("mark messages delivered", p.b.Delivered(rs))
}

// raiseDoubtLine turns the marks below end that stand for an attempt into counts.
func (p *Process) raiseDoubtLine(end uint64) {
	from := uint64(p.b.Returns(DoubtLine))
	if end <= from {
		return
	}
	p.b.SetReturns(DoubtLine, int(end))
	for range mostUnderWay {
		seq, held := p.b.Next(from)
		if !held || seq >= end {
			return
		}
		marked := p.b.Marked(seq)
		if !marked && p.opt.Priorities == 0 { // messages are delivered in order
			return
		}
		if marked && p.b.Returns(seq) == 0 {
			p.b.SetReturns(seq, 1)
		}
		from = seq + 1
	}
}

// counted is the message as a client gets it.
func (p *Process) counted(e *backingqueue.Entry) message.Message {
	if p.opt.Attempts == nil {
		return e.Message
	}
	return p.opt.Attempts.Mark(e.Message, p.attempts(e))
}

// attempt notes a delivery for which the message's mark cannot stand.
func (p *Process) attempt(e *backingqueue.Entry) {
	switch n := p.attempts(e); {
	case !p.set.CountDeliveries:
		if n > p.b.Returns(e.Seq) { // its consumer ended with the last master
			p.tries = append(p.tries, try{e.Seq, n})
		}
	case n > 0, p.inDoubt(e.Seq) && (p.set.DeliveryLimit.Set || !e.Delivered):
		// Without a limit, a whole backlog that was marked in doubt is not worth the counts.
		p.tries = append(p.tries, try{e.Seq, min(n+1, DeathMark)})
	}
}

// countAttempts stores the attempts that leave now.
func (p *Process) countAttempts() {
	for _, t := range p.tries {
		if p.active() {
			p.b.SetReturns(t.seq, t.number)
		}
	}
	p.tries = nil
}

// withdrawAttempt takes back the count of a delivery that ended at the consumer's node.
func (p *Process) withdrawAttempt(seq uint64) {
	if p.opt.Attempts == nil || !p.set.CountDeliveries || !p.active() {
		return
	}
	if seq >= uint64(p.b.Returns(DoubtLine)) { // its mark must stand for no attempt
		p.raiseDoubtLine(seq + doubtAhead)
	}
	if n := p.b.Returns(seq); n > 0 && n < DeathMark {
		p.b.SetReturns(seq, n-1)
	}
}

// returns is how often a message was given back, as far as that was counted.
func (p *Process) returns(seq uint64) int {
	n := p.b.Returns(seq)
	if n > DeathMark {
		return 0
	}
	if u, out := p.unacked[seq]; out && !u.carried && p.set.CountDeliveries {
		return max(n-1, 0)
	}
	return n
}

// requeue takes a message back. Without a delivery limit, one that a client asked to requeue goes to the tail, so that a poison message
// does not block the queue; any other goes to its old position.
func (p *Process) requeue(seq uint64, asked, untried bool) {
	switch {
	case untried:
		p.giveBack(seq)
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

// countReturn counts a message that has come back, and returns its attempts so far.
func (p *Process) countReturn(seq uint64) int {
	if p.opt.Attempts == nil {
		return 0
	}
	n := p.b.Returns(seq)
	if n == 0 || !p.set.CountDeliveries {
		n = min(n+1, DeathMark)
		p.b.SetReturns(seq, n)
	}
	return n
}

// returned counts a message that was given back. It reports whether that was once too often, and ends the message then.
func (p *Process) returned(seq uint64) (over bool) {
	n := p.countReturn(seq)
	if limit := p.set.DeliveryLimit; n == 0 || !limit.Set || int64(n) <= limit.Value {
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
