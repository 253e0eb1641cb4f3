package amqpclient

import (
	"bytes"
	"fmt"
	"hash/fnv"
	"maps"
	"strings"

	"warren/dataplane/message/property"
)

// noteReturn marks the publish that the broker has returned as unroutable, so that its confirm becomes the verdict Returned. A return does
// not identify its publish, but comes before the confirm. So noteReturn marks every unconfirmed mandatory publish with the same routing
// key, body and headersDigest. If none has that digest, the routing key and the body decide. At worst, a routed message is marked too, and
// its user publishes it a second time. It is called with conn.mu held.
func (ch *Channel) noteReturn(c Content) {
	if ch.countsReturnsOnly { // see ConfirmWithoutCopies
		ch.returns++
		return
	}
	var alike []*unconfirmed
	headers, found := headersDigest(c), false
	for i := ch.decided; i < len(ch.sent); i++ { // the earlier publishes have their verdicts
		s := &ch.sent[i]
		// content is kept only for a mandatory publish.
		if s.content.Properties == nil || s.content.RoutingKey != c.RoutingKey || s.content.BodySize() != len(c.Body) {
			continue
		}
		sameSpooledBody := s.content.Spooled != nil && s.content.BodyChecksum() == c.BodyChecksum()
		if !sameSpooledBody && !bytes.Equal(s.content.Body, c.Body) {
			continue
		}
		if s.headers == 0 {
			s.headers = headersDigest(s.content)
		}
		if s.headers == headers {
			s.returned, found = true, true
		} else if !found {
			alike = append(alike, s)
		}
	}
	if found {
		return
	}
	for _, s := range alike {
		s.returned = true
	}
}

// headersDigest is a hash of a message's exchange and of the headers that a return repeats. The bytes of the properties cannot be
// compared: RabbitMQ reorders the headers, and brokers remove BCC and may set timestamp_in_ms and headers that begin with x-.
func headersDigest(c Content) uint64 {
	headers, _ := property.HeadersOf(c.Properties) // unreadable headers count as none
	maps.DeleteFunc(headers, func(name string, _ any) bool {
		return name == "BCC" || name == "timestamp_in_ms" || strings.HasPrefix(name, "x-")
	})
	h := fnv.New64a()
	fmt.Fprintf(h, "%q%v", c.Exchange, headers)
	return h.Sum64()
}
