package selection

import (
	"fmt"
	"math"

	"warren/dataplane/message"
	"warren/dataplane/message/property"
	"warren/metadata/base/clock"
)

// largestProperties limits the size of a message's properties, so that a request has room for a piece of the body too.
const largestProperties = 4 << 20

// Import is an operator's request to publish messages into a queue. A large message is sent alone and in pieces, one request for each, all
// with the same Upload. Its Body is then the piece at Offset, and More is set unless that piece is the last.
type Import struct {
	VHost    string    `msgpack:"vhost"`
	Queue    string    `msgpack:"queue"`
	Messages []Content `msgpack:"messages"`
	Upload   string    `msgpack:"upload"`
	Offset   int       `msgpack:"offset"`
	More     bool      `msgpack:"more"`
	// AllowOverflow lets the messages push others out of a full queue.
	AllowOverflow bool `msgpack:"allow_overflow,omitempty"`
}

// ImportResult answers an Import, which may have had no messages. If Blocked is not empty, it says why no message was accepted.
type ImportResult struct {
	Refused        []int  `msgpack:"refused"` // indexes of the refused messages; all others are confirmed
	Blocked        string `msgpack:"blocked"`
	MaxMessageSize int64  `msgpack:"max_message_size"`
	// Room is set in the answer to an Import without messages, if the queue can take only a limited amount without losing messages.
	Room *Room `msgpack:"room,omitempty"`
}

// AsPublished returns the message as if a client had published it now, or why that client would be refused.
func (c *Content) AsPublished(now clock.Even, maxSize int64) (message.Message, error) {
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
		_, _, err = property.ExtraKeys(c.Properties) // only checks that the headers CC and BCC are arrays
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
