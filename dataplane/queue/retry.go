package queue

import (
	"math"

	"warren/dataplane/queue/protocol"
	"warren/metadata/base/clock"
)

// Delayed retries (mirroring.md, Delayed retries). A message that a consumer gives back stays at its position, neither
// ready nor outstanding, until it is due. The Backing keeps that time beside the message's count, so a new master reads
// no message to learn which ones wait.

// Retry says which messages wait before they are delivered again, and for how long. With the zero value none does.
type Retry struct {
	// Attempts, if not nil, makes a queue without Options.Attempts count its deliveries.
	Attempts AttemptMarker
	// Failed and Returned select, by protocol.Cause, which requeued messages wait.
	Failed, Returned bool
	// Min and Max are milliseconds. Max is 0 if no message waits.
	Min, Max int64
	// Multiplier is the factor by which each delay exceeds the one before. If it is 0, each delay is longer by Min.
	Multiplier float64
}

// delay is how many milliseconds a message waits after so many attempts.
func (r *Retry) delay(attempts int) int64 {
	factor := float64(attempts)
	if r.Multiplier > 0 {
		factor = math.Pow(r.Multiplier, factor-1)
	}
	return int64(min(float64(r.Min)*factor, float64(r.Max)))
}

// delays reports whether a message that is given back for this cause waits before its next delivery.
func (r *Retry) delays(cause protocol.Cause) bool {
	return (cause == protocol.Failed && r.Failed) || (cause == protocol.Returned && r.Returned)
}

// scheduleRetry makes a message wait for its retry, for a delay that depends on its attempts. Its return must have been counted.
func (p *Process) scheduleRetry(seq uint64) {
	p.scheduleRetryAt(seq, p.now.Add(p.set.Retry.delay(p.b.Returns(seq))))
}

// scheduleRetryAt withholds a message until due, and stores that time for later masters.
func (p *Process) scheduleRetryAt(seq uint64, due clock.Even) {
	p.b.SetRetryTime(seq, due)
	if !p.isLate(seq) { // a late message begins to wait when its body has arrived
		p.retries.add(seq, due)
	}
}

// postponeReplayedRequeue starts the retry delay for a requeue that a node had sent to the previous master, which may not have received it.
// Without this, the message would be ready at once after the failover. It does nothing if the store shows that the requeue was handled, or
// once this master serves. The requeue may be an old one that the previous master has handled already, so the delivery limit is not
// applied.
func (p *Process) postponeReplayedRequeue(seq uint64, m *protocol.Ack) {
	// A count above DeathMark means that the message waits to be dead-lettered.
	known := p.b.RetryTime(seq) != 0 || p.taken(seq) || p.b.Returns(seq) > DeathMark
	// gathering is the state of a new master until all nodes have attached. An Unseen delivery has reached no client, so it is no attempt.
	if p.state == gathering && !m.Unseen && p.set.Retry.delays(m.Cause) && !known {
		p.attempts.countReturn(seq)
		p.scheduleRetry(seq)
	}
}

// cancelRetry cancels the retry of a message, if it waits for one, because the message becomes outstanding or dead, or is
// dropped.
func (t *term) cancelRetry(seq uint64) {
	if t.retries.has(seq) {
		t.retries.drop(seq)
		t.b.SetRetryTime(seq, 0)
	}
}

// loadRetries finds the messages that earlier masters have left waiting.
func (p *Process) loadRetries() {
	p.retries.times = p.b
	for seq, due := range p.b.RetryTimes() {
		if due > p.now && !p.isLate(seq) {
			p.retries.add(seq, due)
		}
	}
}

// releaseRetries makes the messages ready whose retries are due, up to Limits.FlushRetries. It reports whether it
// stopped at that limit.
func (p *Process) releaseRetries() (more bool) {
	if p.retries.count == 0 {
		return false
	}
	// The policy may have been shortened or removed, or the clock set back.
	p.retries.shorten(p.now.Add(p.set.Retry.Max), p.b.SetRetryTime)
	p.noteUse() // a queue with waiting retries counts as used
	for released := 0; !p.opt.checkReached("FlushRetries", released == p.opt.FlushRetries); released++ {
		next, ok := p.retries.first()
		if !ok || next.at > p.now || !p.active() {
			return false
		}
		p.retries.drop(next.seq)
		p.order.giveBack(next.seq)
	}
	return true
}
