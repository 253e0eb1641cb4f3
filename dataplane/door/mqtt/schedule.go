package mqtt

import (
	"encoding/binary"
	"slices"
	"strings"

	"warren/dataplane/door"
	"warren/dataplane/door/mqtt/packet"
	"warren/dataplane/door/outgoing"
)

// Which message is sent next, and how. Every method of the outbox here needs its lock.

// batchSize is how many messages are prepared at a time.
const batchSize = 64

// prepared is a message whose turn has come.
type prepared struct {
	arrival
	extras extras
	terms
	flight  *flight // nil with QoS 0
	key     string  // the routing key as the client can take it
	retain  bool
	skipped bool // it only gives its consumer's window back
}

// retainedRun is the retained messages that a new subscription has yet to get.
type retainedRun struct {
	subscription *subscription
	page         []*outgoing.Parked
	next         string
	last         bool // page is
}

func (o *outbox) dropRetained(name string) {
	o.retained = slices.DeleteFunc(o.retained, func(r retainedRun) bool {
		if r.subscription.name() == name {
			releaseAll(r.page)
		}
		return r.subscription.name() == name
	})
}

func (o *outbox) sendsMessages() bool { return o.phase == connected && !o.paused }

// hasWork reports whether the writer would do anything.
func (o *outbox) hasWork() bool {
	switch {
	case len(o.control) > 0 || len(o.settlements) > 0 || o.phase == closing:
		return true
	case !o.sendsMessages():
		return false
	}
	return o.headIsReady() || o.needsPage() || o.needsLoad() || o.mayPrepare()
}

func (o *outbox) headIsReady() bool {
	if o.ready.Len() == 0 {
		return false
	}
	f := o.ready.At(0).flight
	return f == nil || !f.noting
}

// needsPage reports whether the writer has to fetch retained messages. It may wait for memory then, so it first sends
// what is ready, which the node cannot take from it.
func (o *outbox) needsPage() bool {
	return o.sendsMessages() && o.ready.Len() == 0 && len(o.retained) > 0 && len(o.retained[0].page) == 0
}

// needsLoad is needsPage for a message in the spool.
func (o *outbox) needsLoad() bool { return o.sendsMessages() && o.ready.Len() == 0 && o.missing != nil }

func (o *outbox) mayPrepare() bool {
	switch {
	case o.ready.Len() >= batchSize || o.missing != nil:
		return false
	case len(o.retained) > 0: // a newer message of the same topic must not overtake them
		run := &o.retained[0]
		return len(run.page) > 0 && (run.subscription.qos == 0 || o.hasWindow())
	}
	return o.mailbox.Len() > 0 || o.arrivals.Len() > 0 && o.hasWindow()
}

// prepare moves messages into ready, as far as the client's window allows.
func (o *outbox) prepare() {
	for o.sendsMessages() && o.mayPrepare() {
		if len(o.retained) > 0 {
			o.prepareRetained()
			continue
		}
		if o.mailbox.Len() > 0 && o.unpark(&o.mailbox.At(0).held) {
			a := o.mailbox.Pop()
			o.mailboxBytes -= a.bytes()
			o.prepareArrival(a)
		}
		if o.missing == nil && o.arrivals.Len() > 0 && o.hasWindow() && o.unpark(&o.arrivals.At(0).held) {
			o.prepareArrival(o.arrivals.Pop())
		}
	}
}

// tookPage gives a run the page that the writer has fetched, unless the subscription has ended meanwhile.
func (o *outbox) tookPage(of retainedRun, page []*outgoing.Parked, next string) {
	if len(o.retained) == 0 || o.retained[0].subscription != of.subscription {
		releaseAll(page)
		return
	}
	o.retained[0] = retainedRun{of.subscription, page, next, next == ""}
	o.endRunIfOver()
}

func (o *outbox) endRunIfOver() {
	if run := &o.retained[0]; run.last && len(run.page) == 0 {
		o.retained[0] = retainedRun{}
		o.retained = o.retained[1:]
		if len(o.retained) == 0 {
			o.retained = nil
		}
	}
}

