package management

import (
	"encoding/base64"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	amqp "github.com/rabbitmq/amqp091-go"

	"warren/dataplane/broker/bridge"
	"warren/dataplane/info"
)

// mostMessages is how many messages one request gets at most.
const mostMessages = 10_000

// message is one message that a request got.
type message struct {
	PayloadBytes int            `json:"payload_bytes"`
	Redelivered  bool           `json:"redelivered"`
	Exchange     string         `json:"exchange"`
	RoutingKey   string         `json:"routing_key"`
	MessageCount uint32         `json:"message_count"` // that remain
	Properties   map[string]any `json:"properties"`
	Payload      string         `json:"payload"`
	Encoding     string         `json:"payload_encoding"` // string or base64
}

func (r *request) getMessages() (any, error) {
	b, err := r.body()
	if err == nil {
		err = b.need("count", "ackmode", "encoding")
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
	err = r.withChannel(func(ch *amqp.Channel) error {
		var last amqp.Delivery
		for range min(count, mostMessages) {
			d, ok, err := ch.Get(r.path["name"], false)
			if err != nil {
				return err
			}
			if !ok {
				break
			}
			last = d
			messages = append(messages, describeMessage(d, encoding, int(truncate)))
		}
		if last.DeliveryTag == 0 {
			return nil
		}
		if mode == "ack_requeue_false" {
			return last.Ack(true)
		}
		return last.Nack(true, strings.HasSuffix(mode, "_requeue_true"))
	})
	return messages, err
}

func describeMessage(d amqp.Delivery, encoding string, truncate int) message {
	m := message{
		PayloadBytes: len(d.Body), Redelivered: d.Redelivered, Exchange: d.Exchange, RoutingKey: d.RoutingKey, MessageCount: d.MessageCount,
		Properties: properties(d),
	}
	m.Payload, m.Encoding = payloadOf(d.Body, encoding, truncate)
	return m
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
	return strings.ToValidUTF8(string(cut), ""), "string" // it may have been cut within a character
}

func properties(d amqp.Delivery) map[string]any {
	p := map[string]any{}
	for name, text := range map[string]string{
		"content_type": d.ContentType, "content_encoding": d.ContentEncoding, "correlation_id": d.CorrelationId, "reply_to": d.ReplyTo,
		"expiration": d.Expiration, "message_id": d.MessageId, "type": d.Type, "user_id": d.UserId, "app_id": d.AppId,
	} {
		if text != "" {
			p[name] = text
		}
	}
	if len(d.Headers) > 0 {
		p["headers"] = plainTable(d.Headers)
	}
	if d.DeliveryMode != 0 {
		p["delivery_mode"] = d.DeliveryMode
	}
	if d.Priority != 0 {
		p["priority"] = d.Priority
	}
	if !d.Timestamp.IsZero() {
		p["timestamp"] = d.Timestamp.Unix()
	}
	return p
}

// publish answers whether the message reached a queue.
func (r *request) publish() (any, error) {
	b, err := r.body()
	if err == nil {
		err = b.need("routing_key", "properties", "payload", "payload_encoding")
	}
	if err != nil {
		return nil, err
	}
	key, err := b.text("routing_key")
	if err != nil {
		return nil, err
	}
	p, err := publishing(b)
	if err != nil {
		return nil, err
	}
	var routed bool
	err = r.withChannel(func(ch *amqp.Channel) error {
		to, err := newPublisher(ch)
		if err == nil {
			routed, err = to.publish(r.Context(), exchangeOf(r.path["name"]), key, p)
		}
		return err
	})
	return map[string]bool{"routed": routed}, err
}

// exchangeOf returns the name in AMQP of an exchange in a path.
func exchangeOf(name string) string {
	if name == "amq.default" {
		return ""
	}
	return name
}

func publishing(b body) (p amqp.Publishing, err error) {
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
	if string(b["properties"]) != "[]" { // PHP writes an empty object so
		if err := b.read("properties", &given); err != nil {
			return p, err
		}
	}
	return p, setProperties(&p, given)
}

func setProperties(p *amqp.Publishing, given body) error {
	for name, to := range map[string]*string{
		"content_type": &p.ContentType, "content_encoding": &p.ContentEncoding, "correlation_id": &p.CorrelationId, "reply_to": &p.ReplyTo,
		"expiration": &p.Expiration, "message_id": &p.MessageId, "type": &p.Type, "user_id": &p.UserId, "app_id": &p.AppId,
	} {
		var err error
		if *to, err = given.text(name); err != nil {
			return err
		}
	}
	mode, err := given.number("delivery_mode")
	if err != nil {
		return err
	}
	priority, err := given.number("priority")
	if err != nil {
		return err
	}
	if mode < 0 || mode > 255 || priority < 0 || priority > 255 {
		return badRequest("delivery_mode and priority must be between 0 and 255")
	}
	p.DeliveryMode, p.Priority = uint8(mode), uint8(priority)
	if given.has("timestamp") {
		seconds, err := given.number("timestamp")
		if err != nil {
			return err
		}
		p.Timestamp = time.Unix(seconds, 0)
	}
	var headers info.Arguments
	if err := given.read("headers", &headers); err != nil {
		return err
	}
	if len(headers) > 0 {
		p.Headers = bridge.Arguments(headers)
	}
	return nil
}
