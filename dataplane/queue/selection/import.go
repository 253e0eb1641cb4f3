package selection

import (
	"fmt"
	"math"

	"warren/dataplane/message"
	"warren/dataplane/message/property"
	"warren/metadata/base/clock"
)

// largestProperties leaves room for a piece of the body in a request.
const largestProperties = 4 << 20

// Import has messages published into a queue. A large one comes alone and in pieces, which have the same Upload: its
// Body is then the piece at Offset, and More follow.
type Import struct {
	VHost    string    `msgpack:"vhost"`
	Queue    string    `msgpack:"queue"`
	Messages []Content `msgpack:"messages"`
	Upload   string    `msgpack:"upload"`
	Offset   int       `msgpack:"offset"`
	More     bool      `msgpack:"more"`
	// AllowOverflow lets the messages push others out.
	AllowOverflow bool `msgpack:"allow_overflow,omitempty"`
}

// Imported answers an Import, also one without messages. If Blocked says why, nothing was taken.
type Imported struct {
	Refused        []int  `msgpack:"refused"` // indexes; all others are confirmed
	Blocked        string `msgpack:"blocked"`
	MaxMessageSize int64  `msgpack:"max_message_size"`
	// Room answers an Import without messages, if more would cost messages.
	Room *Room `msgpack:"room,omitempty"`
}

// Published returns the message as if a client had published it now, or why that client would be refused.
func (c *Content) Published(now clock.Even, maxSize int64) (message.Message, error) {
	m := message.Message{Exchange: c.Exchange, RoutingKey: c.RoutingKey, Properties: c.Properties, Body: c.Body}
	switch {
	case int64(len(c.Body)) > maxSize:
		return m, fmt.Errorf("the body has %d bytes, and max_message_size is %d", len(c.Body), maxSize)
	case len(c.Properties) > largestProperties:
		return m, fmt.Errorf("the properties have more than %d MiB", largestProperties>>20)
	case max(len(c.Exchange), len(c.RoutingKey)) > math.MaxUint8:
		return m, fmt.Errorf("the exchange or the routing key has more than %d bytes", math.MaxUint8)
	}
	p, err := property.Scan(c.Properties)
	if err == nil {
		_, _, err = property.ExtraKeys(c.Properties)
	}
	m.Persistent, m.Priority = p.DeliveryMode == 2, p.Priority
	if err != nil || p.Present&property.Expiration == 0 {
		return m, err
	}
	ttl, err := property.ParseExpiration(p.Expiration)
	if err != nil {
		return m, fmt.Errorf("the expiration %q is no number of milliseconds: %w", p.Expiration, err)
	}
	m.Expiry = now.Add(ttl)
	return m, nil
}
