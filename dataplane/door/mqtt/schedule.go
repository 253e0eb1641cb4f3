package mqtt

import (
	"encoding/binary"
	"slices"
	"strings"

	"warren/dataplane/door"
	"warren/dataplane/door/mqtt/packet"
	"warren/dataplane/door/outgoing"
)

// This file decides which message is sent to the client next, and with which QoS and flags. Messages wait in three places: retained,
// mailbox (those that need no acknowledgement) and arrivals (those that need one). From there they are prepared into ready, which the
// writer sends. A waiting message may be parked, and unpark sets toLoad if the writer must first read it from disk. A flight is the
// acknowledgement handshake of one delivery, and the window limits the flights. The caller of an outbox method here holds the outbox's
// lock.

// batchSize is how many messages are prepared at a time.
const batchSize = 64

// prepared is a message that is ready for the writer.
type prepared struct {
	arrival
	extras extras // the content of the header x-mqtt
	sendOptions
	flight  *flight // nil with QoS 0
	key     string  // the routing key, made valid as a topic
	retain  bool
	skipped bool // the message is not sent, and only reopens its consumer's window
}

// retainedRun holds the retained messages that a new subscription has yet to receive. They are fetched one page at a time; next is the key
// at which the following page starts.
type retainedRun struct {
	subscription *subscription
	page         []*outgoing.ParkedMessage
	next         string
	last         bool // page is the final page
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

// headIsReady reports whether the first prepared message may be written, which requires that its handshake's state is stored.
func (o *outbox) headIsReady() bool {
	if o.ready.Len() == 0 {
		return false
	}
	f := o.ready.At(0).flight
	return f == nil || !f.awaitsStore
}

// needsPage reports whether the writer has to fetch a page of retained messages. Fetching may wait for memory, so the writer first sends
// the prepared messages, whose memory the node cannot reclaim.
func (o *outbox) needsPage() bool {
	return o.sendsMessages() && o.ready.Len() == 0 && len(o.retained) > 0 && len(o.retained[0].page) == 0
}

// needsLoad is like needsPage, for a message that has to be read back from disk.
func (o *outbox) needsLoad() bool { return o.sendsMessages() && o.ready.Len() == 0 && o.toLoad != nil }

// mayPrepare reports whether a message waits that fits into the batch and the client's window.
func (o *outbox) mayPrepare() bool {
	switch {
	case o.ready.Len() >= batchSize || o.toLoad != nil:
		return false
	case len(o.retained) > 0: // retained messages first, so that a newer message of their topic cannot overtake them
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
		if o.toLoad == nil && o.arrivals.Len() > 0 && o.hasWindow() && o.unpark(&o.arrivals.At(0).held) {
			o.prepareArrival(o.arrivals.Pop())
		}
	}
}

// setFetchedPage stores the page that the writer has fetched for a run, unless the subscription has ended meanwhile.
func (o *outbox) setFetchedPage(of retainedRun, page []*outgoing.ParkedMessage, next string) {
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

// prepareRetained adds the next retained message to ready, unless it has to be loaded from disk first.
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
	out.skipped = s.hides(m) // a leading wildcard does not match topics that begin with $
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
		o.startFlight(out.flight, 0)
	}
	o.ready.Push(out)
}

// prepareArrival matches a message against the subscriptions, and adds it to ready. A redelivered QoS 2 message continues the handshake
// (flight) that an earlier connection has left unfinished.
func (o *outbox) prepareArrival(a arrival) {
	// A message that was sent directly to the queue has the queue's name as its key, which may be no valid topic.
	if a.from != nil && a.message.RoutingKey == a.from.queue && !isTopic(a.from.queue) {
		a.message = withTopic(*a.message)
	}
	out := prepared{arrival: a, extras: extrasOf(a.message), key: o.safeKey(a.message.RoutingKey)}
	var wanted bool
	out.sendOptions, wanted = o.subscriptions.sendOptionsOf(a.message, a.from, out.extras.publisher == o.conn.id)
	if out.qos > 0 {
		out.qos = min(out.qos, out.extras.qos(a.message))
	}
	out.retain = out.retainAsPublished && out.extras.retain
	// unresumed holds the handshakes of earlier connections. Only a QoS 2 message (it has an identity) from the session's own queue can
	// resume one.
	if len(o.flights.unresumed) > 0 && out.extras.identity != "" && a.delivery != 0 && a.from.own {
		out.flight = o.takeUnresumed(out.fingerprint(), out.extras.identity)
	}
	switch {
	case out.flight != nil && out.flight.Received: // the client has the message already
		out.flight.delivery, out.skipped = a.delivery, true
		o.settlements = append(o.settlements, o.settleFlight(out.flight, door.Acked))
	case out.flight != nil:
		out.qos, out.redelivered = 2, true
		o.startFlight(out.flight, a.delivery)
	case !wanted: // redelivered is no reason to skip QoS 0, because a failover sets that flag on a whole backlog
		o.skip(&out, door.AutoAcked)
	case out.key == "":
		o.conn.client.Log.Debug("message rejected", "client_id", o.conn.id, "reason", "its routing key is empty")
		o.skip(&out, door.Rejected)
	case out.qos > 0:
		if out.qos == 2 && !a.redelivered { // all messages that earlier connections sent were ahead of this one in the queue
			o.giveUpUnresumed()
		}
		// A packet identifier is derived from the position only in the session's own queue.
		if a.from == nil || !a.from.own {
			a.position = 0
		}
		out.flight = o.newFlight(out.qos, out.fingerprint(), a.position)
		o.startFlight(out.flight, a.delivery)
	}
	o.ready.Push(out)
}

// fingerprint identifies a QoS 2 message by its identity and a checksum. The identity alone is not unique, because a shovel or an
// application may republish the headers under another topic or with another body.
func (out *prepared) fingerprint() string {
	if out.extras.identity == "" {
		return ""
	}
	sum := checksum(out.message.RoutingKey, out.message.Body)
	return string(binary.BigEndian.AppendUint32([]byte(out.extras.identity), sum))
}

// isTopic reports whether a routing key is a valid topic. An invalid one would make a client close its connection, and again at each
// redelivery.
func isTopic(key string) bool {
	return key != "" && packet.IsText(key) && !strings.ContainsAny(key, "+#")
}

// safeKey turns any non-empty key into a valid topic. If the client has subscribed to exactly that text, it evidently accepts the text, and
// the key stays unchanged. That excludes a key with the word # or with a slash, which equals the name of a wildcard or a shared
// subscription.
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
	case out.flight != nil && out.flight.resumed: // the client may still have the identifier in use, so it needs a PUBREL
		o.settlements = append(o.settlements, o.settleFlight(out.flight, outcome))
		o.sendPubRel(out.flight)
	case out.flight != nil:
		o.settlements = append(o.settlements, o.settleFlight(out.flight, outcome))
		o.completeFlight(out.flight)
	case out.delivery != 0:
		o.settlements = append(o.settlements, o.settlementOf(out.delivery, outcome))
	}
}
