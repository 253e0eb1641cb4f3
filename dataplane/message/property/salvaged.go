package property

import (
	"fmt"

	"warren/dataplane/message"
	"warren/dataplane/message/field"
)

// Salvage says where a message that is published again comes from.
type Salvage struct {
	Node, VHost, Queue, Set, Reason string
	Position                        uint64
	Time                            field.Timestamp // when it was set aside
}

// Salvaged is a message as it is published again to an exchange with a routing key: the header x-salvaged says where it comes from
// (set and position together are one message's, for consumers that must not take it twice), it does not expire by itself any more,
// and no other routing key of its publisher counts.
func Salvaged(m *message.Message, s Salvage, exchange, key string) (message.Message, error) {
	out, err := withSource(m, s, func(p *List) {
		delete(p.Headers, "CC")
		delete(p.Headers, "BCC")
		p.Present &^= Expiration
	})
	out.Exchange, out.RoutingKey, out.Expiry, out.Hops = exchange, key, 0, 0
	return out, err
}

// GivenBack is a quarantined message as it returns to its own queue. It gets the header x-salvaged, and keeps everything else, its
// expiry included.
func GivenBack(m *message.Message, s Salvage) (message.Message, error) {
	return withSource(m, s, func(*List) {})
}

// withSource returns a message with the header x-salvaged. edit may change its other properties.
func withSource(m *message.Message, s Salvage, edit func(*List)) (message.Message, error) {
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
