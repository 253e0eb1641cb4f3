package adopt

import (
	"fmt"

	"warren/dataplane/amqp"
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

func (c *carrier) deliveryCounts(q queue) *deliveryCounts {
	limit, limited := q.limit("delivery-limit")
	if !limited || q.Type != quorum || amqp.TakesResends(c.from.Server) { // a Warren counts no delivery to a mover
		limit = -1
	}
	return &deliveryCounts{limit: int64(limit)}
}

func (d *deliveryCounts) take(r *amqp.Received) {
	if d.limit < 0 {
		return
	}
	header, _ := amqp.EditProperties(r.Properties).Header(deliveryCountHeader)
	count, _ := header.(int64)
	if !r.Redelivered { // the header is the publisher's
		count = 0
	}
	d.counts = append(d.counts, count)
}

// giveBack notes in t what it costs that all but the first moved messages return to the source.
func (d *deliveryCounts) giveBack(t *tally, moved int) {
	for _, count := range d.counts[min(moved, len(d.counts)):] {
		switch returnsLeft := d.limit - count - 1; {
		case returnsLeft < 0:
			t.spent++
		case returnsLeft <= spareReturns:
			t.nearLimit = true
		}
	}
}

// sparesAtOnce says whether the mover's own further attempts are off, too. Below lowDeliveryLimit the operator has accepted them.
func (t *tally) sparesAtOnce() bool {
	limit, _ := t.limit("delivery-limit")
	return t.nearLimit && limit >= lowDeliveryLimit
}

// obstacle says why a queue does not move. It must have a problem.
func (t *tally) obstacle() string {
	if t.nearLimit && t.halted {
		return fmt.Sprintf("%v; it is not tried again, because the source would soon drop a message at its delivery limit: "+
			"consume the message there, or remove the cause and run the command with --accept delivery-limit", t.problem)
	}
	return t.problem.Error()
}
