package selection

import (
	"cmp"
	"slices"

	"warren/dataplane/message"
	"warren/dataplane/message/field"
	"warren/dataplane/message/property"
	"warren/metadata/base/clock"
)

// Destination says where an operator's move sends messages, and how they are rewritten on the way.
type Destination struct {
	// To is the target queue. If it is empty, each dead letter returns to the queue in which it died, with the exchange and the routing
	// keys that it had there.
	To string `msgpack:"to"`
	// AsPublish makes the move behave like a client's basic.get and publish to the default exchange: the messages go in the order of
	// delivery, and have their target's name as their routing key.
	AsPublish bool `msgpack:"as_publish"`
	// User, if not empty, is the only user_id that a message may keep. Any other is removed.
	User string `msgpack:"user"`
}

// Target returns the queue to which a message with that last death goes, or "" if there is none.
func (d Destination) Target(death Death) string { return cmp.Or(d.To, death.Queue) }

// Rewrite returns a message as it is to arrive. cutDeaths shortens its x-death header, so that the message is not dropped as part of a
// dead-letter cycle if it dies in the target (see forgetLaterDeaths).
func (d Destination) Rewrite(m message.Message, cutDeaths bool, now clock.Even) (message.Message, error) {
	// Hops counts how often the message was dead-lettered, and restarts as after a client's publish.
	m.Hops, m.Expiry = 0, 0 // the old queue's time to live no longer applies, and the message's own begins anew
	scanned, err := property.Scan(m.Properties)
	if scanned.Present&property.Expiration != 0 {
		if ttl, err := property.ParseExpiration(scanned.Expiration); err == nil {
			m.Expiry = now.Add(ttl)
		}
	}
	// No property has to change, so the properties need not be encoded again.
	if err == nil && d.To != "" && !d.AsPublish && !cutDeaths && scanned.Present&property.UserID == 0 {
		return m, nil
	}
	if d.AsPublish {
		// The properties become those that a consumer would have passed on.
		m.Properties = property.Forwardable(m.Properties)
	}
	p := property.Edit(m.Properties)
	// The target's own dead letters must not look like a cycle.
	if d.To != "" && cutDeaths {
		forgetLaterDeaths(p, d.To)
	}
	switch {
	case d.AsPublish:
		death, _ := lastDeath(p)
		m.Exchange, m.RoutingKey = "", d.Target(death)
		// The header HeaderSentBack marks a dead letter that returns to the queue in which it died.
		if death.Queue == m.RoutingKey {
			p.SetHeader(property.HeaderSentBack, death.Queue)
		}
		p.DeleteHeader("CC") // the message was routed to the queues in CC when it was first published
	case d.To == "":
		death, cc := lastDeath(p)
		m.Exchange, m.RoutingKey = death.Exchange, death.RoutingKey
		if len(cc) > 0 {
			p.SetHeader("CC", cc)
		}
	}
	if d.User != "" && p.Text(property.UserID) != d.User {
		p.Delete(property.UserID)
	}
	m.Properties, err = p.Bytes()
	return m, err
}

// forgetLaterDeaths cuts the x-death header back to the message's last death in the given queue, or removes the header if it never died
// there. Otherwise, when it dies in that queue again, the queues that it passed later would be mistaken for a cycle, and it would be
// dropped.
func forgetLaterDeaths(p *property.Editor, queue string) {
	header, _ := p.Header("x-death")
	deaths, _ := header.([]any)
	switch i := slices.IndexFunc(deaths, func(death any) bool { t, _ := death.(field.Table); return t["queue"] == queue }); {
	case i > 0:
		p.SetHeader("x-death", deaths[i:])
	case i < 0 && len(deaths) > 0:
		p.DeleteHeader("x-death")
	}
}
