package property

import (
	"fmt"

	"warren/dataplane/message"
	"warren/dataplane/message/field"
)

// Salvage describes the origin of a quarantined message. A node quarantines messages by setting them aside on disk, outside their queue,
// instead of deleting them. They can later be published anew (AsSalvaged) or returned to their queue (AsGivenBack). Set names the group of
// messages that were set aside together.
type Salvage struct {
	Node, VHost, Queue, Set, Reason string
	Position                        uint64
	Time                            field.Timestamp // when the message was set aside
}

// AsSalvaged returns a quarantined message as it is republished to an exchange with a routing key. The header x-salvaged records its origin;
// set and position together identify the message, so that consumers can detect duplicates. Its expiration and its CC and BCC keys are
// removed.
func AsSalvaged(m *message.Message, s Salvage, exchange, key string) (message.Message, error) {
	out, err := withSalvagedHeader(m, s, func(p *List) {
		delete(p.Headers, "CC")
		delete(p.Headers, "BCC")
		p.Present &^= Expiration
	})
	out.Exchange, out.RoutingKey, out.Expiry, out.Hops = exchange, key, 0, 0
	return out, err
}

// AsGivenBack is a quarantined message as it returns to its own queue. It gets the header x-salvaged, and keeps everything else, its
// expiry included.
func AsGivenBack(m *message.Message, s Salvage) (message.Message, error) {
	return withSalvagedHeader(m, s, func(*List) {})
}

// withSalvagedHeader returns a message with the header x-salvaged. edit may change its other properties.
func withSalvagedHeader(m *message.Message, s Salvage, edit func(*List)) (message.Message, error) {
	var p List
	if len(m.Properties) > 0 {
		var err error
		if p, err = Decode(m.Properties); err != nil {
			return message.Message{}, fmt.Errorf("prepare a salvaged message: %w", err)
		}
	}
	if p.Headers == nil || p.Present&Headers == 0 {
		p.Headers = field.Table{}
	}
	from := field.Table{
		"node": s.Node, "vhost": s.VHost, "queue": s.Queue, "set": s.Set, "reason": s.Reason, "position": int64(s.Position), "time": s.Time,
		"exchange": m.Exchange, "routing-key": m.RoutingKey,
	}
	if p.Present&Expiration != 0 {
		from["original-expiration"] = p.Expiration
	}
	p.Headers["x-salvaged"] = from
	p.Present |= Headers
	edit(&p)
	b, err := Append(nil, p)
	if err != nil {
		return message.Message{}, fmt.Errorf("prepare a salvaged message: %w", err)
	}
	out := *m
	out.Properties = b
	return out, nil
}
