package amqp

import (
	"bytes"
	"encoding/binary"

	"warren/dataplane/message"
)

// Header returns one header of message.Message.Properties; nil if there is none, or if they cannot be read.
func Header(properties []byte, name string) any {
	if !bytes.Contains(properties, []byte(name)) {
		return nil
	}
	headers, _ := HeadersOf(properties)
	return headers[name]
}

// WithIntegerHeader is the message with one more header, which replaces another of that name. A message whose properties cannot be read
// stays as it is.
func WithIntegerHeader(m message.Message, name string, value int64) message.Message {
	properties := m.Properties
	if len(properties) == 0 {
		properties = []byte{0, 0}
	}
	if bytes.Contains(properties, []byte(name)) {
		properties = withoutHeader(properties, name)
	}
	d := decoder{b: properties}
	present := d.short()
	for _, flag := range [...]uint16{PropContentType, PropContentEncoding} {
		if present&flag != 0 {
			d.take(uint64(d.octet()))
		}
	}
	headersAt := len(properties) - len(d.b)
	var headers []byte
	if present&PropHeaders != 0 {
		headers = d.take(uint64(d.long()))
	}
	if d.err != nil {
		return m
	}
	field := 1 + len(name) + 1 + 8
	b := appendShort(make([]byte, 0, len(properties)+4+field), present|PropHeaders)
	b = binary.BigEndian.AppendUint32(append(b, properties[2:headersAt]...), uint32(len(headers)+field))
	b = appendLonglong(append(appendShortstr(append(b, headers...), name), 'l'), uint64(value))
	m.Properties = append(b, d.b...)
	return m
}

func withoutHeader(properties []byte, name string) []byte {
	p, err := DecodeProperties(properties)
	if err != nil {
		return properties
	}
	delete(p.Headers, name)
	b, err := AppendProperties(nil, p)
	if err != nil {
		return properties
	}
	return b
}
