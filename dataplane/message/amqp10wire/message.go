package amqp10wire

import (
	"errors"
	"fmt"
	"slices"
)

// MaxMetadata limits the bytes of a message apart from the content of its body. Consumers of AMQP 0-9-1 receive those in one frame, which
// usually has 128 KiB.
const MaxMetadata = 120 << 10

// Header is the section that says how a message is delivered.
type Header struct {
	Durable       bool
	Priority      Optional[uint8]
	TTL           Optional[uint32] // milliseconds
	FirstAcquirer bool
	DeliveryCount uint32
}

// Section returns the header as an encodable value.
func (h Header) Section() Described {
	return KindHeader.With(h.Durable, h.Priority.field(), h.TTL.field(), h.FirstAcquirer, h.DeliveryCount)
}

// The positions of the fields in the properties section.
const (
	MessageID = iota
	UserID
	To
	Subject
	ReplyTo
	CorrelationID
	ContentType
	ContentEncoding
	AbsoluteExpiryTime
	CreationTime
	GroupID
	GroupSequence
	ReplyToGroupID
	propertyCount
)

// Properties is the properties section, indexed by the positions above.
type Properties [propertyCount]any

// Text returns a property that is a string or a symbol, and "" for any other.
func (p *Properties) Text(position int) string {
	text, _ := Text(p[position])
	return text
}

// Message is a parsed message. Its slices alias the encoded one.
type Message struct {
	Header                Header
	Annotations           Map
	Properties            Properties
	ApplicationProperties Map
	// BodyKind is KindData, KindSequence or KindValue. It is 0 if the message has no body, which is how Qpid Proton sends a null.
	BodyKind Kind
	// Data are the sections of a body of KindData.
	Data []Data

	encoded [KindFooter - KindHeader + 1][]byte // the bytes of the sections, by kind; see Encoded
}

// Data is one data section. Head is its encoding up to and including the length, and Content its bytes.
type Data struct{ Head, Content []byte }

// Encoded returns all sections of a kind as they were sent.
func (m *Message) Encoded(k Kind) []byte {
	if k == 0 {
		return nil
	}
	return m.encoded[k-KindHeader]
}

// ParseMessage splits a message into its sections. It does not decode a body of values or sequences.
func ParseMessage(b []byte) (*Message, error) { return parseSections(b, true) }

// WithBody adds a null value as the body of a message that has none, because the standard demands a body. It may modify b.
func WithBody(b []byte) []byte {
	m, err := ParseMessage(b)
	if err != nil || m.BodyKind != 0 {
		return b
	}
	return slices.Insert(b, len(b)-len(m.Encoded(KindFooter)), Append(nil, Described{uint64(KindValue), nil})...)
}

// ParseRequest is like ParseMessage, but accepts the sections in any order. It is for management requests, which are not forwarded:
// RabbitMQ's Python client puts their empty body first.
func ParseRequest(b []byte) (*Message, error) { return parseSections(b, false) }

// parseSections splits a message into its sections, and enforces MaxMetadata. With ordered, it also enforces the standard's order of
// sections.
func parseSections(b []byte, ordered bool) (*Message, error) {
	m, d := &Message{}, decoder{rest: b}
	var last Kind
	// metadata counts the bytes for MaxMetadata. first is where the sections of the current kind begin, since a body may have several.
	for metadata, first := 0, 0; len(d.rest) > 0; {
		start := len(b) - len(d.rest)
		if d.octet() != codeDescribed {
			return nil, errors.New("the message has a value that is no section")
		}
		kind, value := kindOf(d.descriptor()), d.rest
		d.skip()
		end, isBody := len(b)-len(d.rest), kind >= KindData && kind <= KindValue
		value = value[:len(value)-len(d.rest)]
		switch {
		case d.err != nil:
			return nil, fmt.Errorf("read the section %v: %w", kind, d.err)
		case kind < KindHeader || kind > KindFooter:
			return nil, fmt.Errorf("%v is no section of a message", kind)
		case kind == last && (kind == KindData || kind == KindSequence):
		case ordered && (kind <= last || isBody && m.BodyKind != 0):
			return nil, fmt.Errorf("the section %v cannot follow %v", kind, last)
		default:
			first = start
		}
		metadata += end - start
		if isBody {
			m.BodyKind, metadata = kind, metadata-max(0, len(value)-5) // the body's format code and size still count as metadata
		}
		if metadata > MaxMetadata {
			return nil, fmt.Errorf("the message has more than %d bytes besides its body", MaxMetadata)
		}
		if err := m.decodeSection(kind, b[start:end], value); err != nil {
			return nil, fmt.Errorf("read the section %v: %w", kind, err)
		}
		m.encoded[kind-KindHeader], last = b[first:end:end], kind
	}
	return m, nil
}

// decodeSection decodes one section into m. section is its whole encoding, and value is the part after the descriptor.
func (m *Message) decodeSection(kind Kind, section, value []byte) error {
	if kind == KindSequence || kind == KindValue {
		return nil
	}
	v, _, err := Decode(value)
	if err != nil {
		return err
	}
	// The value is wrapped as the only field of a composite, so that orZero checks its type and stores a mismatch in err.
	switch whole := (composite{kind, []any{v}, &err}); kind {
	case KindData:
		content := orZero[[]byte](whole, 0)
		m.Data = append(m.Data, Data{section[:len(section)-len(content)], content})
	case KindHeader:
		c := composite{kind, orZero[[]any](whole, 0), &err}
		m.Header = Header{
			orZero[bool](c, 0), optional[uint8](c, 1), optional[uint32](c, 2), orZero[bool](c, 3), orZero[uint32](c, 4),
		}
	case KindProperties:
		copy(m.Properties[:], orZero[[]any](whole, 0))
	case KindMessageAnnotations:
		m.Annotations = orZero[Map](whole, 0)
	case KindApplicationProperties:
		m.ApplicationProperties = orZero[Map](whole, 0)
	default:
		orZero[Map](whole, 0) // the other sections are only checked to be maps
	}
	return err
}

// DataHead returns the usual Data.Head for content of the given size.
func DataHead(size int) []byte {
	return appendSize(append(make([]byte, 0, 8), codeDescribed, codeSmallUlong, byte(KindData)), codeBinary, size)
}

// SplitData rebuilds data sections from their concatenated heads and their concatenated contents. It reports false if the two do not match.
func SplitData(heads, contents []byte) (sections []Data, ok bool) {
	h, c := decoder{rest: heads}, decoder{rest: contents}
	for len(h.rest) > 0 {
		from := h.rest
		if h.octet() != codeDescribed || kindOf(h.descriptor()) != KindData {
			return nil, false
		}
		var content []byte
		if code := h.octet(); code&^wideBit == codeBinary {
			content = c.take(h.length(code))
		} else if code != codeNull {
			return nil, false
		}
		sections = append(sections, Data{from[:len(from)-len(h.rest)], content})
	}
	return sections, h.err == nil && c.err == nil && len(c.rest) == 0
}
