package mqtt

import (
	"maps"
	"math/rand/v2"
	"slices"

	"warren/dataplane/door"
	"warren/dataplane/door/mqtt/packet"
)

// This file tracks the deliveries with QoS 1 and 2 that are in flight to the client (docs/design/mqtt.md, QoS 2 to a subscriber). In a
// persistent session, the progress of a QoS 2 delivery is stored through door.Device, so that a later connection can resume it. The caller
// of an outbox method holds the outbox's lock, unless the method locks it itself.

// maxUnresumed is how many unfinished deliveries of earlier connections may wait for their messages to be redelivered. If there are more,
// all are given up.
const maxUnresumed = 4096

// flight is the acknowledgement handshake of one delivery. Its packet identifier is not reused before the handshake is over.
type flight struct {
	door.PendingQoS2 // Message identifies the message; Received is set once the client has it
	qos              byte
	delivery         uint64 // its tag in outbox.unsettled; 0: the connection does not hold the message
	resumed          bool   // an earlier connection started the handshake
	inWindow         bool   // it counts towards the client's window
	awaitsStore      bool   // its PUBLISH waits until the handshake's state is stored
	complete         bool   // the client has sent its final acknowledgement
	settled          bool   // the queue can no longer redeliver the message
}

// flights holds a connection's unfinished handshakes. settling counts those whose messages were acknowledged to their queues, but could
// still be redelivered after a failover.
type flights struct {
	byID       map[uint16]*flight
	inWindow   int
	lastID     uint16
	persistent bool // the state of QoS 2 handshakes is stored
	// unresumed holds the handshakes of earlier connections whose messages the queue may redeliver.
	unresumed []*flight
	settling  int
	// retained has the subscription's key for each retained message that the client has not acknowledged.
	retained map[*flight]string
}

// settlement is an outcome of a delivery that has yet to be passed to the channel. then, if not nil, is called once the queue can no longer
// redeliver the message.
type settlement struct {
	outcome door.Outcome // 0 if there is nothing to settle
	token   door.Token
	then    func()
}

func (o *outbox) allSettled() bool { return o.flights.settling == 0 }

