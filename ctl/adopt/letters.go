package adopt

import (
	"cmp"
	"fmt"
	"slices"

	"warren/dataplane/base/info"
	"warren/dataplane/exchange/loss"
)

// This file predicts where a move would lose dead letters: expired messages whose target queue is full or missing. Consumers wait during a
// move, so messages can expire that would have been consumed otherwise. The predictions become findings, and package loss computes them.
//
// A move is assumed to take at most leastMoveMillis plus millisPerMessage for each message. Both are far above real durations.
const (
	leastMoveMillis  = 15 * 60 * 1000
	millisPerMessage = 2
)

// expiresSoon says whether a queue's message-ttl can pass during the move. Every messageBytes of the virtual host's bodies count as one
// more message.
func (e inventory) expiresSoon(q queue) bool {
	ttl, set := q.limit("message-ttl")
	return set && uint64(ttl) < leastMoveMillis+millisPerMessage*(e.Messages+e.Bytes/messageBytes)
}

// amount estimates the size of a number of messages from the queue's average message size.
func (q queue) amount(messages uint64) loss.Amount {
	size := cmp.Or(q.Bytes/max(q.Messages, 1), messageBytes) // RabbitMQ reports sizes only if its statistics are on
	return loss.Amount{Messages: int64(messages), Bytes: int64(min(messages, loss.Unbounded/size) * size)}
}

// limits returns the queue's length limits for a prediction of losses.
func (q queue) limits() (l loss.Limits) {
	if n, set := q.limit("max-length"); set {
		l.MaxLength = new(int64(n))
	}
	if n, set := q.limit("max-length-bytes"); set {
		l.MaxBytes = new(int64(n))
	}
	return l
}

// predict follows the arrivals along the dead letter routes between the queues in among, and returns where they end up or are lost. adjust
// completes the description of each queue.
func (e inventory) predict(among []queue, arrivals []loss.Arrival, adjust func(queue, *loss.Queue)) loss.Outcome {
	facts := map[string]*loss.Queue{}
	for _, q := range among {
		f := &loss.Queue{RejectsPublish: q.rejectsWhenFull(), Current: q.amount(q.Messages), KeepsLetters: q.has(deadLetterKey) && q.deadLettersAtLeastOnce()}
		if q.has(deadLetterKey) {
			f.DeadLetters = &loss.Address{Exchange: q.setting(deadLetterKey), Key: q.setting(deadLetterRoutingKey), HasKey: q.has(deadLetterRoutingKey)}
		}
		if q.isMovable() {
			f.Limits = q.limits()
		}
		if q.movesOrIsCopied() {
			adjust(q, f)
			facts[q.Name] = f
		}
	}
	bindings := filterMap(e.topology.Bindings, func(b binding) (info.Binding, bool) { return b.Binding, true })
	return loss.TopologyOf(facts, e.topology.Exchanges, bindings, e.alternates).Predict(arrivals...)
}

// deadLetterArrival describes a number of the queue's messages as being dead-lettered, as input for predict.
func (q queue) deadLetterArrival(messages uint64) loss.Arrival {
	return loss.Arrival{Queue: loss.Name{Name: q.Name}, Amount: q.amount(messages), DeadLettered: true}
}

// overdueLosses names the queues whose overdue messages (held by consumers beyond their time to live) would be dead-lettered to no queue,
// or to a full one.
func (e inventory) overdueLosses() []string {
	overdue := filterMap(e.queues, func(q queue) (loss.Arrival, bool) {
		return q.deadLetterArrival(q.overdue), q.isMovable() && q.overdue > 0
	})
	risks := e.predict(e.queues, overdue, func(queue, *loss.Queue) {}).Risks()
	return filterMap(overdue, func(a loss.Arrival) (string, bool) {
		return fmt.Sprintf("%s (%d)", a.Queue.Name, a.Messages), slices.ContainsFunc(risks, func(l loss.Loss) bool { return l.Origin == a.Queue })
	})
}

// overflowingDelayTargets names the queues that lack room for all messages in the delay queues that dead-letter to them. A delay queue has a
// message-ttl and no consumers.
func (e inventory) overflowingDelayTargets() []string {
	consumed := map[string]bool{}
	for _, c := range e.consumers {
		consumed[c.Queue.Name] = true
	}
	delays := func(q queue) bool { return q.isMovable() && q.has("message-ttl") && !consumed[q.Name] }
	due := filterMap(e.queues, func(q queue) (loss.Arrival, bool) { return q.deadLetterArrival(q.Messages), delays(q) })
	// Assume that a target's present messages have been consumed when the delayed ones fall due.
	outcome := e.predict(e.queues, due, func(q queue, f *loss.Queue) { f.Current, f.Expires = loss.Amount{}, delays(q) && f.DeadLetters != nil })
	risks := outcome.Risks()
	return filterMap(outcome.Inflows, func(v *loss.Inflow) (string, bool) {
		overflows := func(l loss.Loss) bool { return l.Queue == v.Queue && l.Cause != loss.Expired }
		return fmt.Sprintf("%s (%d fall due)", v.Queue.Name, v.Messages), slices.ContainsFunc(risks, overflows)
	})
}

// waitingLosses names the queues that would lose dead letters from the queues in ahead, which are copied before the cutover while their
// consumers wait. The queues in ahead are assumed to double meanwhile. Even without a message-ttl, any message may have its own expiration,
// which no listing shows.
func (e inventory) waitingLosses(ahead []string) []string {
	soon, passing := names(e.queues, e.expiresSoon), names(e.queues, func(q queue) bool { return q.has(deadLetterKey) })
	expiring := filterMap(e.queues, func(q queue) (loss.Arrival, bool) {
		return q.deadLetterArrival(2 * q.Messages), slices.Contains(ahead, q.Name) && (e.expiresSoon(q) || !q.has("message-ttl"))
	})
	// e.destinationQueues holds the queues as the other cluster will have them. Each is taken to hold the source's messages too.
	there := filterMap(queuePairs(e.queues, e.destinationQueues), func(p queuePair) (queue, bool) { // the limits of both clusters apply
		p.to.Messages, p.to.Bytes = p.to.Messages+p.from.Messages, p.to.Bytes+p.from.Bytes
		return p.to, true
	})
	adjust := func(q queue, f *loss.Queue) { f.Expires = e.expiresSoon(q) }
	risks := slices.Concat(e.predict(e.queues, expiring, adjust).Risks(), e.predict(there, expiring, adjust).Risks())
	return filterMap(risks, func(l loss.Loss) (string, bool) {
		// If expirations are only assumed, a loss on the queue's own route, such as a retry loop, is not reported.
		byRoute := l.Queue == l.Origin || (l.Cause == loss.Expired && slices.Contains(passing, l.Queue.Name))
		return l.Queue.Name, !byRoute || slices.Contains(soon, l.Origin.Name)
	})
}
