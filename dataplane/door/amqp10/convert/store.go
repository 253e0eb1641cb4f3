package convert

import (
	"bytes"
	"fmt"
	"strconv"

	"warren/dataplane/base/memory/bigcopy"
	"warren/dataplane/door"
	"warren/dataplane/message"
	"warren/dataplane/message/amqp10wire"
	"warren/dataplane/message/property"
)

// keptSections names the headers in which the original sections are stored. The names are those of RabbitMQ 3.13.
var keptSections = map[amqp10wire.Kind]string{
	amqp10wire.KindMessageAnnotations:    property.SectionPrefix + "message-annotations",
	amqp10wire.KindProperties:            property.SectionPrefix + "properties",
	amqp10wire.KindApplicationProperties: property.SectionPrefix + "app-properties",
	amqp10wire.KindFooter:                property.SectionPrefix + "footer",
}

// Store returns the stored form of a message, without its exchange and routing key, and the properties that the door has to check (CheckedProperties).
// The stored form has the properties and headers of AMQP 0-9-1, and keeps the original sections in further headers. Its body may alias m.
func (o Options) Store(m *amqp10wire.Message) (message.Message, door.CheckedProperties, error) {
	p := property.List{Present: property.Headers, Headers: door.Table{}}
	if !o.NoHeaders && len(m.ApplicationProperties) > 0 {
		p.Headers = Table(m.ApplicationProperties)
		for name := range p.Headers {
			if name == "CC" || name == "BCC" || property.IsInternal(name) { // only the annotation x-cc may add routing keys
				delete(p.Headers, name)
			}
		}
	}
	AddAnnotations(p.Headers, m.Annotations)
	for kind, name := range keptSections {
		if section := m.Encoded(kind); section != nil {
			p.Headers[name] = string(section)
		}
	}
	claims := storeHeader(&p, m.Header)
	claims.UserID = storeProperties(&p, &m.Properties)
	// The annotation x-basic-type becomes the property type, unless its value is encodedBody, which storeBody reserves to mark a body that
	// is kept in the encoding of AMQP 1.0.
	if name, ok := amqp10wire.Text(m.Annotations.Get(basicType)); ok && name != encodedBody {
		setText(&p, property.Type, &p.Type, name)
	}
	stored := message.Message{Persistent: m.Header.Durable, Priority: p.Priority, Body: o.storeBody(&p, m)}
	var err error
	if stored.Properties, err = property.Append(make([]byte, 0, 32), p); err != nil {
		return stored, claims, fmt.Errorf("convert a message of AMQP 1.0: %w", err)
	}
	return stored, claims, nil
}

// storeHeader translates the header section: durability, priority and time to live.
func storeHeader(p *property.List, h amqp10wire.Header) (claims door.CheckedProperties) {
	if h.Durable {
		p.Present, p.DeliveryMode = p.Present|property.DeliveryMode, 2
	}
	if h.Priority.Set {
		p.Present, p.Priority = p.Present|property.Priority, h.Priority.Value
	}
	if h.TTL.Set {
		claims.Expiration = strconv.AppendUint(nil, uint64(h.TTL.Value), 10)
		setText(p, property.Expiration, &p.Expiration, string(claims.Expiration))
	}
	return claims
}

func setText(p *property.List, flag uint16, field *string, value string) {
	if value != "" && len(value) <= maxShort {
		p.Present, *field = p.Present|flag, value
	}
}

// storeProperties translates the properties section, and returns the user-id for the door to check, or nil.
func storeProperties(p *property.List, from *amqp10wire.Properties) (user []byte) {
	setText(p, property.MessageID, &p.MessageID, storeID(p, "x-message-id", from[amqp10wire.MessageID]))
	setText(p, property.CorrelationID, &p.CorrelationID, storeID(p, "x-correlation-id", from[amqp10wire.CorrelationID]))
	setText(p, property.ReplyTo, &p.ReplyTo, replyQueue(from.Text(amqp10wire.ReplyTo)))
	setText(p, property.ContentType, &p.ContentType, from.Text(amqp10wire.ContentType))
	setText(p, property.ContentEncoding, &p.ContentEncoding, from.Text(amqp10wire.ContentEncoding))
	setText(p, property.AppID, &p.AppID, from.Text(amqp10wire.GroupID))
	if created, ok := from[amqp10wire.CreationTime].(amqp10wire.Timestamp); ok {
		p.Present, p.Timestamp = p.Present|property.Timestamp, door.Timestamp(created/1000)
	}
	name := userOf(from)
	if name == "" {
		return nil
	}
	setText(p, property.UserID, &p.UserID, name)
	return []byte(name)
}

func userOf(p *amqp10wire.Properties) string {
	if name, ok := p[amqp10wire.UserID].([]byte); ok {
		return string(name)
	}
	return p.Text(amqp10wire.UserID)
}

// storeID returns an ID as a short string. If it has no such form, storeID puts it into the given header and returns "".
func storeID(p *property.List, header string, id any) string {
	switch id := id.(type) {
	case amqp10wire.UUID:
		return urn(id)
	case uint64:
		return strconv.FormatUint(id, 10)
	case []byte:
		p.Headers[header] = id
	case string:
		if len(id) <= maxShort {
			return id
		}
		p.Headers[header] = id
	}
	return ""
}

// storeBody returns the stored body. It also sets the format tag, which records how the data was split into sections, unless it was a
// single section in the usual encoding.
func (o Options) storeBody(p *property.List, m *amqp10wire.Message) (body []byte) {
	// The tag's first byte says whether clients of other protocols see the headers that keep the sections. The heads of the data sections
	// follow.
	tag := []byte{property.SectionsHidden}
	if o.ShowSections {
		tag[0] = property.SectionsShown
	}
	switch {
	case m.BodyKind != amqp10wire.KindData:
		setText(p, property.Type, &p.Type, encodedBody)
		body = m.Encoded(m.BodyKind)
	case len(m.Data) == 1:
		body = m.Data[0].Content
		if !bytes.Equal(m.Data[0].Head, amqp10wire.DataHead(len(body))) {
			tag = append(tag, m.Data[0].Head...)
		}
	default:
		body = make([]byte, 0, len(m.Encoded(amqp10wire.KindData)))
		for _, d := range m.Data {
			tag, body = append(tag, d.Head...), bigcopy.Append(body, d.Content)
		}
	}
	p.Headers[property.FormatTag] = string(tag)
	return body
}
