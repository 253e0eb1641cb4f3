package selection

import (
	"cmp"
	"slices"

	"warren/dataplane/message"
	"warren/dataplane/message/field"
	"warren/dataplane/message/property"
	"warren/metadata/base/clock"
)

// Destination says where messages go, and how they arrive.
type Destination struct {
	// To is a queue. Without it, each dead letter returns to its source with the exchange and the keys that it had there.
	To string `msgpack:"to"`
	// AsPublish makes it what a client would get by basic.get and a publish to the default exchange: the messages go in
	// the order of delivery, and have their target's name as their key.
	AsPublish bool `msgpack:"as_publish"`
	// User, if not empty, is the only user_id that a message keeps.
	User string `msgpack:"user"`
}

// Target is the queue that a message with that death goes to; "" if there is none.
func (d Destination) Target(death Death) string { return cmp.Or(d.To, death.Queue) }

// Rewrite returns a message as it arrives. cutDeaths is for a target whose dead letters would look like a cycle.
func (d Destination) Rewrite(m message.Message, cutDeaths bool, now clock.Even) (message.Message, error) {
	m.Hops, m.Expiry = 0, 0 // the time to live of the queue that it leaves has ended, and its own begins anew
	scanned, err := property.Scan(m.Properties)
	if scanned.Present&property.Expiration != 0 {
		if ttl, err := property.ParseExpiration(scanned.Expiration); err == nil {
			m.Expiry = now.Add(ttl)
		}
	}
	if err == nil && d.To != "" && !d.AsPublish && !cutDeaths && scanned.Present&property.UserID == 0 {
		return m, nil
	}
	if d.AsPublish {
		m.Properties = property.Carried(m.Properties)
	}
	p := property.Edit(m.Properties)
	if d.To != "" && cutDeaths {
		forgetLaterDeaths(p, d.To)
	}
	switch {
	case d.AsPublish:
		death, _ := lastDeath(p)
		m.Exchange, m.RoutingKey = "", d.Target(death)
		if death.Queue == m.RoutingKey {
			p.SetHeader(property.SentBack, death.Queue)
		}
		p.DeleteHeader("CC") // it was routed to these queues when it was published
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

// forgetLaterDeaths takes a dead letter's history back to its last death in a queue, or to before its first. When it dies there
// again, the queues that it passed later would be taken for a cycle, and it would be dropped.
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
