package amqp10

import (
	"math"
	"net/url"
	"strings"
	"unicode/utf8"

	"warren/dataplane/door/amqp10/convert"
	"warren/dataplane/message/amqp10wire"
)

// address is the parsed source or target of a link. A queue is represented as the default exchange with the queue's name as the key.
// RabbitMQ has two address formats: the first (v1) has forms such as /queue/NAME and /exchange/NAME/KEY, and the second (v2) has
// /queues/NAME and /exchanges/NAME/KEY.
type address struct {
	exchange, key string
	// first is set for an address in the first format. Only that format uses the next two fields.
	first          bool
	keyFromSubject bool // each message's subject is its routing key
	declares       bool // a missing queue is declared
}

func (a address) isQueue() bool { return a.exchange == "" && !a.keyFromSubject }

// parseAddress reads both of RabbitMQ's formats.
func parseAddress(text string) (address, error) {
	a, ok := parseSecondFormat(text)
	if !ok {
		a, ok = parseFirstFormat(text)
	}
	if !ok || a.isQueue() && a.key == "" {
		return a, amqp10wire.Errorf(amqp10wire.InvalidField,
			"bad address %.200q: use /queues/NAME or /exchanges/NAME/KEY, with percent-encoded names", text)
	}
	return a, checkNames(a.exchange, a.key)
}

func checkNames(names ...string) error {
	for _, name := range names {
		if len(name) > math.MaxUint8 || !utf8.ValidString(name) {
			return amqp10wire.Errorf(amqp10wire.InvalidField, "names and routing keys have at most 255 bytes of UTF-8: %.80q", name)
		}
	}
	return nil
}

// parseSecondFormat parses /queues/NAME and /exchanges/NAME/KEY, whose names are percent-encoded.
func parseSecondFormat(text string) (a address, ok bool) {
	key, toQueue := strings.CutPrefix(text, "/queues/")
	var exchange string
	if !toQueue {
		rest, toExchange := strings.CutPrefix(text, "/exchanges/")
		exchange, key, _ = strings.Cut(rest, "/")
		if !toExchange || exchange == "" || exchange == "amq.default" || strings.Contains(key, "/") {
			return a, false
		}
	}
	var err error
	if a.exchange, err = url.PathUnescape(exchange); err == nil {
		a.key, err = url.PathUnescape(key)
	}
	return a, err == nil
}

// parseFirstFormat parses RabbitMQ's older addresses, such as /queue/NAME, /topic/KEY or a bare queue name. Only %2F is decoded.
func parseFirstFormat(text string) (a address, ok bool) {
	parts := strings.Split(text, "/")
	for i := range parts {
		parts[i] = strings.ReplaceAll(parts[i], "%2F", "/")
	}
	a.first, a.key = true, parts[len(parts)-1]
	switch n := len(parts); {
	case n == 1:
		a.declares = true
	case parts[0] != "":
		return a, false
	case n == 2 && parts[1] == "queue":
		a.key, a.keyFromSubject = "", true
	case n == 3 && parts[1] == "queue":
		a.declares = true
	case n == 4 && parts[1] == "amq" && parts[2] == "queue", n == 3 && parts[1] == "reply-queue": // an existing queue, which is not declared
	case n == 3 && parts[1] == "topic":
		a.exchange, a.keyFromSubject = "amq.topic", a.key == ""
	case n == 3 && parts[1] == "exchange":
		a.exchange, a.key, a.keyFromSubject = parts[2], "", true
	case n == 4 && parts[1] == "exchange":
		a.exchange, a.keyFromSubject = parts[2], a.key == ""
	default:
		return a, false
	}
	return a, true
}

// setDynamicAddress fills in a dynamic terminus with the address of the temporary queue that the broker has created for it.
func setDynamicAddress(t *amqp10wire.Terminus, queue string) {
	t.Address, t.Durable, t.ExpiryPolicy = convert.QueueAddress(queue), 0, expiresWithLink
	t.NodeProperties = amqp10wire.Map{{Key: amqp10wire.Symbol("lifetime-policy"), Value: amqp10wire.KindDeleteOnClose.With()}}
}
