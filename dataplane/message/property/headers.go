package property

import (
	"bytes"
	"encoding/binary"

	"warren/dataplane/message"
	"warren/dataplane/message/field"
)

// Header returns one header of message.Message.Properties; nil if there is none, or if they cannot be read.
func Header(properties []byte, name string) any {
	if !bytes.Contains(properties, []byte(name)) {
		return nil
	}
	headers, _ := HeadersOf(properties)
	return headers[name]
}

// WithIntegerHeader returns the message with an integer header, which replaces any header of that name. A message with unreadable
// properties is returned unchanged.
func WithIntegerHeader(m message.Message, name string, value int64) message.Message {
	properties := m.Properties
	if len(properties) == 0 {
		properties = []byte{0, 0}
	}
	if bytes.Contains(properties, []byte(name)) {
		properties = withoutHeader(properties, name)
	}
	d := field.Decoder{Rest: properties}
	present := d.Short()
	// The new entry is spliced in without decoding the headers. Only these two properties can precede them.
	for _, flag := range [...]uint16{ContentType, ContentEncoding} {
		if present&flag != 0 {
			d.Take(uint64(d.Octet()))
		}
	}
	headersAt := len(properties) - len(d.Rest)
	var headers []byte
	if present&Headers != 0 {
		headers = d.Take(uint64(d.Long()))
	}
	if d.Err != nil {
		return m
	}
	// An entry is the name with its length, the type tag, and a 64-bit integer.
	entry := 1 + len(name) + 1 + 8
	b := field.AppendShort(make([]byte, 0, len(properties)+4+entry), present|Headers)
	b = binary.BigEndian.AppendUint32(append(b, properties[2:headersAt]...), uint32(len(headers)+entry))
	b = field.AppendLonglong(append(field.AppendShortstr(append(b, headers...), name), 'l'), uint64(value))
	m.Properties = append(b, d.Rest...)
	return m
}

// withoutHeader removes a header. Unreadable properties are returned unchanged.
func withoutHeader(properties []byte, name string) []byte {
	p, err := Decode(properties)
	if err != nil {
		return properties
	}
	delete(p.Headers, name)
	b, err := Append(nil, p)
	if err != nil {
		return properties
	}
	return b
}
