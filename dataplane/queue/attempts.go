package queue

import (
	"warren/dataplane/message"
	"warren/dataplane/queue/protocol"
	"warren/dataplane/storage/backingqueue"
)

// This file counts the attempts to deliver a message. Quorum queues always count them, and classic queues do while they have delayed
// retries (Settings.Retry). Clients see the earlier attempts in x-delivery-count, and a message that comes back more often than
// Settings.DeliveryLimit allows becomes a dead letter (mirroring.md, Delivery counts).
//
// The Backing stores two things for a message. Its mark is the flag that it was delivered, which clients see as redelivered. Its count
// (Backing.Returns) is the number of its attempts. To save a write for most messages, a mark without a count stands for one attempt. Counts
// are capped at DeathMark, because higher values encode why a message waits to be dead-lettered (letters_marks.go).
//
// Three kinds of marks must stand for no attempt, and are called "in doubt":
//   - A new master marks all messages that its failed predecessor may have delivered.
//   - A carried delivery goes to a shovel, a federation link or a migration worker, which only passes the message on.
//   - A withdrawn delivery has reached no client, or has come back through no fault of its consumer.
//
// The doubt line tells the marks apart. It is one stored position for the whole queue: below it, every mark is in doubt, and only counts
// stand for attempts. The line only rises.
//
// With Settings.CountDeliveries, which the broker sets for quorum queues and for queues with delayed retries, an attempt is counted when it
// begins. The count then survives a master that dies together with its consumer. Without that setting, an attempt is counted when the
// message comes back.

// DoubtMarkerPosition is where the doubt line is stored: no message has this position, so its count holds the line. A count of 0 means that
// no line is stored.
const DoubtMarkerPosition = 0

// doubtAhead is how far the doubt line is raised above a carried or withdrawn message. The line rises in large steps because each change is
// written to every disk.
const doubtAhead = 1024

// AttemptMarker writes the delivery count and the annotations of consumers into messages, whose format this package does not
// know.
type AttemptMarker interface {
	// Mark returns the message with the number of its earlier attempts in x-delivery-count. It does not concern the stored mark.
	Mark(m message.Message, attempts int) message.Message
	// Annotate adds a protocol.Ack.Note to properties, or to an earlier note.
	Annotate(properties, note []byte) []byte
}

// try is a delivery count that is to be stored for the message at seq.
type try struct {
	seq    uint64
	number int
}

// attempts keeps the marks and counts that say whether, and how often, a message was delivered.
type attempts struct {
	*term
	// allMarksInDoubt is set by MarkPossiblyDelivered, and puts every mark in doubt while no doubt line is stored. repeatsInDoubt is also
	// set by MarkRepeatsPossiblyDelivered: a publish that its node had already sent to a master gets a mark in doubt when it is stored.
	allMarksInDoubt, repeatsInDoubt bool
	// The marks and counts of the deliveries of this Flush are gathered here, and stored at its end.
	marks         []backingqueue.Range // to be marked delivered
	carried       []backingqueue.Range // to be marked delivered without counting an attempt
	pendingCounts []try
}

// counter returns the queue's Attempts, from its options or its retry settings. It is nil unless the queue counts
// attempts.
func (t *term) counter() AttemptMarker {
	if t.opt.Attempts != nil {
		return t.opt.Attempts
	}
	return t.set.Retry.Attempts
}

// beginCounting raises the doubt line above all present messages when a queue starts to count attempts and has not always done so. That is
// a classic queue that gets delayed retries, or a queue whose declaration was altered and may have had another type before. Such a queue
// has kept no doubt line, so none of its old marks may cost an attempt.
func (t *term) beginCounting() {
	alwaysCounted := t.opt.Attempts != nil && !t.opt.Altered
	if t.active() && t.counter() != nil && !alwaysCounted {
		t.b.SetReturns(DoubtMarkerPosition, max(int(t.b.Stats().NextSeq), t.b.Returns(DoubtMarkerPosition), 1))
	}
}

// attemptsMade returns how often a ready message is known to have been delivered: its count, or 1 for a mark that is not in
// doubt.
func (a *attempts) attemptsMade(e *backingqueue.Entry) int {
	n := a.b.Returns(e.Seq)
	if n == 0 && e.Delivered && !a.inDoubt(e.Seq) {
		n = 1
	}
	return n
}

// MarkPossiblyDelivered tells the process, right after Promote, that the previous master may have delivered messages without informing the other copies.
// This concerns the messages that this copy holds, and those that nodes publish again in this term. They get the redelivered flag, but no
// attempt is counted.
func (p *Process) MarkPossiblyDelivered() error {
	p.attempts.allMarksInDoubt, p.attempts.repeatsInDoubt = true, true
	if next := p.b.Stats().NextSeq; next > 1 && p.opt.Log == nil { // Log is set only for a stream
		p.attempts.markInDoubt([]backingqueue.Range{{First: 1, Last: next - 1}})
	}
	return p.err
}

