package mqtt

import (
	"maps"
	"time"

	"warren/dataplane/base/info"
	"warren/dataplane/door"
	"warren/dataplane/door/mqtt/packet"
)

// front receives the broker's callbacks for a connection. It implements door.ChannelFrontend and door.DeviceSink.
type front struct{ *outbox }

// Fail implements door.Sink.
func (f front) Fail(err error) { f.conn.end(f.conn.toMQTTError(err)) }

// TakenOver implements door.DeviceSink.
func (f front) TakenOver() { f.conn.takeOver() }

// ConsumerCancelled implements door.Sink. It closes the connection, because MQTT has no other way to tell a client that its subscriptions
// are gone.
func (f front) ConsumerCancelled(queue string) {
	f.conn.end(packet.Errorf(packet.BrokerError, "queue '%s' was deleted, or is down", queue))
}

// CheckSubscriptions implements door.DeviceSink.
func (f front) CheckSubscriptions(removed func(exchange, queue, key string) bool) {
	var lost *subscription
	f.mu.Lock()
	for _, s := range f.subscriptions.byName {
		queue := ""
		if s.from != nil {
			queue = s.from.queue
		}
		if removed(f.conn.cfg.Exchange, queue, s.key) {
			lost = s
		}
	}
	f.mu.Unlock()
	if lost != nil {
		f.conn.end(packet.Errorf(packet.BrokerError, "the binding of subscription '%s' was removed; subscribe again", f.conn.cfg.filterOf(lost.key)))
	}
}

// UnsettledAges implements door.ChannelFrontend.
func (f front) UnsettledAges(now time.Time) door.Ages {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.unsettled.CollectAges(now, nil)
}

// Describe implements door.ChannelFrontend.
func (f front) Describe() info.Channel {
	f.mu.Lock()
	defer f.mu.Unlock()
	return info.Channel{
		Prefetch: uint16(f.window), Confirm: f.answers.last > 0, Unconfirmed: uint64(f.answers.pending.Len()),
		Consumers: uint64(len(f.sources)), Unacknowledged: uint64(f.unsettled.Len()),
	}
}

// Details implements door.Detailer.
func (c *conn) Details() door.Table {
	o := &c.out
	o.mu.Lock()
	defer o.mu.Unlock()
	t := door.Table{
		"client_id": c.id, "exchange": c.cfg.Exchange, "prefetch": int64(o.window), "subscriptions": o.subscriptions.describe(c.cfg),
		"messages_unconfirmed": int64(o.answers.pending.Len()), "messages_unacknowledged": int64(o.unsettled.Len()),
		"messages_dropped": o.dropped,
	}
	maps.Copy(t, c.settings)
	return t
}

// reasonText turns an error's text, which may quote arbitrary bytes, into a valid reason string.
func reasonText(text string) string {
	const longest = 512
	return packet.AsText(text[:min(len(text), longest)])
}

// connAckReason replaces the reason codes that are not allowed in a CONNACK.
func connAckReason(r packet.Reason) packet.Reason {
	switch r {
	case packet.ShuttingDown, packet.TakenOver, packet.AdministrativeAction, packet.InvalidFilter:
		return packet.Unavailable
	}
	return r
}

// disconnectReason replaces the reason codes that are allowed only in a CONNACK.
func disconnectReason(r packet.Reason) packet.Reason {
	if r == packet.Unavailable || r == packet.BadCredentials {
		return packet.Unspecified
	}
	return r
}
