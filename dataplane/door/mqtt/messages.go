package mqtt

import (
	"fmt"
	"maps"
	"math"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"warren/dataplane/door"
	"warren/dataplane/door/mqtt/packet"
	"warren/dataplane/message"
	"warren/dataplane/message/property"
	"warren/metadata/base/clock"
)

// This file converts between MQTT messages and stored ones. A message is stored with the properties of AMQP 0-9-1, as RabbitMQ converts
// them. Details that those properties cannot express go into the header x-mqtt, which most messages do not need.

const (
	headerResponseTopic = "x-reply-to-topic"
	headerCorrelation   = "x-correlation-id"
	headerExtras        = "x-mqtt"
)

// extras is the content of the header x-mqtt. Its bytes are the format's version, the flags, identity and publisher (each preceded by a
// length byte), and then the properties as encoded in a PUBLISH, if any.
type extras struct {
	retain bool
	// identity is a random ID of a QoS 2 message, used to recognise it when it is redelivered. It is empty for a lower QoS.
	identity string
	// publisher is the publisher's client identifier, if that client has a subscription with the option No Local.
	publisher  string
	properties []byte
}

const (
	extrasVersion = 1
	extrasRetain  = 1
	// identitySize is the length of the identities that a node assigns.
	identitySize = 12
)

func (e *extras) encode() []byte {
	b := []byte{extrasVersion, 0}
	if e.retain {
		b[1] = extrasRetain
	}
	for _, field := range [...]string{e.identity, e.publisher} {
		b = append(append(b, byte(len(field))), field...)
	}
	return append(b, e.properties...)
}

// extrasOf decodes the header x-mqtt. It ignores a malformed header, because any AMQP client can send one.
func extrasOf(m *message.Message) extras {
	b, _ := property.Header(m.Properties, headerExtras).([]byte)
	if len(b) < 2 || b[0] != extrasVersion {
		return extras{}
	}
	e, rest := extras{retain: b[1]&extrasRetain != 0}, b[2:]
	for _, field := range [...]*string{&e.identity, &e.publisher} {
		if len(rest) == 0 || int(rest[0]) >= len(rest) {
			return extras{}
		}
		*field, rest = string(rest[1:1+int(rest[0])]), rest[1+int(rest[0]):]
	}
	e.properties = rest
	return e
}

// qos returns the QoS with which a message was published.
func (e *extras) qos(m *message.Message) byte {
	if scan, _ := property.Scan(m.Properties); scan.DeliveryMode != 2 { // validated when the message was published
		return 0
	}
	if e.identity != "" {
		return 2
	}
	return 1
}

// publishOf converts a PUBLISH or a will to the stored form, with key as its routing key. The CheckedProperties are the properties that the broker
// still has to check.
func (cfg *Config) publishOf(p *packet.Packet, key string, e extras) (door.Publish, door.CheckedProperties, error) {
	stored := property.List{Present: property.DeliveryMode, DeliveryMode: 1 + min(p.QoS, 1)} // transient (1) for QoS 0, otherwise persistent (2)
	var claims door.CheckedProperties
	if seconds, expires := p.Properties.Find(packet.MessageExpiry); expires {
		stored.Expiration = strconv.FormatInt(min(1000*int64(seconds.Number), door.MaxExpiration), 10)
		stored.Present |= property.Expiration
		claims.Expiration = []byte(stored.Expiration)
	}
	if own := forSubscribers(p.Properties); len(own) > 0 {
		cfg.storeProperties(&stored, own)
		makeSafe(own)
		// If the conversion back would not give the same properties, their MQTT encoding is stored too.
		if !slices.Equal(cfg.storedProperties(&stored), own) {
			e.properties = own.Append(nil)
		}
	}
	e.retain = p.Retain
	if p.QoS == 2 {
		e.identity = door.RandomName()[:identitySize]
	}
	if e.retain || e.identity != "" || e.publisher != "" || e.properties != nil {
		setHeader(&stored, headerExtras, e.encode())
	}
	encoded, err := property.Append(nil, stored)
	return door.Publish{Retain: p.Retain, Message: message.Message{
		Exchange: cfg.Exchange, RoutingKey: key, Persistent: p.QoS > 0, Properties: encoded, Body: p.Payload,
	}}, claims, err
}

// forSubscribers selects the properties that are forwarded to subscribers, in the order that storedProperties produces.
func forSubscribers(all packet.Properties) (own packet.Properties) {
	for _, id := range [...]packet.PropertyID{
		packet.PayloadFormat, packet.ContentType, packet.ResponseTopic, packet.CorrelationData, packet.UserProperty,
	} {
		for _, p := range all {
			if p.ID == id {
				own = append(own, p)
			}
		}
	}
	return own
}

// withoutWildcards replaces wildcards without changing the length, because a text may already have the largest length that a property
// allows.
var withoutWildcards = strings.NewReplacer("+", "_", "#", "_")

// makeSafe replaces the characters that would make a subscriber close its connection. Other protocols get the original.
func makeSafe(own packet.Properties) {
	own.AsText()
	for i := range own {
		if own[i].ID == packet.ResponseTopic {
			own[i].Text = withoutWildcards.Replace(own[i].Text)
		}
	}
}

func setHeader(p *property.List, name string, value any) {
	if p.Headers == nil {
		p.Headers = door.Table{}
	}
	p.Headers[name] = value
	p.Present |= property.Headers
}

