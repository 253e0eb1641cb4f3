package adopt

import (
	"errors"
	"fmt"
	"slices"

	"warren/dataplane/door/amqp/amqpclient"
	"warren/dataplane/message/property"
	"warren/metadata/parameter"
)

// A quorum queue of RabbitMQ counts each message that a mover gives back, and drops it at its delivery limit. The count comes with
// the message, so it holds for all attempts of all movers.

const (
	// spareReturns is how many returns a mover leaves a message: one for its successor, and one for an operator's look.
	spareReturns = 2
	// deliveryCountHeader says how often a quorum queue has got a message back.
	deliveryCountHeader = "x-delivery-count"
)

// deliveryCounts are those of the messages that one run has taken, in their order.
type deliveryCounts struct {
	limit  int64 // negative: the source counts no return
	counts []int64
}

// deliveryCounts starts the counts for a run on a queue, with the delivery limit that applies to the mover at its source.
func (c *carrier) deliveryCounts(q queue) *deliveryCounts {
	version, _ := c.from.Server["version"].(string)
	limit, limited := release(version).deliveryLimit(q)
	if !limited || q.Type != quorum || amqpclient.TakesResends(c.from.Server) { // a Warren counts no delivery to a mover
		limit = -1
	}
	return &deliveryCounts{limit: int64(limit)}
}

// take records how often the source had got a delivery back before.
func (d *deliveryCounts) take(r *amqpclient.Received) {
	if d.limit < 0 {
		return
	}
	header, _ := property.Edit(r.Properties).Header(deliveryCountHeader)
	count, _ := header.(int64)
	if !r.Redelivered { // the header is the publisher's
		count = 0
	}
	d.counts = append(d.counts, count)
}

// giveBack notes in t what it costs that the run's deliveries return to the source, except the first ones, which were
// moved. A message beyond the limit is dropped, and one near it stops further attempts.
func (d *deliveryCounts) giveBack(t *tally, moved int) {
	t.lastDeliveries = d.limit > 0 && slices.ContainsFunc(d.counts, func(count int64) bool { return count >= d.limit })
	for _, count := range d.counts[min(moved, len(d.counts)):] {
		switch returnsLeft := d.limit - count - 1; {
		case returnsLeft < 0:
			t.spent++
		case returnsLeft <= spareReturns:
			t.nearLimit = true
		}
	}
}

// giveBackUnread notes in t that deliveries may have been on their way when the run ended, whose counts nobody has seen. A quorum
// queue delivers returned messages first, so those behind a fresh one are fresh, too.
func (d *deliveryCounts) giveBackUnread(t *tally) {
	if n := len(d.counts); n > 0 && d.counts[n-1] == 0 && d.limit > 0 {
		return
	}
	t.perhapsSpent = true
	t.nearLimit = t.nearLimit || t.attempts >= len(attemptPauses)
}

// sparesAtOnce reports whether the mover must make no further attempt, because a message is near its delivery limit. With a
// limit below lowDeliveryLimit, the operator has accepted that risk.
func (t *tally) sparesAtOnce() bool {
	limit, given := t.limit("delivery-limit")
	return t.nearLimit && (!given || limit >= lowDeliveryLimit)
}

// obstacle says why a queue does not move. t.problem must not be nil.
func (t *retries) obstacle() string {
	if t.nearLimit && t.halted {
		return fmt.Sprintf("%v; it is not tried again, because the source could soon drop a message at its delivery limit: "+
			"consume the message there, or remove the cause and run the command with --accept delivery-limit", t.problem)
	}
	return t.problem.Error()
}

var errInherited = errors.New("this worker does not know how often those before it have given its messages back")

// takeOver notes the record in which a mover has found the work of another one.
func (l *Ledger) takeOver(a parameter.Adoption) { l.locked(func() { l.inherited = &a }) }

// inherit updates the tally of a queue with a delivery limit when a mover that has taken the work over first looks at it.
// The source has got back what the previous mover held, and may have dropped some of it. A queue that still has messages
// after the cut is halted: the previous mover may have left them to spare their last deliveries.
func (c *carrier) inherit(t tally) tally {
	var found *parameter.Adoption
	c.ledger.locked(func() { found = c.ledger.inherited })
	if found == nil || t.seen || c.deliveryCounts(t.queue).limit < 0 {
		return t
	}
	c.ledger.note("what the source has dropped at a delivery limit before this node took over is not counted")
	return c.ledger.update(t.Name, func(t *tally) {
		t.seen = true
		t.perhapsSpent = c.ledger.interrupted(t.Name)
		if found.Phase == parameter.Settled && t.left > 0 {
			t.problem, t.skipped, t.halted, t.nearLimit = errInherited, true, true, true
		}
	})
}

// lossByDeliveries says why a queue's result needs the risk "delivery-limit"; "" if it does not.
func (t *sourceLosses) lossByDeliveries() string {
	switch {
	case t.spent > 0:
		return fmt.Sprintf("the source has dropped or dead-lettered %d at its delivery limit, after the migration "+
			"worker had to give them back; those that it had sent on may have arrived", t.spent)
	case t.perhapsSpent:
		return "the move was interrupted by the end of a node or a connection; if messages were on their last delivery then, " +
			"the source has dropped or dead-lettered them, and they cannot be counted"
	}
	return ""
}