// MarkRepeatsPossiblyDelivered is like MarkPossiblyDelivered, but only for the messages that nodes publish again. It is for a master that
// can trust its stored marks, but has seen an earlier failover. For example, master A delivers a message that no mirror has received, and
// fails. Its successor B hands over to C in a planned move before the publisher's node has repeated the publish, so C must flag it.
func (p *Process) MarkRepeatsPossiblyDelivered() { p.attempts.repeatsInDoubt = true }

// inDoubt reports whether the mark of a message may have been made without a delivery.
func (a *attempts) inDoubt(seq uint64) bool {
	line := uint64(a.b.Returns(DoubtMarkerPosition))
	return seq < line || line == 0 && a.allMarksInDoubt
}

// markDelivered has the Backing mark messages as delivered.
func (a *attempts) markDelivered(rs []backingqueue.Range) {
	a.fail("mark messages delivered", a.b.Delivered(rs, a.counter() != nil))
}

// markInDoubt marks messages, given in ascending order, that may or may not have been delivered.
func (a *attempts) markInDoubt(rs []backingqueue.Range) {
	if a.counter() != nil && a.set.CountDeliveries {
		a.raiseDoubtLine(rs[len(rs)-1].Last + 1)
	}
	a.markDelivered(rs)
}

// markCarried marks messages as delivered, and first moves the doubt line above them so that the marks stand for no attempt.
func (a *attempts) markCarried(rs []backingqueue.Range) {
	if len(rs) == 0 || !a.active() {
		return
	}
	var last uint64
	for _, r := range rs {
		last = max(last, r.Last)
	}
	if a.counter() != nil && a.set.CountDeliveries && last >= uint64(a.b.Returns(DoubtMarkerPosition)) {
		a.raiseDoubtLine(last + doubtAhead)
	}
	a.markDelivered(rs)
}

// raiseDoubtLine moves the doubt line up to end. The marks that it passes stood for one attempt each, so they are
// turned into counts, up to Limits.DoubtMarks of them.
func (a *attempts) raiseDoubtLine(end uint64) {
	from := uint64(a.b.Returns(DoubtMarkerPosition))
	if end <= from {
		return
	}
	a.b.SetReturns(DoubtMarkerPosition, int(end))
	for marks := 0; !a.opt.checkReached("DoubtMarks", marks == a.opt.DoubtMarks); marks++ {
		seq, held := a.b.Next(from)
		if !held || seq >= end {
			return
		}
		marked := a.b.IsMarkedDelivered(seq)
		if !marked && a.opt.Priorities == 0 && a.set.Groups.Key == nil { // messages are delivered in order, so no later one has a mark
			return
		}
		if marked && a.b.Returns(seq) == 0 {
			a.b.SetReturns(seq, 1)
		}
		from = seq + 1
	}
}

// counted returns the message as a client gets it: with its delivery count and the annotations of earlier consumers, if
// the queue counts attempts.
func (a *attempts) counted(e *backingqueue.Entry) message.Message {
	if a.counter() == nil {
		return e.Message
	}
	return a.counter().Mark(a.notes.apply(e, a.opt.Attempts), a.attemptsMade(e))
}

// attempt notes the count to store for a delivery that begins now, unless the message's mark already implies that count.
func (a *attempts) attempt(e *backingqueue.Entry) {
	switch n := a.attemptsMade(e); {
	case !a.set.CountDeliveries:
		// The message has a mark and no count: its consumer ended with the previous master, so its return was never counted.
		if n > a.b.Returns(e.Seq) {
			a.pendingCounts = append(a.pendingCounts, try{e.Seq, n})
		}
	// A count is needed for every attempt after the first, and for a first attempt below the doubt line, where the mark stands for none.
	// The exception is an already marked message below the line in a queue without a delivery limit. After a failover the whole backlog is
	// like that, and a count for each message would not be worth its cost.
	case n > 0, a.inDoubt(e.Seq) && (a.set.DeliveryLimit.Set || !e.Delivered):
		a.pendingCounts = append(a.pendingCounts, try{e.Seq, min(n+1, DeathMark)})
	}
}

// noteDelivery notes the mark and the count to store for a delivery that has to be acknowledged. A carried delivery gets a mark that stands for no
// attempt.
func (a *attempts) noteDelivery(e *backingqueue.Entry, carried bool) {
	if carried && a.counter() != nil {
		if !e.Delivered {
			a.carried = addRange(a.carried, e.Seq)
		}
		return
	}
	if !e.Delivered {
		a.marks = addRange(a.marks, e.Seq)
	}
	if a.counter() != nil {
		a.attempt(e)
	}
}