// storeProperties translates those MQTT properties that AMQP 0-9-1 can express.
func (cfg *Config) storeProperties(stored *property.List, own packet.Properties) {
	for _, p := range own {
		short := len(p.Text) <= maxKey
		_, taken := stored.Headers[p.Text]
		switch {
		case p.ID == packet.ContentType && short && isASCII(p.Text):
			stored.ContentType = p.Text
			stored.Present |= property.ContentType
		case p.ID == packet.ResponseTopic:
			setHeader(stored, headerResponseTopic, cfg.keyOf(p.Text))
		case p.ID == packet.CorrelationData && short && packet.IsText(p.Text):
			stored.CorrelationID = p.Text
			stored.Present |= property.CorrelationID
		case p.ID == packet.CorrelationData:
			setHeader(stored, headerCorrelation, p.Text)
		case p.ID == packet.UserProperty && short && utf8.ValidString(p.Text) && !taken && !isReserved(p.Text):
			setHeader(stored, p.Text, p.Value)
		}
	}
}

// isReserved reports whether the broker would take a header of this name for routing keys, or overwrite it with one of its own.
func isReserved(name string) bool {
	return name == "CC" || name == "BCC" || name == headerExtras || strings.HasPrefix(name, "x-warren-")
}

func isASCII(s string) bool {
	return !slices.ContainsFunc([]byte(s), func(b byte) bool { return b > unicode.MaxASCII })
}

// storedProperties is the inverse of storeProperties. It also works for the messages of other protocols.
func (cfg *Config) storedProperties(stored *property.List) (out packet.Properties) {
	cfg.translateAMQP10(stored)
	if stored.Present&property.ContentType != 0 && packet.IsText(stored.ContentType) {
		out = append(out, packet.Property{ID: packet.ContentType, Text: stored.ContentType})
	}
	used := map[string]bool{}
	if key, ok := stored.Headers[headerResponseTopic].(string); ok && isTopic(key) {
		out = append(out, packet.Property{ID: packet.ResponseTopic, Text: cfg.TopicOf(key)})
		used[headerResponseTopic] = true
	}
	if stored.Present&property.CorrelationID != 0 {
		out = append(out, packet.Property{ID: packet.CorrelationData, Text: stored.CorrelationID})
	} else if data, ok := stored.Headers[headerCorrelation].(string); ok && len(data) <= 0xFFFF {
		out = append(out, packet.Property{ID: packet.CorrelationData, Text: data})
		used[headerCorrelation] = true
	}
	for _, name := range slices.Sorted(maps.Keys(stored.Headers)) {
		if value, ok := headerText(stored.Headers[name]); ok && !used[name] && packet.IsText(name) {
			out = append(out, packet.Property{ID: packet.UserProperty, Text: name, Value: value})
		}
	}
	return out
}

// headerText formats a header's value for a user property. It reports false for values without a text form, such as lists, tables and
// bytes.
func headerText(value any) (string, bool) {
	switch value := value.(type) {
	case nil:
		return "", true
	case string:
		return value, packet.IsText(value)
	case []byte, []any, door.Table, door.Decimal:
		return "", false
	}
	return fmt.Sprint(value), true
}

// propertiesOf returns the properties of a message for a client of MQTT 5. now is needed for the remaining expiry interval.
func (cfg *Config) propertiesOf(m *message.Message, e *extras, now func() clock.Even) packet.Properties {
	scan, _ := property.Scan(m.Properties) // validated when the message was published
	if scan.Present&^property.DeliveryMode == 0 {
		return nil
	}
	out, exact := packet.Properties(nil), false
	if len(e.properties) > 0 {
		out, exact = packet.DecodeMessageProperties(e.properties)
		out = forSubscribers(out)
		makeSafe(out) // any AMQP client can forge the header
	}
	if !exact {
		stored, _ := property.Decode(property.Visible(m.Properties))
		out = cfg.storedProperties(&stored)
	}
	if scan.Present&property.Expiration != 0 && m.Expiry != 0 {
		left := (max(m.Expiry.Sub(now()), 0) + 999) / 1000 // seconds, rounded up
		out = append(out, packet.Property{ID: packet.MessageExpiry, Number: uint32(left)})
	}
	return out
}

// withTopic replaces the routing key of a message that a federation link, a shovel or an operator has sent directly to a queue whose name
// is no valid topic. It prefers the original key, which a link records in a header.
func withTopic(m message.Message) *message.Message {
	if original, _ := property.Header(m.Properties, "x-original-routing-key").(string); isTopic(original) && len(original) <= math.MaxUint8 {
		m.RoutingKey = original
	} else {
		m.RoutingKey = withoutWildcards.Replace(m.RoutingKey)
	}
	return &m
}

// translateAMQP10 rewrites the properties of a message from AMQP 1.0 to the form in which MQTT messages are stored.
func (cfg *Config) translateAMQP10(stored *property.List) {
	if data, binary := stored.Headers[headerCorrelation].([]byte); binary {
		stored.Headers[headerCorrelation] = string(data)
	}
	if escaped, ok := strings.CutPrefix(stored.ReplyTo, "/exchanges/"+url.PathEscape(cfg.Exchange)+"/"); ok {
		if key, err := url.PathUnescape(escaped); err == nil {
			setHeader(stored, headerResponseTopic, key)
		}
	}
	if stored.Type == "amqp-1.0" { // the body is in the encoding of AMQP 1.0
		stored.Present, stored.ContentType = stored.Present|property.ContentType, "message/vnd.rabbitmq.amqp"
	}
}
