package mqtt

import (
	"maps"
	"math/rand/v2"
	"slices"

	"warren/dataplane/door"
	"warren/dataplane/door/mqtt/packet"
)

// The exchanges of the messages with QoS 1 and 2 that go to the client (docs/design/mqtt.md, QoS 2 to a subscriber). Every method of
// the outbox here needs its lock, unless it takes it.

// maxLeftOver is how many exchanges of earlier connections wait for their messages before they are given up.
const maxLeftOver = 4096

// flight is the exchange of one message. Its packet identifier is not used again before it is over.
type flight struct {
	door.Sent
	qos      byte
	delivery uint64 // its tag in outbox.unsettled; 0: the connection does not hold the message
	resumed  bool   // an earlier connection has begun it
	counted  bool   // in the window
	noting   bool   // its PUBLISH waits for the device's memory
	complete bool   // the client has said its last word
	settled  bool   // the message cannot come from its queue again
}

type flights struct {
	byID    map[uint16]*flight
	counted int
	lastID  uint16
	lasting bool // exchanges with QoS 2 are in the device's memory
	// leftOver are those of earlier connections whose messages may come from the queue again.
	leftOver []*flight
	settling int
	// retained has the subscription's key for each retained message that the client has not acknowledged.
	retained map[*flight]string
}

// settlement is what the channel is to be told of a delivery. then, if not nil, is called when that is safe.
type settlement struct {
	outcome door.Outcome // 0: there is nothing to tell
	token   door.Token
	then    func()
}

func (o *outbox) allSettled() bool { return o.flights.settling == 0 }

// resume takes the lock, and what earlier connections have left.
func (o *outbox) resume(lasting bool, left []door.Sent) {
	o.change(func() {
		o.flights.lasting = lasting
		for _, sent := range left {
			f := &flight{Sent: sent, qos: 2, resumed: true, settled: sent.Message == ""}
			o.flights.add(f)
			if !f.settled {
				o.flights.leftOver = append(o.flights.leftOver, f)
			}
		}
	})
}

func (all *flights) add(f *flight) {
	if all.byID == nil {
		all.byID = map[uint16]*flight{}
	}
	all.byID[f.ID] = f
}

func (all *flights) noteRetained(f *flight, key string) {
	if all.retained == nil {
		all.retained = map[*flight]string{}
	}
	all.retained[f] = key
}

// releaseAgain repeats the PUBRELs of earlier connections.
func (o *outbox) releaseAgain() {
	for _, id := range slices.Sorted(maps.Keys(o.flights.byID)) {
		if f := o.flights.byID[id]; f.Received || f.settled {
			o.releaseFlight(f)
		}
	}
	if len(o.flights.leftOver) > maxLeftOver {
		o.giveUpLeftOver()
	}
}

// note stores how far an exchange with QoS 2 is, and then takes the next step. What was recalled is stored again, too: it may have
// been read before all copies had it.
func (o *outbox) note(f *flight, then func()) {
	if !o.flights.lasting || f.qos < 2 {
		then()
		return
	}
	o.conn.device.NoteSent(f.Sent, o.whenStored(then))
}

// releaseFlight sends the PUBREL. From then on the client would take the same message for a new one.
func (o *outbox) releaseFlight(f *flight) {
	f.Received = true
	o.note(f, func() { o.push(&packet.Packet{Type: packet.PubRel, ID: f.ID}) })
}

// takeLeftOver returns the exchange that an earlier connection has begun for a message, if any. A stored row may have only the identity.
func (o *outbox) takeLeftOver(fingerprint, identity string) *flight {
	all := &o.flights
	at := slices.IndexFunc(all.leftOver, func(f *flight) bool { return f.Message == fingerprint || f.Message == identity })
	if at < 0 {
		return nil
	}
	f := all.leftOver[at]
	all.leftOver = slices.Delete(all.leftOver, at, at+1)
	return f
}

// giveUpLeftOver ends the exchanges whose messages will not come any more, so that the client frees their identifiers.
func (o *outbox) giveUpLeftOver() {
	for _, f := range o.flights.leftOver {
		f.settled = true
		if !f.Received {
			o.releaseFlight(f)
		}
		o.landIfOver(f)
	}
	o.flights.leftOver = nil
}

// hasWindow reports whether another exchange may begin. Those that only wait for their queue still need their identifiers.
func (o *outbox) hasWindow() bool {
	return o.flights.counted < o.window && len(o.flights.byID) < positionalIDs
}

// A client may answer a message of its session in a later connection, which has no record of the identifiers with QoS 1. So in a
// lasting session, the identifier of a message from the session's own queue follows from its position, and is the same in every
// connection. Other messages get the identifiers above positionalIDs, from a random one on.
const positionalIDs = 1<<15 - 1

