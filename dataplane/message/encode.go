package message

import (
	"errors"
	"fmt"

	"warren/dataplane/base/fastmsgpack"
	"warren/dataplane/base/memory/bigcopy"
	"warren/metadata/base/clock"
)

// Version is the version of the encoding. Fields may be added at the end without changing it, because readers skip them. Any other change
// needs a new number and a feature flag (design/upgrades.md).
const Version = 1

// ErrVersion reports that a message has an encoding which this version does not know.
var ErrVersion = errors.New("unknown message version")

const (
	fieldCount     = 8
	flagPersistent = 1
	hopsShift      = 2
)

// Append adds m to b as a msgpack array:
//
//	[version, flags (bit 0: persistent; from bit 2: hops), priority, expiry, exchange, routing key, properties, body]
//
// For most messages, the fields other than the two names, the properties and the body take 8 bytes. Decode reads the result.
func Append(b []byte, m *Message) []byte { return bigcopy.Append(AppendHead(b, m), m.Body) }

// ZeroCopyThreshold is the size from which a body is not copied, but sent from its own memory after the output of AppendHead.
const ZeroCopyThreshold = 512

// AppendHead is Append without the bytes of the body, which are the end of the encoding.
func AppendHead(b []byte, m *Message) []byte {
	b = fastmsgpack.AppendArray(b, fieldCount)
	b = fastmsgpack.AppendUint(b, Version)
	flags := uint64(m.Hops) << hopsShift
	if m.Persistent {
		flags |= flagPersistent
	}
	b = fastmsgpack.AppendUint(b, flags)
	b = fastmsgpack.AppendUint(b, uint64(m.Priority))
	b = fastmsgpack.AppendInt(b, int64(m.Expiry))
	b = fastmsgpack.AppendString(b, m.Exchange)
	b = fastmsgpack.AppendString(b, m.RoutingKey)
	b = fastmsgpack.AppendBytes(b, m.Properties)
	return fastmsgpack.AppendBytesHeader(b, len(m.Body))
}

// Size returns an upper bound for the bytes that Append adds for m.
func Size(m *Message) int {
	return 40 + len(m.Exchange) + len(m.RoutingKey) + len(m.Properties) + len(m.Body) // 40 covers the numbers and the length prefixes
}

// Split returns the body if it is large enough to be sent in place, and otherwise nil. size is an upper bound for the rest of the encoding.
func Split(m *Message) (inPlace []byte, size int) {
	if len(m.Body) < ZeroCopyThreshold {
		return nil, Size(m)
	}
	return m.Body, Size(m) - len(m.Body)
}

// Decode reads a message from r. Its slices and strings alias the input of r, which must not change while the message is
// in use. Fields of a newer version are skipped.
func Decode(r *fastmsgpack.Reader) (Message, error) {
	n := r.Array()
	v := r.Uint()
	if r.Err() == nil && (v != Version || n < fieldCount) {
		return Message{}, fmt.Errorf("%w: %d with %d fields", ErrVersion, v, n)
	}
	flags := r.Uint()
	m := Message{
		Persistent: flags&flagPersistent != 0,
		Hops:       uint8(flags) >> hopsShift,
		Priority:   uint8(r.Uint()),
		Expiry:     clock.Even(r.Int()),
		Exchange:   r.String(),
		RoutingKey: r.String(),
		Properties: r.Bytes(),
		Body:       r.Bytes(),
	}
	r.SkipN(n - fieldCount)
	if err := r.Err(); err != nil {
		return Message{}, fmt.Errorf("decode message: %w", err)
	}
	return m, nil
}

// Parse is like Decode, for a buffer that contains exactly one message.
func Parse(b []byte) (Message, error) {
	r := fastmsgpack.NewReader(b)
	m, err := Decode(&r)
	if err == nil && r.Len() != 0 {
		err = fmt.Errorf("decode message: %w: %d trailing bytes", fastmsgpack.ErrMalformed, r.Len())
	}
	return m, err
}
