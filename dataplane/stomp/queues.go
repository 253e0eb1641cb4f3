package stomp

import (
	"math"
	"strings"

	"warren/dataplane/door"
)

// declarationOf reads how a SEND or a SUBSCRIBE wants its queue, but for the name. The defaults are RabbitMQ's, so that
// a client's declaration fits a queue that was adopted.
func declarationOf(kind string, f *frame) (d door.QueueDeclare, err error) {
	d.Durable = kind == toQueue
	for _, h := range f.headers {
		var n int64
		switch h.name {
		case "durable", "persistent":
			d.Durable, err = f.flag(h.name, false)
		case "x-dead-letter-exchange", "x-dead-letter-routing-key", "x-max-age", "x-queue-type":
			d.Arguments = with(d.Arguments, h.name, strings.Clone(strings.TrimSpace(h.value)))
		case "x-expires", "x-max-length", "x-max-length-bytes", "x-max-priority", "x-message-ttl",
			"x-stream-max-segment-size-bytes", "x-stream-filter-size-bytes":
			n, err = number(h.name, h.value, math.MinInt64, math.MaxInt64)
			d.Arguments = with(d.Arguments, h.name, n)
		}
		if err != nil {
			return d, err
		}
	}
	if d.AutoDelete, err = f.flag("auto-delete", kind != toQueue || !d.Durable); err != nil {
		return d, err
	}
	d.Exclusive, err = f.flag("exclusive", kind == toExchange || kind == toQueue && !d.Durable)
	return d, err
}

func with(t door.Table, name string, value any) door.Table {
	if t == nil {
		t = door.Table{}
	}
	t[strings.Clone(name)] = value
	return t
}

// isDurable reports whether a SUBSCRIBE or an UNSUBSCRIBE means a durable subscription.
func isDurable(f *frame) (bool, error) {
	durable, err := f.flag("durable", false)
	if err == nil && !durable {
		durable, err = f.flag("persistent", false)
	}
	if _, named := f.header("id"); err == nil && durable && !named {
		err = complain("Missing Header", "Header 'id' is required for durable subscriptions")
	}
	return durable, err
}

// subscriptionQueue is the queue of a subscription to a topic or an exchange; "" if any new name will do.
func subscriptionQueue(to destination, f *frame, durable bool) (string, error) {
	name, named := f.header("x-queue-name")
	switch {
	case named && (name == "" || !validName(name)):
		return "", invalidHeader("x-queue-name", name, "UTF-8 of 1 to 255 bytes")
	case named:
		return strings.Clone(name), nil
	case durable:
		return durableQueueName(to.key, f.text("id", "")), nil
	}
	return "", nil
}

// consumerArguments reads where a subscriber of a stream starts, and what it wants.
func consumerArguments(f *frame) (args door.Table, err error) {
	const offset, filter, unfiltered = "x-stream-offset", "x-stream-filter", "x-stream-match-unfiltered"
	if text, present := f.header(offset); present {
		start, err := streamStart(strings.Clone(text))
		if err != nil {
			return nil, invalidHeader(offset, text, "first, last, next, offset=NUMBER or timestamp=SECONDS")
		}
		args = with(args, offset, start)
	}
	if text, present := f.header(filter); present {
		var values []any
		for value := range strings.SplitSeq(strings.Clone(text), ",") {
			values = append(values, value)
		}
		if len(values) > maxHeaders {
			return nil, complain("Invalid header", "'%s' has more than %d values\n", filter, maxHeaders)
		}
		args = with(args, filter, values)
	}
	if _, present := f.header(unfiltered); present {
		var on bool
		on, err = f.flag(unfiltered, false)
		args = with(args, unfiltered, on)
	}
	return args, err
}

func streamStart(text string) (any, error) {
	if text == "first" || text == "last" || text == "next" {
		return text, nil
	}
	if seconds, ok := strings.CutPrefix(text, "timestamp="); ok {
		n, err := number("", seconds, 0, math.MaxInt64)
		return door.Timestamp(n), err
	}
	return number("", strings.TrimPrefix(text, "offset="), 0, math.MaxInt64)
}
