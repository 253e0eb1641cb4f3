package management

import (
	"encoding/base64"
	"math"
	"slices"
	"strings"
	"unicode/utf8"

	"warren/ctl/admin"
	"warren/dataplane/base/info"
	"warren/dataplane/door"
	"warren/dataplane/door/amqp/amqpclient"
	"warren/dataplane/message/field"
	"warren/dataplane/message/property"
)

// mostMessages limits the messages that one request fetches from a queue.
const mostMessages = 10_000

// message is a fetched message as the API returns it.
type message struct {
	PayloadBytes int            `json:"payload_bytes"`
	Redelivered  bool           `json:"redelivered"`
	Exchange     string         `json:"exchange"`
	RoutingKey   string         `json:"routing_key"`
	MessageCount uint32         `json:"message_count"` // messages that remain in the queue
	Properties   map[string]any `json:"properties"`
	Payload      string         `json:"payload"`
	Encoding     string         `json:"payload_encoding"` // string or base64
}

// getMessages handles POST queues/{vhost}/{name}/get. It fetches messages with basic.get, and then acknowledges or rejects them as ackmode
// says.
func (r *request) getMessages() (any, error) {
	b, err := r.body()
	if err == nil {
		err = b.requireKeys("count", "ackmode", "encoding")
	}
	var count, truncate int64
	var mode, encoding string
	for _, read := range []func() error{
		func() (err error) { count, err = b.number("count"); return err },
		func() (err error) { truncate, err = b.number("truncate"); return err },
		func() (err error) { mode, err = b.text("ackmode"); return err },
		func() (err error) { encoding, err = b.text("encoding"); return err },
	} {
		if err == nil {
			err = read()
		}
	}
	switch {
	case err != nil:
		return nil, err
	case !slices.Contains([]string{"ack_requeue_true", "ack_requeue_false", "reject_requeue_true", "reject_requeue_false"}, mode):
		return nil, badRequest("ackmode must be ack_requeue_true, ack_requeue_false, reject_requeue_true or reject_requeue_false, not %q", mode)
	case encoding != "auto" && encoding != "base64":
		return nil, badRequest("encoding must be auto or base64, not %q", encoding)
	case count < 0 || truncate < 0:
		return nil, badRequest("count and truncate must not be negative")
	}
	messages := []message{}
	// With door.InspectProperty, a requeue does not count as a failed delivery, so looking at a message does not use up its delivery limit.
	err = r.withChannelAs(door.Table{door.InspectProperty: true}, func(ch *amqpclient.Channel) error {
		var last uint64
		answer := fetchBudget{request: r} // limits the memory that the response takes
		for range min(count, mostMessages) {
			d, ok, err := ch.GetWithin(r.path["name"], answer.reserve)
			if err != nil {
				return err
			}
			if !ok {
				break
			}
			m, err := describeMessage(d, encoding, int(truncate))
			if err != nil {
				return err
			}
			last, messages = d.Tag, append(messages, m)
			// Decoded headers take up to 16 times the bytes of encoded ones.
			if full, err := answer.add(jsonSize(m.Payload) + 16*len(d.Properties)); err != nil {
				return err
			} else if full {
				break
			}
		}
		if last == 0 {
			return nil
		}
		// The Ack and the Nack each settle all deliveries up to last. A message cannot be both acknowledged and requeued, so
		// ack_requeue_true is a Nack too.
		if mode == "ack_requeue_false" {
			return ch.Ack(last, true)
		}
		return ch.Nack(last, strings.HasSuffix(mode, "_requeue_true"))
	})
	return messages, err
}

func describeMessage(d amqpclient.Delivery, encoding string, truncate int) (message, error) {
	p, err := property.Decode(d.Properties)
	if len(p.Headers) == 0 {
		p.Present &^= property.Headers
	}
	m := message{
		PayloadBytes: len(d.Body), Redelivered: d.Redelivered, Exchange: d.Exchange, RoutingKey: d.RoutingKey, MessageCount: d.Remaining,
		Properties: plainTable(p.ToMap()),
	}
	m.Payload, m.Encoding = payloadOf(d.Body, encoding, truncate)
	return m, err
}

