package property

import (
	"bytes"
	"fmt"
	"math/bits"
	"slices"

	"warren/dataplane/message/field"
)

// Editor changes some of a message's properties and headers. All others keep their bytes, their types and their order.
type Editor struct {
	fields [16][]byte // encoded, by the position of the property's flag; nil: absent
	err    error
}

// Edit returns an editor for encoded properties. It does not decode the headers, and never changes b.
func Edit(b []byte) *Editor {
	e := &Editor{}
	if len(b) == 0 {
		return e
	}
	d := field.Decoder{Rest: b}
	present := d.Short()
	for flag := ContentType; flag >= ClusterID; flag >>= 1 {
		if present&flag == 0 {
			continue
		}
		before := d.Rest
		switch flag {
		case Headers:
			d.Take(uint64(d.Long()))
		case DeliveryMode, Priority:
			d.Take(1)
		case Timestamp:
			d.Take(8)
		default:
			d.Take(uint64(d.Octet()))
		}
		if d.Err != nil {
			e.err = d.Err
			break
		}
		*e.field(flag) = before[:len(before)-len(d.Rest)]
	}
	return e
}

// field returns the slot with the encoding of the property that has this flag.
func (e *Editor) field(flag uint16) *[]byte { return &e.fields[bits.LeadingZeros16(flag)] }

// Bytes encodes the properties. It reports the first failure of any earlier call.
func (e *Editor) Bytes() ([]byte, error) {
	if e.err != nil {
		return nil, fmt.Errorf("edit content properties: %w", e.err)
	}
	var present uint16
	for i, f := range e.fields {
		if f != nil {
			present |= ContentType >> i
		}
	}
	return append(field.AppendShort(nil, present), bytes.Join(e.fields[:], nil)...), nil
}

// Text returns a short-string property, or "" if it is absent.
func (e *Editor) Text(flag uint16) string {
	d := field.Decoder{Rest: *e.field(flag)}
	return d.Shortstr()
}

// Delete removes a property.
func (e *Editor) Delete(flag uint16) { *e.field(flag) = nil }

// Replace sets the properties that are present in p.
func (e *Editor) Replace(p List) {
	b, err := Append(nil, p)
	if err != nil {
		e.err = err
	}
	for i, f := range Edit(b).fields {
		if f != nil {
			e.fields[i] = f
		}
	}
}

// ReplaceHeaders sets all headers to an encoded table, and removes them if that is nil.
func (e *Editor) ReplaceHeaders(table []byte) { *e.field(Headers) = table }

// splitOutHeader searches the encoded headers for a name. It returns all other entries, the offset in them at which the first entry with that name
// stood, and that entry's encoded value. Without such an entry, value is nil and at is the end.
func (e *Editor) splitOutHeader(name string) (others []byte, at int, value []byte) {
	table := *e.field(Headers)
	d := field.Decoder{Rest: table[min(4, len(table)):]}
	for len(d.Rest) > 0 {
		entry := d.Rest
		key := d.Take(uint64(d.Octet()))
		encoded := d.Rest
		if len(d.Rest) > 0 && (d.Rest[0] == 'A' || d.Rest[0] == 'F') { // arrays and tables are skipped by their length, however deep they are
			d.Octet()
			d.Take(uint64(d.Long()))
		} else {
			d.CheckValue()
		}
		switch {
		case d.Err != nil:
			e.err = d.Err
		case string(key) != name:
			others = append(others, entry[:len(entry)-len(d.Rest)]...)
		case value == nil:
			at, value = len(others), encoded[:len(encoded)-len(d.Rest)]
		}
	}
	if value == nil {
		at = len(others)
	}
	return others, at, value
}

// Header decodes one header. Its value is nil if it cannot be decoded.
func (e *Editor) Header(name string) (v any, present bool) {
	if !bytes.Contains(*e.field(Headers), []byte(name)) {
		return nil, false
	}
	_, _, value := e.splitOutHeader(name)
	d := field.Decoder{Rest: value}
	return d.Value(), value != nil
}

// DeleteHeader removes a header. If it was the last one, the headers property is removed too.
func (e *Editor) DeleteHeader(name string) {
	switch others, _, value := e.splitOutHeader(name); {
	case value == nil:
	case len(others) == 0:
		e.Delete(Headers)
	default:
		*e.field(Headers) = field.AppendLongstr(nil, string(others))
	}
}

// SetHeader adds a header, or replaces its value.
func (e *Editor) SetHeader(name string, v any) {
	others, at, _ := e.splitOutHeader(name)
	e.insertHeader(others, at, name, e.encode(v))
}

// PrependHeader inserts v at the front of a header that is an array. A header with any other value is replaced by an array that contains
// only v.
func (e *Editor) PrependHeader(name string, v any) {
	others, at, value := e.splitOutHeader(name)
	elements := e.encode(v)
	if len(value) > 0 && value[0] == 'A' {
		// The old elements follow the array's tag and its length of four octets.
		elements = append(elements, value[5:]...)
	}
	e.insertHeader(others, at, name, field.AppendLongstr([]byte{'A'}, string(elements)))
}

func (e *Editor) encode(v any) []byte {
	b, err := field.AppendValue(nil, v)
	if err != nil {
		e.err = err
	}
	return b
}

// insertHeader sets the headers to the encoded entries in others, with a new entry at the offset at.
func (e *Editor) insertHeader(others []byte, at int, name string, value []byte) {
	*e.field(Headers) = field.AppendLongstr(nil, string(slices.Concat(others[:at], field.AppendShortstr(nil, name), value, others[at:])))
}

// propertyNames are RabbitMQ's names of the properties, in the order of their flags.
var propertyNames = []string{
	"content_type", "content_encoding", "headers", "delivery_mode", "priority", "correlation_id", "reply_to", "expiration", "message_id",
	"timestamp", "type", "user_id", "app_id", "cluster_id",
}

// ToMap returns the properties that are present, by RabbitMQ's names for them.
func (p List) ToMap() field.Table {
	t := field.Table{}
	for i, name := range propertyNames {
		switch flag := ContentType >> i; flag & p.Present {
		case 0:
		case Headers:
			t[name] = p.Headers
		case DeliveryMode:
			t[name] = p.DeliveryMode
		case Priority:
			t[name] = p.Priority
		case Timestamp:
			t[name] = p.Timestamp
		default:
			t[name] = *p.stringField(flag)
		}
	}
	return t
}

// FromMap is the inverse of List.ToMap. Numbers may have any integer type, and unknown names are ignored.
func FromMap(t field.Table) (p List, err error) {
	for i, name := range propertyNames {
		v, given := t[name]
		if !given {
			continue
		}
		flag := ContentType >> i
		n, ok := field.Integer(v)
		switch flag {
		case Headers:
			p.Headers, ok = v.(field.Table)
		case DeliveryMode:
			p.DeliveryMode, ok = uint8(n), ok && n>>8 == 0
		case Priority:
			p.Priority, ok = uint8(n), ok && n>>8 == 0
		case Timestamp:
			p.Timestamp = field.Timestamp(n)
			if !ok {
				p.Timestamp, ok = v.(field.Timestamp)
			}
		default:
			*p.stringField(flag), ok = v.(string)
			err = field.CheckShort(nil, *p.stringField(flag))
		}
		if !ok {
			err = fmt.Errorf("%w: property %s cannot be %v", field.ErrUnsendable, name, v)
		}
		if err != nil {
			return p, err
		}
		p.Present |= flag
	}
	return p, nil
}
