package amqp

import (
	"bytes"
	"fmt"
	"math/bits"
	"slices"
)

// PropertyEditor changes some of a message's properties and headers. All others keep their bytes, their types and their order.
type PropertyEditor struct {
	fields [16][]byte // encoded, by the position of the property's flag; nil: absent
	err    error
}

// EditProperties splits property flags and list. It does not look into the headers, and never changes b.
func EditProperties(b []byte) *PropertyEditor {
	e := &PropertyEditor{}
	if len(b) == 0 {
		return e
	}
	d := decoder{b: b}
	present := d.short()
	for flag := PropContentType; flag >= PropClusterID; flag >>= 1 {
		if present&flag == 0 {
			continue
		}
		before := d.b
		switch flag {
		case PropHeaders:
			d.take(uint64(d.long()))
		case PropDeliveryMode, PropPriority:
			d.take(1)
		case PropTimestamp:
			d.take(8)
		default:
			d.take(uint64(d.octet()))
		}
		if d.err != nil {
			e.err = d.err
			break
		}
		*e.field(flag) = before[:len(before)-len(d.b)]
	}
	return e
}

func (e *PropertyEditor) field(flag uint16) *[]byte { return &e.fields[bits.LeadingZeros16(flag)] }

// Bytes encodes the properties. It reports the first failure of any earlier call.
func (e *PropertyEditor) Bytes() ([]byte, error) {
	if e.err != nil {
		return nil, fmt.Errorf("edit content properties: %w", e.err)
	}
	var present uint16
	for i, f := range e.fields {
		if f != nil {
			present |= PropContentType >> i
		}
	}
	return append(appendShort(nil, present), bytes.Join(e.fields[:], nil)...), nil
}

// Text is a property that is a short string; "" if it is absent.
func (e *PropertyEditor) Text(flag uint16) string {
	d := decoder{b: *e.field(flag)}
	return d.shortstr()
}

// Delete removes a property.
func (e *PropertyEditor) Delete(flag uint16) { *e.field(flag) = nil }

// Replace sets the properties that are present in p.
func (e *PropertyEditor) Replace(p Properties) {
	b, err := AppendProperties(nil, p)
	if err != nil {
		e.err = err
	}
	for i, f := range EditProperties(b).fields {
		if f != nil {
			e.fields[i] = f
		}
	}
}

// cut returns the headers' entries without those of a name, where the first of these was, and its encoded value.
func (e *PropertyEditor) cut(name string) (others []byte, at int, value []byte) {
	table := *e.field(PropHeaders)
	d := decoder{b: table[min(4, len(table)):]}
	for len(d.b) > 0 {
		entry := d.b
		key := d.take(uint64(d.octet()))
		encoded := d.b
		if len(d.b) > 0 && (d.b[0] == 'A' || d.b[0] == 'F') { // skipped by its length, however deep it is
			d.octet()
			d.take(uint64(d.long()))
		} else {
			d.checkValue()
		}
		switch {
		case d.err != nil:
			e.err = d.err
		case string(key) != name:
			others = append(others, entry[:len(entry)-len(d.b)]...)
		case value == nil:
			at, value = len(others), encoded[:len(encoded)-len(d.b)]
		}
	}
	if value == nil {
		at = len(others)
	}
	return others, at, value
}

// Header decodes one header. Its value is nil if it cannot be decoded.
func (e *PropertyEditor) Header(name string) (v any, present bool) {
	if !bytes.Contains(*e.field(PropHeaders), []byte(name)) {
		return nil, false
	}
	_, _, value := e.cut(name)
	d := decoder{b: value}
	return d.value(), value != nil
}

// DeleteHeader removes a header, and the table with its last one.
func (e *PropertyEditor) DeleteHeader(name string) {
	switch others, _, value := e.cut(name); {
	case value == nil:
	case len(others) == 0:
		e.Delete(PropHeaders)
	default:
		*e.field(PropHeaders) = appendLongstr(nil, string(others))
	}
}

// SetHeader adds a header, or replaces its value.
func (e *PropertyEditor) SetHeader(name string, v any) {
	others, at, _ := e.cut(name)
	e.insert(others, at, name, e.encode(v))
}

// PrependHeader puts v in front of a header that is an array. Any other value of the header is replaced by an array of v.
func (e *PropertyEditor) PrependHeader(name string, v any) {
	others, at, value := e.cut(name)
	elements := e.encode(v)
	if len(value) > 0 && value[0] == 'A' {
		elements = append(elements, value[5:]...)
	}
	e.insert(others, at, name, appendLongstr([]byte{'A'}, string(elements)))
}

func (e *PropertyEditor) encode(v any) []byte {
	b, err := appendValue(nil, v)
	if err != nil {
		e.err = err
	}
	return b
}

func (e *PropertyEditor) insert(others []byte, at int, name string, value []byte) {
	*e.field(PropHeaders) = appendLongstr(nil, string(slices.Concat(others[:at], appendShortstr(nil, name), value, others[at:])))
}

// propertyNames are RabbitMQ's names of the properties, in the order of their flags.
var propertyNames = []string{
	"content_type", "content_encoding", "headers", "delivery_mode", "priority", "correlation_id", "reply_to", "expiration", "message_id",
	"timestamp", "type", "user_id", "app_id", "cluster_id",
}

// Named returns the properties that are present, by RabbitMQ's names for them.
func (p Properties) Named() Table {
	t := Table{}
	for i, name := range propertyNames {
		switch flag := PropContentType >> i; flag & p.Present {
		case 0:
		case PropHeaders:
			t[name] = p.Headers
		case PropDeliveryMode:
			t[name] = p.DeliveryMode
		case PropPriority:
			t[name] = p.Priority
		case PropTimestamp:
			t[name] = p.Timestamp
		default:
			t[name] = *p.stringField(flag)
		}
	}
	return t
}

// NamedProperties is the opposite of Properties.Named. Numbers may have any integer type; other names are passed over.
func NamedProperties(t Table) (p Properties, err error) {
	for i, name := range propertyNames {
		v, given := t[name]
		if !given {
			continue
		}
		flag := PropContentType >> i
		n, ok := Integer(v)
		switch flag {
		case PropHeaders:
			p.Headers, ok = v.(Table)
		case PropDeliveryMode:
			p.DeliveryMode, ok = uint8(n), ok && n>>8 == 0
		case PropPriority:
			p.Priority, ok = uint8(n), ok && n>>8 == 0
		case PropTimestamp:
			if p.Timestamp = Timestamp(n); !ok {
				p.Timestamp, ok = v.(Timestamp)
			}
		default:
			*p.stringField(flag), ok = v.(string)
			err = sendable(nil, *p.stringField(flag))
		}
		if !ok {
			err = fmt.Errorf("%w: property %s cannot be %v", ErrUnsendable, name, v)
		}
		if err != nil {
			return p, err
		}
		p.Present |= flag
	}
	return p, nil
}