// newFlight gives an exchange an identifier that is free. position is that in the session's own queue, or 0.
func (o *outbox) newFlight(qos byte, identity string, position uint64) *flight {
	all := &o.flights
	id := uint16(1 + (position-1)%positionalIDs)
	if !all.lasting || position == 0 || all.byID[id] != nil {
		id = all.nextID()
	}
	f := &flight{Sent: door.Sent{ID: id, Message: identity}, qos: qos}
	all.add(f)
	return f
}

// nextID returns the next free identifier that no position stands for. hasWindow has made sure that there is one.
func (all *flights) nextID() uint16 {
	lowest := uint16(1)
	if all.lasting {
		lowest = positionalIDs + 1
	}
	if all.lasting && all.lastID == 0 {
		all.lastID = lowest + rand.N[uint16](positionalIDs)
	}
	for {
		all.lastID = max(all.lastID+1, lowest)
		if all.byID[all.lastID] == nil {
			return all.lastID
		}
	}
}

// launch counts an exchange in the window, and lets its PUBLISH go once that is safe.
func (o *outbox) launch(f *flight, delivery uint64) {
	f.delivery, f.settled, f.counted, f.noting = delivery, delivery == 0, true, true
	o.flights.counted++
	o.note(f, func() { f.noting = false })
}

// answered takes the lock, and a PUBACK, PUBREC or PUBCOMP. An answer that fits no exchange has no effect, as in RabbitMQ.
func (o *outbox) answered(p *packet.Packet) (s settlement) {
	o.mu.Lock()
	defer o.mu.Unlock()
	defer o.wake()
	f := o.flights.byID[p.ID]
	outcome := door.Acked
	if p.Reason.Failed() {
		outcome = door.Rejected
	}
	switch {
	case f == nil && p.Type == packet.PubRec && !p.Reason.Failed():
		o.push(&packet.Packet{Type: packet.PubRel, ID: p.ID, Reason: packet.UnknownID})
	case f == nil || f.noting || f.complete || (p.Type == packet.PubAck) != (f.qos == 1):
	case p.Type == packet.PubComp && f.Received:
		o.completeFlight(f)
	case p.Type == packet.PubComp:
	case p.Type == packet.PubAck || p.Reason.Failed():
		f.Received = true
		s = o.settleFlight(f, outcome)
		o.completeFlight(f)
	default:
		s = o.settleFlight(f, outcome)
		o.releaseFlight(f)
	}
	return s
}

// settleFlight lets go of an exchange's message, if the connection holds it.
func (o *outbox) settleFlight(f *flight, outcome door.Outcome) settlement {
	delete(o.flights.retained, f)
	s := o.settlementOf(f.delivery, outcome)
	f.delivery = 0
	switch {
	case s.outcome == 0:
	case !o.flights.lasting || f.qos < 2:
		f.settled = true
	default:
		o.flights.settling++
		s.then = func() {
			o.change(func() {
				f.settled = true
				o.flights.settling--
				o.landIfOver(f)
				signal(o.changed)
			})
		}
	}
	return s
}

func (o *outbox) settlementOf(delivery uint64, outcome door.Outcome) settlement {
	var one [1]door.Unsettled
	taken, _ := o.unsettled.Take(delivery, false, one[:0])
	if len(taken) == 0 {
		return settlement{}
	}
	return settlement{outcome: outcome, token: taken[0].Token}
}

func (o *outbox) completeFlight(f *flight) {
	f.complete = true
	if f.counted {
		f.counted = false
		o.flights.counted--
	}
	o.landIfOver(f)
}

func (o *outbox) landIfOver(f *flight) {
	if !f.complete || !f.settled || o.flights.byID[f.ID] != f {
		return
	}
	delete(o.flights.byID, f.ID)
	if o.flights.lasting && f.qos == 2 {
		o.conn.device.ForgetSent(f.ID)
	}
}

// takeSettlements takes the lock.
func (o *outbox) takeSettlements() (all []settlement) {
	o.mu.Lock()
	defer o.mu.Unlock()
	all, o.settlements = o.settlements, nil
	return all
}

// settle passes settlements on to the channel. The caller flushes that.
func (c *conn) settle(all ...settlement) {
	for _, s := range all {
		if s.outcome == 0 {
			continue
		}
		_ = c.call(func(ch *door.Channel) error { // a channel that is closed has given the message back
			ch.Settle(s.outcome, []door.Token{s.token})
			if s.then != nil {
				c.device.WhenSettled(s.token, s.then)
			}
			return nil
		})
	}
}
