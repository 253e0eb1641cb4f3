package convert

import (
	"math"
	"strings"

	"warren/dataplane/door"
	"warren/dataplane/message"
	"warren/dataplane/message/amqp10wire"
	"warren/dataplane/message/field"
	"warren/dataplane/message/property"
)

// deliveryCount is the header in which a quorum queue reports how often a message was requeued.
const deliveryCount = "x-delivery-count"

// Rendered is a stored message, encoded for a receiver of AMQP 1.0.
type Rendered struct {
	// Parts are the encoded message. They alias the stored body.
	Parts [][]byte
	Size  int
	// Releases is the header property.HeaderReleases: how many of the message's requeues were no failed attempts.
	Releases int64
}

func (r *Rendered) add(parts ...[]byte) {
	for _, part := range parts {
		if len(part) > 0 {
			r.Parts, r.Size = append(r.Parts, part), r.Size+len(part)
		}
	}
}

// Render is the inverse of Store, and works for any stored message. Its result is deterministic. A publisher of another protocol can set
// any header, so a section that is kept in a header is used only if it is well formed.
func (o Options) Render(m *message.Message, redelivered bool) Rendered {
	p, _ := property.Decode(m.Properties) // validated when the message was published
	tag, _ := p.Headers[property.FormatTag].(string)
	r := Rendered{Parts: make([][]byte, 0, 4)}
	r.Releases, _ = field.Integer(p.Headers[property.HeaderReleases])

	properties, application := keptSection(&p, amqp10wire.KindProperties), keptSection(&p, amqp10wire.KindApplicationProperties)
	// A native message was published with AMQP 1.0. Its original sections are kept in headers, and it may have a format tag. set holds the
	// annotations that the broker adds.
	native := tag != "" || properties != noSections
	set := map[string]any{exchangeName: text(m.Exchange), routingKey: text(m.RoutingKey)}
	delete(p.Headers, "x-mqtt") // only MQTT can read this header
	if native {
		delete(p.Headers, "x-message-id")
		delete(p.Headers, "x-correlation-id")
	} else if p.Present&property.Type != 0 {
		set[basicType] = text(p.Type)
	}
	b := amqp10wire.Append(make([]byte, 0, 128+len(m.Properties)), headerOf(&p, redelivered, r.Releases).Section())
	own := keptSection(&p, amqp10wire.KindMessageAnnotations).Annotations
	b = amqp10wire.Append(b, amqp10wire.KindMessageAnnotations.Of(deliveryAnnotations(own, application.ApplicationProperties, p.Headers, set)))

	switch user := userOf(&properties.Properties); {
	case !native:
		b = o.appendProperties(b, &p, m.RoutingKey)
	case user != "" && user != p.UserID: // the broker has verified only the stored user name
		properties.Properties[amqp10wire.UserID] = nil
		b = amqp10wire.Append(b, amqp10wire.KindProperties.With(properties.Properties[:]...))
	default:
		b = append(b, properties.Encoded(amqp10wire.KindProperties)...)
	}
	if tag != "" || application != noSections {
		b = append(b, application.Encoded(amqp10wire.KindApplicationProperties)...)
	} else if !o.NoApplicationProperties {
		b = appendApplicationProperties(b, p.Headers)
	}
	r.add(b)
	r.addBody(m.Body, p.Type, tag)
	r.add(keptSection(&p, amqp10wire.KindFooter).Encoded(amqp10wire.KindFooter))
	return r
}

var noSections = &amqp10wire.Message{}

// keptSection parses the original section of a kind from the header that stores it. It returns noSections if the header is missing or malformed.
func keptSection(p *property.List, kind amqp10wire.Kind) *amqp10wire.Message {
	if section, _ := p.Headers[keptSections[kind]].(string); section != "" {
		if m, err := amqp10wire.ParseMessage([]byte(section)); err == nil {
			return m
		}
	}
	return noSections
}

