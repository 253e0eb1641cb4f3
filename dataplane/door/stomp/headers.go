package stomp

import (
	"maps"
	"math"
	"slices"
	"strconv"

	"warren/dataplane/door"
	"warren/dataplane/message"
	"warren/dataplane/message/property"
)

// textProperty returns the string property that a header maps to, and its flag. field is nil if there is none.
func textProperty(p *property.List, name string) (field *string, flag uint16) {
	switch name {
	case "content-type":
		return &p.ContentType, property.ContentType
	case "content-encoding":
		return &p.ContentEncoding, property.ContentEncoding
	case "correlation-id":
		return &p.CorrelationID, property.CorrelationID
	case "reply-to":
		return &p.ReplyTo, property.ReplyTo
	case "expiration":
		return &p.Expiration, property.Expiration
	case "amqp-message-id":
		return &p.MessageID, property.MessageID
	case "type":
		return &p.Type, property.Type
	case "user-id":
		return &p.UserID, property.UserID
	case "app-id":
		return &p.AppID, property.AppID
	}
	return nil, 0
}

// propertiesOf translates the headers of a SEND to message properties. As in RabbitMQ, headers that map to no property become string
// headers of the message, including receipt and content-length.
func propertiesOf(f *frame) (p property.List, err error) {
	p = property.List{Present: property.Headers, Headers: door.Table{}}
	if f.flag("persistent", false) {
		p.DeliveryMode, p.Present = 2, p.Present|property.DeliveryMode
	}
	for _, h := range f.headers {
		if err != nil {
			break
		}
		var n int64
		switch field, flag := textProperty(&p, h.name); {
		// user-id and expiration do not fall back to a header, because the door has to check them as properties; see publishOf.
		case field != nil && len(h.value) > maxName && h.name != "user-id" && h.name != "expiration":
			p.Headers[h.name] = h.value // too long for a property; STOMP clients see no difference
		case field != nil && len(h.value) > maxName:
			err = invalidHeader(h.name, h.value, "at most 255 bytes long")
		case field != nil:
			*field, p.Present = h.value, p.Present|flag
		case h.name == "priority":
			n, err = parseClamped(h.name, h.value, 0, math.MaxUint8)
			p.Priority, p.Present = uint8(n), p.Present|property.Priority
		case h.name == "timestamp":
			n, err = parseClamped(h.name, h.value, 0, math.MaxInt64)
			p.Timestamp, p.Present = door.Timestamp(n), p.Present|property.Timestamp
		case h.name == "message-id":
			err = softErrorf("Invalid header", "'message-id' is not allowed on 'SEND'.\n")
		case len(h.name) > maxName:
			err = softErrorf("Invalid header", "The name of a header has more than %d bytes\n", maxName)
		case h.name != "persistent" && h.name != "destination":
			p.Headers[h.name] = h.value
		}
	}
	return p, err
}

// publishOf builds the message of a SEND, and the properties that the door has to check: user-id and expiration.
func publishOf(to destination, p property.List, body []byte) (door.Publish, door.CheckedProperties, error) {
	var claims door.CheckedProperties
	if p.Present&property.UserID != 0 {
		claims.UserID = []byte(p.UserID)
	}
	if p.Present&property.Expiration != 0 {
		claims.Expiration = []byte(p.Expiration)
	}
	encoded, err := property.Append(make([]byte, 0, 64), p)
	return door.Publish{Message: message.Message{
		Exchange: to.exchange, RoutingKey: to.key, Persistent: p.DeliveryMode == 2, Priority: p.Priority,
		Properties: encoded, Body: body,
	}}, claims, err
}

// addProperties adds a message's properties and headers to a MESSAGE frame, in RabbitMQ's order. Only strings and 32-bit and 64-bit
// integers can be represented. Headers that the frame already has are never replaced, so a publisher cannot forge them.
func (f *frame) addProperties(encoded []byte) {
	p, _ := property.Decode(property.Visible(encoded)) // validated when the message was published
	own := frame{headers: f.headers}
	add := func(name, value string) {
		if name == "reply-to" {
			value = replyDestination(value)
		}
		if _, taken := own.header(name); !taken && name != "content-length" && name != "" {
			f.headers = append(f.headers, header{name, value})
		}
	}
	for _, name := range slices.Sorted(maps.Keys(p.Headers)) {
		switch name {
		case "user-id", "ack", "subscription": // only the broker may set these, even where it omits them
			continue
		}
		switch value := p.Headers[name].(type) {
		case string:
			add(name, value)
		case int32:
			add(name, strconv.Itoa(int(value)))
		case int64:
			add(name, strconv.FormatInt(value, 10))
		}
	}
	// From here on the message's headers count as taken too, so a property does not repeat a header of the same name.
	own.headers = f.headers
	for _, name := range [...]string{
		"app-id", "user-id", "type", "timestamp", "amqp-message-id", "expiration", "reply-to", "correlation-id", "priority",
		"persistent", "content-encoding", "content-type",
	} {
		if value, present := propertyText(&p, name); present {
			add(name, value)
		}
	}
}

// propertyText formats the property that a header maps to, and reports whether the message has it.
func propertyText(p *property.List, name string) (value string, present bool) {
	switch name {
	case "timestamp":
		return strconv.FormatUint(uint64(p.Timestamp), 10), p.Present&property.Timestamp != 0
	case "priority":
		return strconv.Itoa(int(p.Priority)), p.Present&property.Priority != 0
	case "persistent":
		if p.DeliveryMode == 2 {
			return "true", true
		}
		return strconv.Itoa(int(p.DeliveryMode)), p.Present&property.DeliveryMode != 0
	}
	field, flag := textProperty(p, name)
	return *field, p.Present&flag != 0
}