// resume restores the handshakes that earlier connections have left. It locks the outbox.
func (o *outbox) resume(lasting bool, left []door.PendingQoS2) {
	o.update(func() {
		o.flights.persistent = lasting
		for _, sent := range left {
			f := &flight{PendingQoS2: sent, qos: 2, resumed: true, settled: sent.Message == ""}
			o.flights.add(f)
			if !f.settled {
				o.flights.unresumed = append(o.flights.unresumed, f)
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

// resendPubRels repeats the PUBRELs of earlier connections.
func (o *outbox) resendPubRels() {
	for _, id := range slices.Sorted(maps.Keys(o.flights.byID)) {
		if f := o.flights.byID[id]; f.Received || f.settled {
			o.sendPubRel(f)
		}
	}
	if len(o.flights.unresumed) > maxUnresumed {
		o.giveUpUnresumed()
	}
}

// storeFlight stores the progress of a QoS 2 handshake, and then runs the next step. State from an earlier connection is stored again too, because
// it may have been read before all copies had it.
func (o *outbox) storeFlight(f *flight, then func()) {
	if !o.flights.persistent || f.qos < 2 {
		then()
		return
	}
	o.conn.device.NoteSent(f.PendingQoS2, o.whenStored(then))
}

// sendPubRel sends the PUBREL. After that, the client would treat a resent message as a new one.
func (o *outbox) sendPubRel(f *flight) {
	f.Received = true
	o.storeFlight(f, func() { o.pushControl(&packet.Packet{Type: packet.PubRel, ID: f.ID}) })
}

// takeUnresumed removes and returns the handshake that an earlier connection has started for a message, if any. identity is the random ID
// that a QoS 2 message gets when it is published, and fingerprint is that ID with a checksum of the message. A stored handshake may name
// the message by either.
func (o *outbox) takeUnresumed(fingerprint, identity string) *flight {
	all := &o.flights
	at := slices.IndexFunc(all.unresumed, func(f *flight) bool { return f.Message == fingerprint || f.Message == identity })
	if at < 0 {
		return nil
	}
	f := all.unresumed[at]
	all.unresumed = slices.Delete(all.unresumed, at, at+1)
	return f
}

// giveUpUnresumed ends the handshakes whose messages will not be redelivered, so that the client frees their identifiers.
func (o *outbox) giveUpUnresumed() {
	for _, f := range o.flights.unresumed {
		f.settled = true
		if !f.Received {
			o.sendPubRel(f)
		}
		o.removeIfFinished(f)
	}
	o.flights.unresumed = nil
}

// hasWindow reports whether another handshake may start. Handshakes that only wait for their queue are outside the window, but still occupy
// their identifiers.
func (o *outbox) hasWindow() bool {
	return o.flights.inWindow < o.window && len(o.flights.byID) < positionalIDs
}

// positionalIDs is the number of packet identifiers that are derived from queue positions. A client may acknowledge a message in a later
// connection, which has no record of the identifiers with QoS 1. So in a persistent session, the identifier of a message from the session's
// own queue follows from its position, and is the same in every connection. A late PUBACK is therefore not taken for that of another
// message. Other messages get higher identifiers, starting at a random one.
const positionalIDs = 1<<15 - 1

// newFlight starts a handshake with a free identifier. position is the message's position in the session's own queue, or 0.
func (o *outbox) newFlight(qos byte, identity string, position uint64) *flight {
	all := &o.flights
	id := uint16(1 + (position-1)%positionalIDs)
	if !all.persistent || position == 0 || all.byID[id] != nil {
		id = all.nextID()
	}
	f := &flight{PendingQoS2: door.PendingQoS2{ID: id, Message: identity}, qos: qos}
	all.add(f)
	return f
}

// nextID returns the next free identifier that is not reserved for positions. hasWindow guarantees that there is one.
func (all *flights) nextID() uint16 {
	lowest := uint16(1)
	if all.persistent {
		lowest = positionalIDs + 1
	}
	if all.persistent && all.lastID == 0 {
		all.lastID = lowest + rand.N[uint16](positionalIDs)
	}
	for {
		all.lastID = max(all.lastID+1, lowest)
		if all.byID[all.lastID] == nil {
			return all.lastID
		}
	}
}

// startFlight counts a handshake in the window, and allows its PUBLISH once its state is stored.
func (o *outbox) startFlight(f *flight, delivery uint64) {
	f.delivery, f.settled, f.inWindow, f.awaitsStore = delivery, delivery == 0, true, true
	o.flights.inWindow++
	o.storeFlight(f, func() { f.awaitsStore = false })
}

// handleAck handles a PUBACK, PUBREC or PUBCOMP, and locks the outbox. As in RabbitMQ, an answer that matches no handshake has no effect.
func (o *outbox) handleAck(p *packet.Packet) (s settlement) {
	o.mu.Lock()
	defer o.mu.Unlock()
	defer o.wakeWriter()
	f := o.flights.byID[p.ID]
	outcome := door.Acked
	if p.Reason.Failed() {
		outcome = door.Rejected
	}
	switch {
	case f == nil && p.Type == packet.PubRec && !p.Reason.Failed():
		o.pushControl(&packet.Packet{Type: packet.PubRel, ID: p.ID, Reason: packet.UnknownID})
	case f == nil || f.awaitsStore || f.complete || (p.Type == packet.PubAck) != (f.qos == 1): // the answer is early, repeated, or of another QoS
	case p.Type == packet.PubComp && f.Received:
		o.completeFlight(f)
	case p.Type == packet.PubComp: // a PUBCOMP before the PUBREC is ignored
	case p.Type == packet.PubAck || p.Reason.Failed():
		f.Received = true
		s = o.settleFlight(f, outcome)
		o.completeFlight(f)
	default: // a successful PUBREC
		s = o.settleFlight(f, outcome)
		o.sendPubRel(f)
	}
	return s
}

// settleFlight returns the settlement for a handshake's message, if this connection holds the message.
func (o *outbox) settleFlight(f *flight, outcome door.Outcome) settlement {
	delete(o.flights.retained, f)
	s := o.settlementOf(f.delivery, outcome)
	f.delivery = 0
	switch {
	case s.outcome == 0:
	case !o.flights.persistent || f.qos < 2:
		f.settled = true
	default:
		o.flights.settling++
		s.then = func() {
			o.update(func() {
				f.settled = true
				o.flights.settling--
				o.removeIfFinished(f)
				signal(o.changed)
			})
		}
	}
	return s
}

// settlementOf removes a delivery from the unsettled ones, and returns its settlement, which is empty for an unknown tag.
func (o *outbox) settlementOf(delivery uint64, outcome door.Outcome) settlement {
	var one [1]door.UnsettledDelivery
	taken, _ := o.unsettled.Take(delivery, false, one[:0]) // false: only this delivery
	if len(taken) == 0 {
		return settlement{}
	}
	return settlement{outcome: outcome, token: taken[0].Token}
}

// completeFlight records that the client has finished a handshake, which frees its place in the window.
func (o *outbox) completeFlight(f *flight) {
	f.complete = true
	if f.inWindow {
		f.inWindow = false
		o.flights.inWindow--
	}
	o.removeIfFinished(f)
}

// removeIfFinished removes a handshake once both the client and the queue are done with it.
func (o *outbox) removeIfFinished(f *flight) {
	if !f.complete || !f.settled || o.flights.byID[f.ID] != f {
		return
	}
	delete(o.flights.byID, f.ID)
	if o.flights.persistent && f.qos == 2 {
		o.conn.device.ForgetSent(f.ID)
	}
}

// takeSettlements removes and returns the pending settlements. It locks the outbox.
func (o *outbox) takeSettlements() (all []settlement) {
	o.mu.Lock()
	defer o.mu.Unlock()
	all, o.settlements = o.settlements, nil
	return all
}

// settle passes settlements on to the channel. The caller flushes the channel afterwards.
func (c *conn) settle(all ...settlement) {
	for _, s := range all {
		if s.outcome == 0 {
			continue
		}
		_ = c.withChannel(func(ch *door.Channel) error { // a closed channel has already requeued the message
			ch.Settle(s.outcome, []door.Token{s.token})
			if s.then != nil {
				c.device.WhenSettled(s.token, s.then)
			}
			return nil
		})
	}
}
