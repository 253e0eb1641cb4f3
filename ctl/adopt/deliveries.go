package adopt

import (
	"errors"
	"fmt"
	"slices"

	"warren/dataplane/door/amqp/amqpclient"
	"warren/dataplane/message/property"
	"warren/metadata/parameter"
)

// A quorum queue of RabbitMQ counts how often each message is requeued, also by the mover, and drops the message at its delivery limit.
// This file keeps the mover from using up that limit. The count arrives with each delivery, so it covers all attempts of all movers.

const (
	// reservedRequeues is how many requeues the mover leaves unused for a message: one for the next mover, and one for an operator who inspects
	// the message.
	reservedRequeues = 2
	// deliveryCountHeader says how often a message was requeued in a quorum queue.
	deliveryCountHeader = "x-delivery-count"
)

// deliveryCounts holds the delivery counts of the messages that one run of the mover has consumed, in order.
type deliveryCounts struct {
	limit  int64 // the delivery limit; negative if the source does not count requeues
	counts []int64
}

// deliveryCounts starts the counts for a run on a queue, with the delivery limit that applies to the mover at its source.
func (c *messageMover) deliveryCounts(q queue) *deliveryCounts {
	version, _ := c.from.ServerProperties["version"].(string)
	limit, limited := release(version).deliveryLimit(q)
	if !limited || q.Type != quorum || amqpclient.SupportsResends(c.from.ServerProperties) { // a Warren counts no delivery to a mover
		limit = -1
	}
	return &deliveryCounts{limit: int64(limit)}
}

// take records how often a delivered message had been requeued before.
func (d *deliveryCounts) take(r *amqpclient.Delivery) {
	if d.limit < 0 {
		return
	}
	header, _ := property.Edit(r.Properties).Header(deliveryCountHeader)
	count, _ := header.(int64)
	if !r.Redelivered { // on a first delivery, the header can only come from the publisher
		count = 0
	}
	d.counts = append(d.counts, count)
}

// recordRequeues records in t the cost of requeueing the run's deliveries, except the first moved ones, which have arrived. The source drops a
// message beyond the limit, and a message near the limit stops further attempts.
func (d *deliveryCounts) recordRequeues(t *tally, moved int) {
	// atLastDelivery covers every delivery of the run: the run has seen a message that one more requeue would drop.
	t.atLastDelivery = d.limit > 0 && slices.ContainsFunc(d.counts, func(count int64) bool { return count >= d.limit })
	for _, count := range d.counts[min(moved, len(d.counts)):] {
		switch returnsLeft := d.limit - count - 1; { // the 1 is the present requeue
		case returnsLeft < 0:
			t.droppedAtDeliveryLimit++
		case returnsLeft <= reservedRequeues:
			t.nearLimit = true
		}
	}
}

// recordUnreadRequeues records in t that deliveries with unknown counts may have been in flight when the run ended. It records nothing if the
// last delivery seen was a first delivery: a quorum queue delivers requeued messages first, so those that follow are first deliveries too.
func (d *deliveryCounts) recordUnreadRequeues(t *tally) {
	if n := len(d.counts); n > 0 && d.counts[n-1] == 0 && d.limit > 0 {
		return
	}
	t.perhapsDroppedAtLimit = true
	// With unknown counts, the mover assumes that a message is near the limit once the failed attempts have used up all pauses between
	// retries.
	t.nearLimit = t.nearLimit || t.attempts >= len(attemptPauses)
}

// mustStopRetrying reports whether the mover must make no further attempt, because a message is near its delivery limit. With a
// limit below lowDeliveryLimit, the operator has accepted that risk.
func (t *tally) mustStopRetrying() bool {
	limit, given := t.limit("delivery-limit")
	return t.nearLimit && (!given || limit >= lowDeliveryLimit)
}

// problemText says why a queue does not move. t.problem must not be nil.
func (t *retries) problemText() string {
	if t.nearLimit && t.halted {
		return fmt.Sprintf("%v; it is not tried again, because the source could soon drop a message at its delivery limit: "+
			"consume the message there, or remove the cause and run the command with --accept delivery-limit", t.problem)
	}
	return t.problem.Error()
}

// errInherited is the problem of a queue that applyTakeover halts.
var errInherited = errors.New("this worker does not know how often those before it have given its messages back")

// recordTakeover records that this mover continues the work of another, and the adoption's state at that moment.
func (l *Ledger) recordTakeover(a parameter.Adoption) { l.locked(func() { l.stateAtTakeover = &a }) }

// applyTakeover updates the tally of a queue with a delivery limit when a mover that has taken the work over first looks at it.
// The source has got back what the previous mover held, and may have dropped some of it. A queue that still has messages
// after the cut is halted: the previous mover may have left them to spare their last deliveries.
func (c *messageMover) applyTakeover(t tally) tally {
	var found *parameter.Adoption
	c.ledger.locked(func() { found = c.ledger.stateAtTakeover })
	if found == nil || t.seen || c.deliveryCounts(t.queue).limit < 0 {
		return t
	}
	c.ledger.note("what the source has dropped at a delivery limit before this node took over is not counted")
	return c.ledger.update(t.Name, func(t *tally) {
		t.seen = true
		t.perhapsDroppedAtLimit = c.ledger.interrupted(t.Name)
		if found.Phase == parameter.Settled && t.left > 0 {
			t.problem, t.skipped, t.halted, t.nearLimit = errInherited, true, true, true
		}
	})
}

// lossByDeliveries says why a queue's result needs the risk "delivery-limit"; "" if it does not.
func (t *sourceLosses) lossByDeliveries() string {
	switch {
	case t.droppedAtDeliveryLimit > 0:
		return fmt.Sprintf("the source has dropped or dead-lettered %d at its delivery limit, after the migration "+
			"worker had to give them back; those that it had sent on may have arrived", t.droppedAtDeliveryLimit)
	case t.perhapsDroppedAtLimit:
		return "the move was interrupted by the end of a node or a connection; if messages were on their last delivery then, " +
			"the source has dropped or dead-lettered them, and they cannot be counted"
	}
	return ""
}
