package deadletter

import (
	"warren/dataplane/broker/declare/mqtttable"
	"warren/dataplane/broker/queues/routing"
	"warren/dataplane/door"
	"warren/dataplane/exchange"
	"warren/dataplane/message"
	"warren/dataplane/message/property"
	"warren/dataplane/queue"
	"warren/dataplane/storage/backingqueue"
	"warren/metadata/base/clock"
	"warren/metadata/state"
)

// addressed is the result of routing a dead letter: the message as it is published, the queues that it goes to, and the reasons why it does
// not reach others.
type addressed struct {
	message message.Message
	targets []backingqueue.ID
	misses  []dropReason
	// histories are the targets that are history queues, if the source must not drop the letter. Such a queue belongs to an
	// x-recent-history exchange and only remembers a message for a while, so reaching it does not count as an arrival.
	histories []backingqueue.ID
}

// undeliverable is the result for a letter that goes to no queue.
func undeliverable(why dropReason) addressed { return addressed{misses: []dropReason{why}} }

// reasons maps each queue.Reason to its name in the header x-death.
var reasons = map[queue.Reason]string{
	queue.ReasonRejected: "rejected", queue.ReasonExpired: "expired", queue.ReasonDropped: "maxlen",
	queue.ReasonDeliveryLimit: "delivery_limit",
}

// address makes the message of a letter that died at the given time, and finds the queues to which it is routed now.
func (o *Outbox) address(l *queue.Letter, died clock.Reading) addressed {
	a := o.route(l, died)
	// Restored marks a letter whose message came from a restore of a backup that has not ended. The restore counts such a message as passed
	// on, and would not notice if a crash of the target lost it. So the letter is made persistent.
	a.message.Persistent = a.message.Persistent || l.Restored
	return a
}

// route makes the message of a letter, with its x-death header, and routes it through the dead letter exchange. It leaves out the queues
// with which the letter would close a cycle, and the queues of a loop that have had the message already (repeats.go). Delayed messages and
// MQTT's released messages are routed by their own functions.
func (o *Outbox) route(l *queue.Letter, died clock.Reading) addressed {
	q, to := o.q, o.to
	if !to.On {
		return undeliverable(o.losses.abandoned.miss("dead letter dropped: the queue has no dead letter exchange any more"))
	}
	if o.scratch == nil {
		o.scratch = new(exchange.Scratch)
	}
	o.scratch.Pick = l.Position.Epoch<<32 ^ l.Position.Seq // so that an exchange that picks one queue picks the same for the next master
	// Released marks the messages of an MQTT table (wills and messages with QoS 2), and Due those of a delayed exchange. Released implies
	// Due, so it is tested first.
	if to.Released {
		return o.addressReleased(l, died)
	}
	if to.Due {
		return o.addressDue(l)
	}
	reason := reasons[l.Reason]
	m, err := property.DeadLetter(&l.Message, property.Death{
		Queue: q.Name, Reason: reason, Time: door.Timestamp(died.Real.Seconds()), Exchange: to.Exchange, HasKey: to.HasKey, Key: to.Key,
	})
	if err != nil {
		return undeliverable(o.losses.malformed.miss("message cannot be dead-lettered and is dropped", "reason", reason, "error", err))
	}
	headers, _ := property.HeadersOf(m.Properties)
	m.Hops = hopsAfter(l)
	a := addressed{message: m}
	passed := 0 // counts the queues that are left out because of a cycle
	var all []*state.Queue
	err = o.targets.Route(q.Vhost, &m, o.scratch, func(t *state.Queue) {
		if m.Exchange == "" && routing.IsBridgeQueue(t.Name) { // a dead letter has no user whose permission for this queue could be checked
			return
		}
		if property.WouldCycle(headers, m.Hops, t.Name) {
			a.misses = append(a.misses, o.losses.cycle.miss("dead letter dropped: "+cycleCause, "reason", reason, "target", t.Name))
			passed++
			return
		}
		all = append(all, t)
	})
	search := repeatSearch{Outbox: o, letter: l, died: died, message: &m, headers: headers, hops: m.Hops}
	all, repeats := search.withoutRepeats(all, passed)
	a.misses = append(a.misses, repeats...)
	for _, t := range all {
		a.targets = append(a.targets, backingqueue.ID(t.ID))
		if to.Keep && state.IsHistoryQueue(t.Name) { // Keep: the letter waits instead of being dropped
			a.histories = append(a.histories, backingqueue.ID(t.ID))
		}
	}
	// A letter that would reach only history queues counts as not routed.
	if len(a.targets) == len(a.histories) {
		a.targets = nil
	}
	if len(a.targets)+len(a.misses) == 0 {
		return undeliverable(o.losses.unrouted("dead letter", to.Exchange, m.RoutingKey, err))
	}
	return a
}

// hopsAfter returns message.Message.Hops for a letter: how often the message has died since a consumer last rejected
// it. Reaching a delivery limit counts as a rejection.
func hopsAfter(l *queue.Letter) uint8 {
	if l.Reason == queue.ReasonRejected || l.Reason == queue.ReasonDeliveryLimit {
		return 0
	}
	return min(l.Message.Hops+1, message.MaxHops)
}

// addressDue makes the message for a delayed message that is due, and routes it through the exchange that has held it
// back.
func (o *Outbox) addressDue(l *queue.Letter) (a addressed) {
	name := o.to.Exchange
	headers, err := property.HeadersOf(l.Message.Properties)
	if err == nil {
		a.message, err = property.ReleasedAfterDelay(&l.Message, exchange.Delay(headers))
	}
	if err != nil {
		return undeliverable(o.losses.malformed.miss("delayed message cannot be read and is dropped", "exchange", name, "error", err))
	}
	through := a.message // routed by this exchange, but delivered with the name of the one that it was published to
	through.Exchange = name
	err = o.targets.Route(o.q.Vhost, &through, o.scratch, func(t *state.Queue) {
		a.targets = append(a.targets, backingqueue.ID(t.ID))
	})
	if len(a.targets) == 0 {
		return undeliverable(o.losses.unrouted("delayed message", name, through.RoutingKey, err))
	}
	return a
}

// addressReleased unwraps an MQTT will, or a message with QoS 2, into its published form, and routes it. A retained message also goes to
// the table of retained messages. It is no loss if nobody has subscribed to it.
func (o *Outbox) addressReleased(l *queue.Letter, released clock.Reading) (a addressed) {
	if err := o.targets.MayRelease(o.q.Vhost, &l.Message); err != nil {
		o.log.Warn("will dropped", "error", err)
		return a
	}
	m, retained, err := mqtttable.Unwrap(&l.Message, released.Even)
	if err == nil {
		err = o.targets.Route(o.q.Vhost, &m, o.scratch, func(t *state.Queue) {
			a.targets = append(a.targets, backingqueue.ID(t.ID))
		})
	}
	if err != nil {
		return undeliverable(o.losses.unrouted("MQTT message", m.Exchange, m.RoutingKey, err))
	}
	if table, exists := o.targets.Queue(o.q.Vhost, state.RetainedTable); exists && retained {
		a.targets = append(a.targets, backingqueue.ID(table.ID))
	}
	a.message = m
	return a
}

// cycleCause is the log's explanation of a cycle.
const cycleCause = "the x-death header shows a cycle without a rejection; give one of its queues another dead letter exchange or routing key"