// payloadOf returns a body, cut if truncate > 0, as text or in base64.
func payloadOf(body []byte, encoding string, truncate int) (payload, used string) {
	cut := body
	if truncate > 0 {
		cut = body[:min(len(body), truncate)]
	}
	if encoding == "base64" || !utf8.Valid(body) {
		return base64.StdEncoding.EncodeToString(cut), "base64"
	}
	return strings.ToValidUTF8(string(cut), ""), "string" // truncation may have split a character
}

// publish publishes one message, and reports whether it was routed to a queue.
func (r *request) publish() (any, error) {
	b, err := r.body()
	if err == nil {
		err = b.requireKeys("routing_key", "properties", "payload", "payload_encoding")
	}
	if err != nil {
		return nil, err
	}
	key, err := b.text("routing_key")
	if err != nil {
		return nil, err
	}
	p, err := messageFromBody(b)
	if err != nil {
		return nil, err
	}
	// Refuse at once if the vhost is over its quota: a blocked request would hold memory and a request slot, which all tenants share. Other
	// errors surface when the message is published.
	if v, _, _ := r.findVHostInfo(r.path["vhost"]); v.Quota != nil && v.Quota.Blocked {
		return nil, admin.Errorf(admin.CodeUnavailable, "the message is not published: %s; consume or purge some", v.Quota.Reason())
	}
	var verdict amqpclient.Verdict
	p.Exchange, p.RoutingKey = amqpExchangeName(r.path["name"]), key
	err = r.withChannel(func(ch *amqpclient.Channel) (err error) {
		if err = ch.Confirm(); err == nil {
			verdict, err = publishConfirmed(r.Context(), ch, p)
		}
		return err
	})
	return published{Routed: verdict == amqpclient.Confirmed, Refused: verdict == amqpclient.Nacked}, err
}

// published is the response to a publish. Refused means that at least one queue has not taken the message, although others may have.
type published struct {
	Routed  bool `json:"routed"`
	Refused bool `json:"warren_refused,omitempty"`
}

// amqpExchangeName converts an exchange's name in a URL path to its AMQP name, in which the default exchange is "".
func amqpExchangeName(name string) string {
	if name == "amq.default" {
		return ""
	}
	return name
}

// messageFromBody builds the message to publish from the payload and the properties in a request's body.
func messageFromBody(b body) (p amqpclient.Content, err error) {
	payload, err := b.text("payload")
	if err != nil {
		return p, err
	}
	encoding, err := b.text("payload_encoding")
	if err != nil {
		return p, err
	}
	switch encoding {
	case "string":
		p.Body = []byte(payload)
	case "base64":
		if p.Body, err = base64.StdEncoding.DecodeString(payload); err != nil {
			return p, badRequest("payload is not base64: %v", err)
		}
	default:
		return p, badRequest("payload_encoding must be string or base64, not %q", encoding)
	}
	var given body
	if string(b["properties"]) != "[]" { // PHP encodes an empty object as []
		if err := b.read("properties", &given); err != nil {
			return p, err
		}
	}
	p.Properties, err = encodeProperties(given)
	return p, err
}

// encodeProperties converts the JSON properties of a message to their AMQP encoding. It omits empty strings and the delivery mode 0, which
// web forms send for "none".
func encodeProperties(given body) (_ []byte, err error) {
	named := door.Table{}
	// A list with all flags set yields the names of all properties.
	for name := range (property.List{Present: math.MaxUint16}).ToMap() {
		if !given.has(name) {
			continue
		}
		switch name {
		case "headers":
			var headers info.Arguments
			err = given.read(name, &headers)
			if len(headers) > 0 {
				named[name] = field.TableOf(headers)
			}
		case "delivery_mode", "priority", "timestamp":
			named[name], err = given.number(name)
		default:
			named[name], err = given.text(name)
		}
		if err != nil {
			return nil, err
		}
		if named[name] == "" || name == "delivery_mode" && named[name] == int64(0) {
			delete(named, name)
		}
	}
	for _, name := range []string{"delivery_mode", "priority"} {
		if n, _ := named[name].(int64); n < 0 || n > math.MaxUint8 {
			return nil, badRequest("delivery_mode and priority must be between 0 and 255")
		}
	}
	p, err := property.FromMap(named)
	var encoded []byte
	if err == nil {
		encoded, err = property.Append(nil, p)
	}
	if err != nil {
		return nil, badRequest("a name, routing key or property has more than 255 bytes")
	}
	return encoded, nil
}