// headerOf builds the header section of a delivery.
func headerOf(p *property.List, redelivered bool, releases int64) amqp10wire.Header {
	h := amqp10wire.Header{Durable: p.DeliveryMode == 2, FirstAcquirer: !redelivered && p.Headers["x-death"] == nil}
	if p.Present&property.Priority != 0 {
		h.Priority = amqp10wire.Some(p.Priority)
	}
	if p.Present&property.Expiration != 0 {
		ttl, _ := door.ParseExpiration([]byte(p.Expiration)) // checked when the message was published
		h.TTL = amqp10wire.Some(uint32(min(ttl, math.MaxUint32)))
	}
	if returns, _ := field.Integer(p.Headers[deliveryCount]); returns == 0 {
		delete(p.Headers, deliveryCount)
	} else if redelivered {
		h.DeliveryCount = uint32(max(0, returns-releases))
	}
	return h
}

// appendProperties appends the properties section for a message of another protocol, unless it would be empty. key is the routing key.
func (o Options) appendProperties(b []byte, p *property.List, key string) []byte {
	var to amqp10wire.Properties
	empty := !o.KeyAsSubject
	set := func(flag uint16, position int, v any) {
		if p.Present&flag != 0 {
			to[position], empty = v, false
		}
	}
	set(property.MessageID, amqp10wire.MessageID, identifier(p.MessageID))
	set(property.UserID, amqp10wire.UserID, []byte(p.UserID))
	if o.PlainReplyTo {
		set(property.ReplyTo, amqp10wire.ReplyTo, text(p.ReplyTo))
	} else {
		set(property.ReplyTo, amqp10wire.ReplyTo, QueueAddress(p.ReplyTo))
	}
	set(property.CorrelationID, amqp10wire.CorrelationID, identifier(p.CorrelationID))
	set(property.ContentType, amqp10wire.ContentType, amqp10wire.Symbol(text(p.ContentType)))
	set(property.ContentEncoding, amqp10wire.ContentEncoding, amqp10wire.Symbol(text(p.ContentEncoding)))
	set(property.Timestamp, amqp10wire.CreationTime, Value(p.Timestamp))
	set(property.AppID, amqp10wire.GroupID, text(p.AppID))
	if o.KeyAsSubject {
		to[amqp10wire.Subject] = text(key)
	}
	// These two headers are MQTT's response topic and correlation data.
	if topic, ok := p.Headers["x-reply-to-topic"].(string); ok && to[amqp10wire.ReplyTo] == nil {
		to[amqp10wire.ReplyTo], empty = "/exchanges/"+Escape(o.TopicExchange)+"/"+Escape(topic), false
	}
	if id, ok := p.Headers["x-correlation-id"].(string); ok && to[amqp10wire.CorrelationID] == nil {
		to[amqp10wire.CorrelationID], empty = []byte(id), false
	}
	if empty {
		return b
	}
	return amqp10wire.Append(b, amqp10wire.KindProperties.With(to[:]...))
}

// simpleHeaders returns the headers that become application properties: those with scalar values and without the prefix x-.
func simpleHeaders(headers door.Table) door.Table {
	simple := door.Table{}
	for name, v := range headers {
		switch v.(type) {
		case door.Table, []any:
		default:
			if !strings.HasPrefix(name, "x-") {
				simple[name] = v
			}
		}
	}
	return simple
}

func appendApplicationProperties(b []byte, headers door.Table) []byte {
	simple := simpleHeaders(headers)
	if len(simple) == 0 {
		return b
	}
	return amqp10wire.Append(b, amqp10wire.KindApplicationProperties.Of(Map[string](simple)))
}

// addBody adds the body sections. kind is the stored type property, and tag the format tag, which records the original data sections.
func (r *Rendered) addBody(body []byte, kind, tag string) {
	// The type encodedBody says that the body is stored as encoded sections, which are sent as they are if they are well formed.
	if kind == encodedBody {
		m, err := amqp10wire.ParseMessage(body)
		if err == nil && len(m.Encoded(m.BodyKind))+len(m.Encoded(amqp10wire.KindFooter)) == len(body) {
			r.add(body)
			return
		}
	}
	// After its first byte, the version, the tag has the heads of the body's data sections.
	if len(tag) > 1 {
		if sections, ok := amqp10wire.SplitData([]byte(tag[1:]), body); ok {
			for _, d := range sections {
				r.add(d.Head, d.Content)
			}
			return
		}
	}
	r.add(amqp10wire.DataHead(len(body)), body)
}