// store hands the marks and counts that this Flush has gathered to the Backing.
func (a *attempts) store() {
	if len(a.marks) > 0 && a.active() {
		a.markDelivered(a.marks)
	}
	for _, t := range a.pendingCounts {
		if a.active() {
			a.b.SetReturns(t.seq, t.number)
		}
	}
	a.markCarried(a.carried)
	a.marks, a.carried, a.pendingCounts = nil, nil, nil
}

// withdraw takes back the attempt that was counted for a delivery, because no client saw the message or none is to
// blame for its return.
func (a *attempts) withdraw(seq uint64) {
	if a.counter() == nil || !a.set.CountDeliveries || !a.active() {
		return
	}
	if seq >= uint64(a.b.Returns(DoubtMarkerPosition)) { // its mark must stand for no attempt
		a.raiseDoubtLine(seq + doubtAhead)
	}
	if n := a.b.Returns(seq); n > 0 && n < DeathMark {
		a.b.SetReturns(seq, n-1)
	}
}

// returns reports how often a message was given back, as far as that was counted. An attempt that is still under way is left out, and the
// result is 0 for a message that waits to be dead-lettered.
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

// requeue takes back a message that a node has given back. That counts as an attempt, so the message may reach the delivery limit or wait
// for a retry, unless the delivery was carried, unseen or waived. In a quorum queue without a delivery limit, a message that a client asked
// to requeue goes to the tail, so that a poison message does not block the queue. Any other message goes to its old position.
func (p *Process) requeue(seq uint64, m *protocol.Ack, carried bool) {
	switch {
	case carried:
		p.order.giveBack(seq)
	case m.Unseen, m.Cause == protocol.NoPenalty && p.waivesAttempt(seq):
		p.attempts.withdraw(seq)
		p.order.giveBack(seq)
	case p.endAtDeliveryLimit(seq):
	case p.set.Retry.delays(m.Cause):
		p.scheduleRetry(seq)
	case m.ByClient && p.opt.Attempts != nil && !p.set.DeliveryLimit.Set:
		p.order.requeueAtTail(seq)
	default:
		p.order.giveBack(seq)
	}
}

// waivesAttempt reports whether a return for which no consumer is to blame is left out of the message's attempts. It always is in a queue
// with retries, and while the cluster itself has disconnected all clients so that a standby cluster can take over (HeldBySeal). A quorum
// queue without retries counts such a return, as in RabbitMQ, unless the message would then exceed the delivery limit.
func (p *Process) waivesAttempt(seq uint64) bool {
	if p.set.Retry.Attempts != nil || p.set.Held == HeldBySeal {
		return true
	}
	return p.counter() != nil && p.set.DeliveryLimit.Set && int64(p.attempts.countAfterReturn(seq)) > p.set.DeliveryLimit.Value
}

// countReturn stores the count of a message that has come back, and returns its attempts so far. It returns 0 if the
// queue does not count.
func (a *attempts) countReturn(seq uint64) int {
	if a.counter() == nil {
		return 0
	}
	n := a.countAfterReturn(seq)
	if n != a.b.Returns(seq) {
		a.b.SetReturns(seq, n)
	}
	return n
}

// countAfterReturn is the count of a delivered message once it has come back. With Settings.CountDeliveries a stored count
// includes the present attempt already.
func (a *attempts) countAfterReturn(seq uint64) int {
	n := a.b.Returns(seq)
	if n == 0 || !a.set.CountDeliveries {
		return min(n+1, DeathMark)
	}
	return n
}

// endAtDeliveryLimit counts the return of a message. If that exceeds the delivery limit, it dead-letters or drops the
// message, and reports true.
func (p *Process) endAtDeliveryLimit(seq uint64) (over bool) {
	n := p.attempts.countReturn(seq)
	if limit := p.set.DeliveryLimit; n == 0 || !limit.Set || int64(n) <= limit.Value {
		return false
	}
	p.noteFailed()
	switch {
	case p.isLate(seq):
		p.condemnLate(seq, ReasonDeliveryLimit)
	case p.set.DeadLetter:
		p.letters.add(seq, pendingLetter{reason: ReasonDeliveryLimit, size: p.b.BodySize(seq)})
	default:
		p.letters.countDeaths(ReasonDeliveryLimit, false, 1)
		p.removeAs([]backingqueue.Range{{First: seq, Last: seq}}, ReasonDropped, backingqueue.OverDeliveryLimit)
	}
	return true
}

// mark marks one message as delivered at once. It is used when a node reports a delivery that an earlier master has made.
func (a *attempts) mark(seq uint64, carried bool) {
	rs := []backingqueue.Range{{First: seq, Last: seq}}
	if carried {
		a.markCarried(rs)
		return
	}
	a.markDelivered(rs)
}
