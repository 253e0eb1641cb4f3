package stomp

import (
	"math"
	"strings"

	"warren/dataplane/door"
)

// declarationOf builds a queue declaration, without the name, from the headers of a SEND or a SUBSCRIBE. kind is the type of the
// destination, such as toQueue or toExchange. The defaults are RabbitMQ's, so that a client's declaration matches a queue that was migrated
// from RabbitMQ.
func declarationOf(kind string, f *frame) (d door.QueueDeclare, err error) {
	var durable header // durable or persistent, whichever comes last
	for _, h := range f.headers {
		var n int64
		switch h.name {
		case "durable", "persistent":
			durable = h
		case "x-dead-letter-exchange", "x-dead-letter-routing-key", "x-max-age", "x-queue-type":
			d.Arguments = withArgument(d.Arguments, h.name, strings.Clone(strings.TrimSpace(h.value)))
		case "x-expires", "x-max-length", "x-max-length-bytes", "x-max-priority", "x-message-ttl",
			"x-stream-max-segment-size-bytes", "x-stream-filter-size-bytes":
			n, err = parseClamped(h.name, h.value, math.MinInt64, math.MaxInt64)
			d.Arguments = withArgument(d.Arguments, h.name, n)
		}
		if err != nil {
			return d, err
		}
	}
	if kind != toQueue && durable.name != "" && !isBoolean(durable.value) { // refused, because the client may rely on a durable backlog
		return d, invalidHeader(durable.name, durable.value, "true or false")
	}
	d.Durable = boolean(durable.value, kind == toQueue)
	// As in RabbitMQ, a value that is no boolean means the opposite of durable, whatever the destination. So auto-delete:0 keeps a durable
	// backlog.
	flag := func(name string, absent bool) bool {
		if value, present := f.header(name); present {
			return boolean(value, !d.Durable)
		}
		return absent
	}
	d.AutoDelete = flag("auto-delete", kind != toQueue || !d.Durable)
	d.Exclusive = flag("exclusive", kind == toExchange || kind == toQueue && !d.Durable)
	return d, nil
}

func withArgument(t door.Table, name string, value any) door.Table {
	if t == nil {
		t = door.Table{}
	}
	t[strings.Clone(name)] = value
	return t
}

// isDurable reports whether a SUBSCRIBE or an UNSUBSCRIBE means a durable subscription.
func isDurable(f *frame) (bool, error) {
	durable := f.flag("durable", false) || f.flag("persistent", false)
	if _, named := f.header("id"); durable && !named {
		return false, softErrorf("Missing Header", "Header 'id' is required for durable subscriptions")
	}
	return durable, nil
}

// subscriptionQueue returns the queue name for a subscription to a topic or an exchange, or "" if a random name is to be used.
func subscriptionQueue(to destination, f *frame, durable bool) (string, error) {
	name, named := f.header("x-queue-name")
	switch {
	case !validName(name):
		return "", invalidHeader("x-queue-name", name, "at most 255 bytes long")
	case named:
		return strings.Clone(withoutLineBreaks(name)), nil
	case durable:
		return durableQueueName(to.key, f.text("id", "")), nil
	}
	return "", nil
}

// consumerArguments converts the stream headers of a SUBSCRIBE, its start offset and its filter, to consumer arguments.
func consumerArguments(f *frame) (args door.Table, err error) {
	const offset, filter, unfiltered = "x-stream-offset", "x-stream-filter", "x-stream-match-unfiltered"
	start, err := streamStart(strings.Clone(f.text(offset, "")))
	if err != nil {
		return nil, invalidHeader(offset, f.text(offset, ""), "first, last, next, offset=NUMBER or timestamp=SECONDS")
	}
	if start != nil {
		args = withArgument(args, offset, start)
	}
	if text, present := f.header(filter); present {
		var values []any
		for value := range strings.SplitSeq(strings.Clone(text), ",") {
			values = append(values, value)
		}
		if len(values) > maxHeaders {
			return nil, softErrorf("Invalid header", "'%s' has more than %d values\n", filter, maxHeaders)
		}
		args = withArgument(args, filter, values)
	}
	if text := f.text(unfiltered, ""); isBoolean(text) {
		args = withArgument(args, unfiltered, boolean(text, false))
	}
	return args, nil
}

// streamStart parses the header x-stream-offset. It returns nil for an unknown form, which RabbitMQ ignores.
func streamStart(text string) (any, error) {
	if text == "first" || text == "last" || text == "next" {
		return text, nil
	}
	if seconds, ok := strings.CutPrefix(text, "timestamp="); ok {
		n, err := parseClamped("", seconds, 0, math.MaxInt64)
		return door.Timestamp(n), err
	}
	digits, announced := strings.CutPrefix(text, "offset=")
	n, err := parseClamped("", digits, 0, math.MaxInt64)
	if err != nil && !announced {
		return nil, nil
	}
	return n, err
}
