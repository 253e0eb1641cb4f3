package stomp

import (
	"crypto/md5"
	"encoding/base64"
	"encoding/binary"
	"strings"
)

// The kinds of destinations, named by their prefixes.
const (
	toExchange      = "/exchange"
	toTopic         = "/topic"
	toQueue         = "/queue"
	toExistingQueue = "/amq/queue"
	toReplyQueue    = "/reply-queue/"
	toTempQueue     = "/temp-queue"
)

const (
	standardTopics = "amq.topic"
	// maxName bounds names and routing keys, in bytes, as AMQP 0-9-1 does.
	maxName = 255
)

// destination is the parsed target of a SEND, or source of a SUBSCRIBE. For a queue, key is its name.
type destination struct{ kind, exchange, key string }

// hasOwnQueue reports whether each subscriber to the destination gets a queue of its own.
func (d destination) hasOwnQueue() bool { return d.kind == toTopic || d.kind == toExchange }

// parseDestination parses the header destination. topics is the exchange that replaces amq.topic.
func parseDestination(text, topics string) (destination, error) {
	d, err := splitDestination(text)
	if d.exchange == standardTopics {
		d.exchange = topics
	}
	if err == nil && !(validName(d.exchange) && validName(d.key)) {
		err = softErrorf("Invalid destination", "Names and routing keys have at most %d bytes\n", maxName)
	}
	if d.kind == toQueue { // declaring a queue strips line breaks, so the routing key must too
		d.key = withoutLineBreaks(d.key)
	}
	if err == nil && d.kind == toQueue && d.key == "" {
		err = softErrorf("Invalid destination", "Destination cannot be blank")
	}
	return d, err
}

func validName(name string) bool { return len(name) <= maxName }

func withoutLineBreaks(name string) string {
	return strings.ReplaceAll(strings.ReplaceAll(name, "\n", ""), "\r", "")
}

// splitDestination splits a destination into its kind, exchange and key. A text without a slash is the name of a /queue.
func splitDestination(text string) (destination, error) {
	if !strings.Contains(text, "/") {
		return destination{kind: toQueue, key: unescapeName(text)}, nil
	}
	if name, ok := strings.CutPrefix(text, toReplyQueue); ok && name != "" { // server-generated names may contain slashes
		return destination{kind: toReplyQueue, key: unescapeName(name)}, nil
	}
	for _, kind := range [...]struct{ prefix, name string }{
		{toExchange, "exchange"}, {toTopic, "topic"}, {toQueue, "queue"}, {toExistingQueue, "amqqueue"}, {toTempQueue, "temp_queue"},
	} {
		rest, ok := strings.CutPrefix(text, kind.prefix)
		if !ok || rest != "" && rest[0] != '/' {
			continue
		}
		first, second, two := strings.Cut(strings.TrimPrefix(rest, "/"), "/")
		switch {
		// Only /exchange takes a second part, the routing key.
		case first == "" || strings.Contains(second, "/") || two && kind.prefix != toExchange:
			return destination{}, softErrorf("Invalid destination", "'%.600s' is not a valid %s destination\n", rest, kind.name)
		case kind.prefix == toExchange:
			return destination{toExchange, unescapeName(first), unescapeName(second)}, nil
		case kind.prefix == toTopic:
			return destination{toTopic, standardTopics, unescapeName(first)}, nil
		}
		return destination{kind: kind.prefix, key: unescapeName(first)}, nil
	}
	return destination{}, softErrorf("Unknown destination", "'%.600s' is not a valid destination.\nValid destination types are: %s.\n",
		text, strings.Join([]string{toTempQueue, toExchange, toTopic, toQueue, toExistingQueue, toReplyQueue}, ", "))
}

// unescapeName decodes only %2F, as RabbitMQ does. The result shares no memory with name.
func unescapeName(name string) string { return strings.Clone(strings.ReplaceAll(name, "%2F", "/")) }

// destinationOf returns the header destination for a delivered message.
func destinationOf(exchange, key string) string {
	switch {
	case exchange == "":
		return toQueue + "/" + escapeName(key)
	case exchange == standardTopics:
		return toTopic + "/" + escapeName(key)
	case key == "":
		return toExchange + "/" + escapeName(exchange)
	}
	return toExchange + "/" + escapeName(exchange) + "/" + escapeName(key)
}

// escapeName percent-encodes slashes, percent signs, control characters and bytes beyond ASCII.
func escapeName(name string) string {
	special := func(c rune) bool { return c == '/' || c == '%' || c < 32 || c > 127 }
	if !strings.ContainsFunc(name, special) {
		return name
	}
	const digits = "0123456789ABCDEF"
	var b []byte
	for _, c := range []byte(name) {
		if special(rune(c)) {
			b = append(b, '%', digits[c>>4], digits[c&15])
		} else {
			b = append(b, c)
		}
	}
	return string(b)
}

// replyDestination returns the header reply-to for a delivered message. A value that is no destination is treated as a queue's name.
func replyDestination(replyTo string) string {
	for _, prefix := range [...]string{toExchange, toTopic, toQueue, toExistingQueue, toReplyQueue} {
		if strings.HasPrefix(replyTo, prefix) {
			return replyTo
		}
	}
	return toReplyQueue + replyTo
}

// SubscriptionPrefix begins the names of the queues of subscriptions to topics and exchanges.
const SubscriptionPrefix = "stomp-subscription-"

// durableQueueName returns RabbitMQ's name for the queue of a durable subscription, so that a subscriber finds its backlog after a
// migration from RabbitMQ. The name contains the MD5 of the pair of key and id in Erlang's external term format.
func durableQueueName(key, id string) string {
	const version, smallTuple, emptyList, byteList = 131, 104, 106, 107
	term := []byte{version, smallTuple, 2}
	for _, text := range [...]string{key, id} {
		if text == "" {
			term = append(term, emptyList)
			continue
		}
		term = append(binary.BigEndian.AppendUint16(append(term, byteList), uint16(len(text))), text...)
	}
	sum := md5.Sum(term)
	return SubscriptionPrefix + base64.RawURLEncoding.EncodeToString(sum[:])
}
