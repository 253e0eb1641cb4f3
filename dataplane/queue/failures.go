package queue

import (
	"warren/dataplane/base/info"
	"warren/dataplane/queue/protocol"
	"warren/metadata/base/clock"
)

// This file detects two conditions for monitoring: consumers that fail on nearly all messages, and a full queue. A consumer fails on a
// message when it rejects or requeues it, or goes away with it. A run is an unbroken period of such failures, which is reported so that an
// operator notices broken workers even if no backlog grows. These are the thresholds of docs/reference/rules/vitals.md.
const (
	// One acknowledgement outweighs ackWeight rejections, and endingAcks in a row outweigh any number.
	ackWeight  = 9
	endingAcks = 10
	// A run is reported after failingMillis. It needs fewRejections over that time, or manyRejections at once.
	failingMillis  = 60_000
	fewRejections  = 10
	manyRejections = 100
	// A run ends curedMillis after its last rejection if an acknowledgement has followed, and else after forgetMillis.
	curedMillis  = 15_000
	forgetMillis = 3600_000
	// fullMillis is how long a queue counts as full after its length limit has last dropped or refused a message.
	fullMillis = 60_000
)

// rejections tracks a run, a period in which consumers fail on all or nearly all messages. The zero value means that there is no run.
type rejections struct {
	// first and last are the times of the run's first and latest failure.
	first, last clock.Even
	// returned counts the messages that were requeued, and ended those that were rejected for good or used up their attempts. One message
	// may count in both, so the greater of the two is the number of failed messages.
	returned, ended int64
	// seconds counts the seconds in which something has failed.
	seconds   int64
	discarded int64 // the ended messages that were dropped, not dead-lettered
	acked     int64 // the messages that were acknowledged during the run
	// weight rises with each failed message and falls with each acknowledgement. The run is over at 0.
	weight    int64
	answered  bool // a client has rejected a message of the run, and has not only gone away
	ackedLast bool // an acknowledgement has followed the latest failure
}

// over reports whether there is no run: acknowledgements have outweighed it, or its last failure is too long ago.
func (r *rejections) over(now clock.Even) bool {
	return r.weight == 0 || now.Sub(r.last) > forgetMillis || (r.ackedLast && now.Sub(r.last) > curedMillis)
}

// fail begins a run, or continues it.
func (r *rejections) fail(now clock.Even) {
	if r.over(now) {
		*r = rejections{first: now}
	}
	if now/1000 != r.last/1000 {
		r.seconds++
	}
	r.last, r.ackedLast = now, false
}

// count increments the given counter, which is r.returned or r.ended. If the number of failed messages rises as a result, so does the
// weight.
func (r *rejections) count(to *int64) {
	before := r.messages()
	*to++
	r.weight = min(r.weight+r.messages()-before, ackWeight*endingAcks)
}

func (r *rejections) messages() int64 { return max(r.returned, r.ended) }

// succeed counts n acknowledged messages against a run, if there is one.
func (r *rejections) succeed(n int64) {
	if r.weight > 0 && n > 0 {
		r.acked, r.ackedLast, r.weight = r.acked+n, true, max(r.weight-ackWeight*n, 0)
	}
}

// noteOutcome updates the run of rejections when a client settles a message. Failures of shovels and federation links (u.carried) are left
// out, because monitoring reports them separately. So are deliveries that no client has seen, and requeues for which no consumer is to
// blame. u.again means that the message was delivered before, and m.ByClient that the client asked for the requeue and did not merely go
// away.
func (p *Process) noteOutcome(u *unacked, m *protocol.Ack) {
	r := &p.progress.rejections
	switch {
	case m.Outcome == protocol.Acked:
		r.succeed(1)
	case u.carried:
	case m.Outcome == protocol.Rejected:
		p.noteFailed()
	case m.Unseen || m.Cause == protocol.NoPenalty || (m.ByClient && u.consumer == nil): // a basic.get with a requeue may only be an inspection
	// A message counts when a client first requeues it, or when it begins a new run.
	case !u.again && m.ByClient, u.again && r.over(p.now):
		r.fail(p.now)
		r.count(&r.returned)
	case u.again: // also if the client never answered, as when a worker crashes on the message each time
		r.fail(p.now)
	}
	// An inspection with basic.get, or a requeue by a shovel, says nothing about the consumers.
	requeuedByConsumer := m.Outcome != protocol.Acked && m.ByClient && u.consumer != nil
	if !u.carried && (m.Outcome == protocol.Rejected || requeuedByConsumer) {
		r.answered = true
	}
}

// noteFailed counts a message that was rejected for good, or has used up its attempts.
func (p *Process) noteFailed() {
	r := &p.progress.rejections
	r.fail(p.now)
	r.count(&r.ended)
	if !p.set.DeadLetter {
		r.discarded++
	}
}

// FailedBefore takes the count of one failed message back. The owner calls it when a dead letter's x-death header shows that the message
// has died in this queue before. A few messages that circle through delay queues for retries must not look like many.
func (p *Process) FailedBefore() {
	r := &p.progress.rejections
	r.ended = max(r.ended-1, 0)
}

// Rejections describes the present run of failures for monitoring. It is nil unless the consumers have failed on all
// messages, or nearly all, for failingMillis.
func (p *Process) Rejections() *info.Rejections {
	r := &p.progress.rejections
	n := r.messages()
	// The queue is blocked if consumers acknowledge nothing and keep failing, perhaps on the same few messages, while others wait.
	blocking := r.acked == 0 && r.seconds >= fewRejections && p.active() && p.readyCount() >= fewRejections
	// A burst counts only messages that are rejected for good, because a worker that stops requeues its whole prefetch at once. It also
	// needs present or regular (served) consumers, because an operator may discard many messages with basic.get.
	burst := r.ended >= manyRejections && (p.consumers.count > 0 || p.progress.served)
	steady := (n >= fewRejections || blocking) && r.last.Sub(r.first) >= failingMillis
	lasting := steady || (burst && p.now.Sub(r.first) >= failingMillis)
	if !p.active() || r.over(p.now) || !lasting || n < ackWeight*r.acked {
		return nil
	}
	run := info.Run{Messages: n, First: p.now.Sub(r.first), Last: p.now.Sub(r.last)}
	return &info.Rejections{Run: run, Acknowledged: r.acked, Discarded: r.discarded, Unanswered: !r.answered}
}

// Overflow describes a full queue for monitoring. It is nil unless a length limit has dropped or refused messages in this term, and the
// queue is still full or was so a moment ago.
func (p *Process) Overflow() *info.Overflow {
	if !p.active() || !p.hasLengthLimit() || p.progress.lastOverflowAt == 0 {
		return nil
	}
	// The queue is still full if one more message of average size would exceed a limit.
	average := p.readyBytes() / int64(max(p.length(), 1))
	if !p.justOverflowed() && !p.exceedsLimits(1, average) {
		return nil
	}
	refuses := p.set.Overflow != DropHead
	return &info.Overflow{Refuses: refuses, Lettered: p.set.DeadLetter && (!refuses || p.set.Overflow == RejectPublishDLX)}
}

// justOverflowed reports whether a length limit has dropped or refused a message within the last fullMillis.
func (p *Process) justOverflowed() bool {
	return p.progress.lastOverflowAt != 0 && p.now.Sub(p.progress.lastOverflowAt) < fullMillis
}

// failuresSteady reports whether the results of Rejections and Overflow stay the same if only time passes.
func (p *Process) failuresSteady() bool {
	r := &p.progress.rejections
	return (r.over(p.now) || max(r.messages(), r.seconds) < fewRejections) && !p.justOverflowed()
}