func (o *outbox) prepareRetained() {
	run := &o.retained[0]
	h, s := held{parked: run.page[0]}, run.subscription
	if !o.unpark(&h) {
		return
	}
	m := h.message
	run.page[0], run.page = nil, run.page[1:]
	o.endRunIfOver()
	out := prepared{arrival: arrival{held: h}, extras: extrasOf(m), key: o.safeKey(m.RoutingKey), retain: true}
	out.skipped = s.hides(m)
	if out.skipped {
		o.ready.Push(out)
		return
	}
	out.qos = min(s.qos, out.extras.qos(m))
	if s.id != 0 {
		out.ids = []uint32{s.id}
	}
	if out.qos > 0 {
		out.flight = o.newFlight(out.qos, "", 0)
		o.flights.noteRetained(out.flight, s.key)
		o.launch(out.flight, 0)
	}
	o.ready.Push(out)
}

func (o *outbox) prepareArrival(a arrival) {
	if a.from != nil && a.message.RoutingKey == a.from.queue && !isTopic(a.from.queue) {
		a.message = withTopic(*a.message)
	}
	out := prepared{arrival: a, extras: extrasOf(a.message), key: o.safeKey(a.message.RoutingKey)}
	var wanted bool
	out.terms, wanted = o.subscriptions.termsOf(a.message, a.from, out.extras.publisher == o.conn.id)
	if out.qos > 0 {
		out.qos = min(out.qos, out.extras.qos(a.message))
	}
	out.retain = out.retainAsPublished && out.extras.retain
	if len(o.flights.leftOver) > 0 && out.extras.identity != "" && a.delivery != 0 && a.from.own {
		out.flight = o.takeLeftOver(out.fingerprint(), out.extras.identity)
	}
	switch {
	case out.flight != nil && out.flight.Received:
		out.flight.delivery, out.skipped = a.delivery, true
		o.settlements = append(o.settlements, o.settleFlight(out.flight, door.Acked))
	case out.flight != nil:
		out.qos, out.redelivered = 2, true
		o.launch(out.flight, a.delivery)
	case !wanted: // QoS 0 goes out even with the flag redelivered, which a failover gives to a whole backlog
		o.skip(&out, door.Acked)
	case out.key == "":
		o.conn.client.Log.Debug("message rejected", "client_id", o.conn.id, "reason", "its routing key is empty")
		o.skip(&out, door.Rejected)
	case out.qos > 0:
		if out.qos == 2 && !a.redelivered { // all that earlier connections have sent stood before it in the queue
			o.giveUpLeftOver()
		}
		if a.from == nil || !a.from.own {
			a.position = 0
		}
		out.flight = o.newFlight(out.qos, out.fingerprint(), a.position)
		o.launch(out.flight, a.delivery)
	}
	o.ready.Push(out)
}

// fingerprint tells a message with QoS 2 from all others. Its identity alone does not: a shovel or an application passes that on with
// the headers, under another topic or with another body.
func (out *prepared) fingerprint() string {
	if out.extras.identity == "" {
		return ""
	}
	sum := checksum(out.message.RoutingKey, out.message.Body)
	return string(binary.BigEndian.AppendUint32([]byte(out.extras.identity), sum))
}

// isTopic is false for a key for which a client would close its connection, and then again at each redelivery.
func isTopic(key string) bool {
	return key != "" && packet.IsText(key) && !strings.ContainsAny(key, "+#")
}

// safeKey makes a topic of any key but the empty one. A client that has subscribed to that very text can take it as it is.
func (o *outbox) safeKey(key string) string {
	if isTopic(key) || o.subscriptions.byName[key] != nil && !slices.Contains(strings.Split(key, "."), "#") && !strings.Contains(key, "/") {
		return key
	}
	return asTopic(key)
}

// skip settles a message that is not sent.
func (o *outbox) skip(out *prepared, outcome door.Outcome) {
	out.skipped = true
	if outcome == door.Rejected {
		o.dropped++
	}
	switch {
	case out.flight != nil && out.flight.resumed: // the client may hold its identifier
		o.settlements = append(o.settlements, o.settleFlight(out.flight, outcome))
		o.releaseFlight(out.flight)
	case out.flight != nil:
		o.settlements = append(o.settlements, o.settleFlight(out.flight, outcome))
		o.completeFlight(out.flight)
	case out.delivery != 0:
		o.settlements = append(o.settlements, o.settlementOf(out.delivery, outcome))
	}
}
