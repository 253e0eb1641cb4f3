package property

import (
	"bytes"
	"errors"
	"fmt"

	"warren/dataplane/message/field"
)

// The headers CC and BCC hold further routing keys (RabbitMQ's sender-selected distribution). BCC stays in the properties while a message
// is in a queue, because a dead letter is routed with those keys again, and is removed on delivery. These variables are the encoded names,
// for a quick search without decoding.

var encodedCC, encodedBCC = []byte("\x02CC"), []byte("\x03BCC")

// ErrHeaderType says, in RabbitMQ's words, that CC or BCC is no array.
var ErrHeaderType = errors.New("unacceptable_type_in_header")

// ExtraKeys returns the routing keys in the headers CC and BCC. Properties without those headers cost only a byte search. The error for a
// header that is no array wraps ErrHeaderType. As in RabbitMQ, elements that are no strings are ignored.
func ExtraKeys(properties []byte) (cc, bcc []string, err error) {
	if !bytes.Contains(properties, encodedCC) && !bytes.Contains(properties, encodedBCC) {
		return nil, nil, nil
	}
	headers, err := HeadersOf(properties)
	if err != nil {
		return nil, nil, err
	}
	if cc, err = keysIn(headers, "CC"); err == nil {
		bcc, err = keysIn(headers, "BCC")
	}
	return cc, bcc, err
}

// keysIn returns the strings in the array header with the given name.
func keysIn(headers field.Table, name string) (keys []string, err error) {
	v, ok := headers[name]
	if !ok {
		return nil, nil
	}
	list, ok := v.([]any)
	if !ok {
		return nil, fmt.Errorf(`invalid message: {%w,"%s",%s}`, ErrHeaderType, name, field.TypeName(v))
	}
	for _, e := range list {
		if key, ok := e.(string); ok {
			keys = append(keys, key)
		}
	}
	return keys, nil
}

// withoutBCC removes the header BCC. Unreadable properties are returned unchanged.
func withoutBCC(properties []byte) []byte {
	if !bytes.Contains(properties, encodedBCC) {
		return properties
	}
	p, err := Decode(properties)
	if err != nil || p.Headers["BCC"] == nil {
		return properties
	}
	delete(p.Headers, "BCC")
	b, err := Append(nil, p)
	if err != nil {
		return properties // cannot happen: decoded properties can be encoded
	}
	return b
}
