package copyaccess

import (
	"bytes"
	"context"
	"strings"

	"warren/dataplane/exchange"
	"warren/dataplane/link"
	"warren/dataplane/message"
	"warren/dataplane/queue"
	"warren/metadata/base/clock"
)

// This file lets any node read the rows of an MQTT table from the table's master, for package mqttsession. A row is a message with a key. A
// held row, such as a will, stays in the table until it is released, and is then published to its target queues.

const callLookup = "table.lookup"

// LookupRequest asks for the rows of a table whose keys begin with Prefix, from the key From on.
type LookupRequest struct {
	Queue  uint64 `msgpack:"q"`
	Prefix string `msgpack:"p"`
	From   string `msgpack:"f"`
	// Pattern is a binding key that the keys must match, and Part a text that they must contain. Each is ignored if it is empty.
	Pattern string `msgpack:"m"`
	Part    string `msgpack:"c"`
	// Held asks for the messages of held rows, too. A held row is a message that waits to be released, that is, forwarded to its target
	// queues.
	Held bool `msgpack:"h"`
	// NoBodies leaves the bodies out.
	NoBodies bool `msgpack:"n"`
	// MaxBytes, unless it is 0, is how many bytes the messages of the page may have; see LookupAnswer.NeededBytes.
	MaxBytes int64 `msgpack:"z,omitempty"`
}

// LookupAnswer is a queue.Page on the wire. If there is More, Next is the From of the next page. Leaving says that released messages of
// related keys have not reached all their targets yet. NeededBytes is the size of a page that exceeds LookupRequest.MaxBytes; such a page has no
// rows.
type LookupAnswer struct {
	Rows        []Row  `msgpack:"r"`
	Next        string `msgpack:"n"`
	More        bool   `msgpack:"m"`
	Leaving     bool   `msgpack:"l"`
	NeededBytes int64  `msgpack:"z,omitempty"`
	// Leased says that the master held its leases, so the page reflects every confirmed change.
	Leased bool `msgpack:"s"`
}

// Row is a queue.Row on the wire. Size is that of the whole body. Releasing says that the row is held and the time of its release is set.
type Row struct {
	Key        string     `msgpack:"k"`
	Releasing  bool       `msgpack:"g"`
	Exchange   string     `msgpack:"x"`
	RoutingKey string     `msgpack:"r"`
	Properties []byte     `msgpack:"h"`
	Body       []byte     `msgpack:"b"`
	Size       int        `msgpack:"z"`
	Persistent bool       `msgpack:"p"`
	Expiry     clock.Even `msgpack:"e"`
}

// Message is the row's message.
func (r *Row) Message() message.Message {
	return message.Message{
		Exchange: r.Exchange, RoutingKey: r.RoutingKey, Properties: r.Properties, Body: r.Body, Persistent: r.Persistent, Expiry: r.Expiry,
	}
}

// Lookup reads rows of a table whose master is on a node.
func Lookup(ctx context.Context, peers link.Caller, node string, r LookupRequest) (LookupAnswer, error) {
	return link.Ask[LookupAnswer](ctx, peers, node, callLookup, &r)
}

// lookup answers callLookup, and says whether the master held its leases when it read the rows.
func (cs *Copies) lookup(ctx context.Context, r LookupRequest) (LookupAnswer, error) {
	return visit(ctx, cs, r.Queue, func(c Copy) (LookupAnswer, error) {
		a, err := readPage(c.Process(), r)
		a.Leased = c.IsActingMaster() && c.HoldsLeases()
		return a, err
	})
}

// readPage reads one page of a table's rows. It is called by the actor, and copies all bytes, since the answer outlives the event.
func readPage(p *queue.Process, r LookupRequest) (LookupAnswer, error) {
	page, err := p.Lookup(queue.Query{Prefix: r.Prefix, From: r.From, MaxBytes: r.MaxBytes, Match: func(key string, held bool) (bool, bool) {
		// The first result selects the row, and the second says whether its message is wanted too.
		return strings.Contains(key, r.Part) && (r.Pattern == "" || exchange.Matches(r.Pattern, key)), r.Held || !held
	}})
	a := LookupAnswer{Next: page.Next, More: page.More, Leaving: page.ReleasePending, NeededBytes: page.NeededBytes}
	for _, found := range page.Rows {
		m := &found.Message
		row := Row{
			Key: found.Key, Releasing: found.Releasing, Exchange: m.Exchange, RoutingKey: m.RoutingKey,
			Properties: bytes.Clone(m.Properties), Size: len(m.Body), Persistent: m.Persistent, Expiry: m.Expiry,
		}
		if !r.NoBodies {
			row.Body = bytes.Clone(m.Body)
		}
		a.Rows = append(a.Rows, row)
	}
	return a, err
}
