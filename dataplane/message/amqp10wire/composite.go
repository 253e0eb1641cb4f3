package amqp10wire

import (
	"fmt"
	"strings"
)

// Kind is the numeric descriptor of one of the composite types that AMQP 1.0 defines.
type Kind uint8

// The performatives.
const (
	KindOpen Kind = 0x10 + iota
	KindBegin
	KindAttach
	KindFlow
	KindTransfer
	KindDisposition
	KindDetach
	KindEnd
	KindClose
)

// The types that occur within performatives, and the frames of SASL.
const (
	KindError          Kind = 0x1d
	KindReceived       Kind = 0x23
	KindAccepted       Kind = 0x24
	KindRejected       Kind = 0x25
	KindReleased       Kind = 0x26
	KindModified       Kind = 0x27
	KindSource         Kind = 0x28
	KindTarget         Kind = 0x29
	KindDeleteOnClose  Kind = 0x2b
	KindCoordinator    Kind = 0x30
	KindTransactional  Kind = 0x34
	KindSASLMechanisms Kind = 0x40
	KindSASLInit       Kind = 0x41
	KindSASLChallenge  Kind = 0x42
	KindSASLResponse   Kind = 0x43
	KindSASLOutcome    Kind = 0x44
)

// The sections of a message, in their order.
const (
	KindHeader Kind = 0x70 + iota
	KindDeliveryAnnotations
	KindMessageAnnotations
	KindProperties
	KindApplicationProperties
	KindData
	KindSequence
	KindValue
	KindFooter
)

var kindNames = [...]string{
	KindOpen: "open", "begin", "attach", "flow", "transfer", "disposition", "detach", "end", "close",
	KindError:    "error",
	KindReceived: "received", "accepted", "rejected", "released", "modified", "source", "target",
	KindDeleteOnClose: "delete-on-close", KindCoordinator: "coordinator", KindTransactional: "transactional-state",
	KindSASLMechanisms: "sasl-mechanisms", "sasl-init", "sasl-challenge", "sasl-response", "sasl-outcome",
	KindHeader: "header", "delivery-annotations", "message-annotations", "properties", "application-properties",
	"data", "amqp-sequence", "amqp-value", "footer",
	KindUnknown: "a value of an unknown type",
}

// KindUnknown stands for any descriptor that is not listed above.
const KindUnknown Kind = 0xff

// String returns the type's name in the standard.
func (k Kind) String() string { return kindNames[k] }

// kindOf returns the Kind of a descriptor, which may be a number or a symbol such as amqp:open:list.
func kindOf(descriptor any) Kind {
	switch d := descriptor.(type) {
	case uint64:
		if d < uint64(KindUnknown) && kindNames[d] != "" {
			return Kind(d)
		}
	case Symbol:
		for k, name := range kindNames {
			if name != "" && strings.HasPrefix(string(d), "amqp:"+name+":") {
				return Kind(k)
			}
		}
	}
	return KindUnknown
}

// Of returns v described by this kind.
func (k Kind) Of(v any) Described { return Described{uint64(k), v} }

// With returns a composite of this kind with the given fields. Trailing nulls are omitted.
func (k Kind) With(fields ...any) Described {
	for len(fields) > 0 && fields[len(fields)-1] == nil {
		fields = fields[:len(fields)-1]
	}
	return k.Of(fields)
}

// Optional is a field that may be null, where that differs from its zero value.
type Optional[T any] struct {
	Value T
	Set   bool
}

// Some returns an Optional that is set to v.
func Some[T any](v T) Optional[T] { return Optional[T]{v, true} }

// Or returns the value, or usual if the field is null.
func (o Optional[T]) Or(usual T) T {
	if o.Set {
		return o.Value
	}
	return usual
}

// field returns the value to encode, which is nil for a null.
func (o Optional[T]) field() any {
	if o.Set {
		return o.Value
	}
	return nil
}

// orNull returns nil for a zero value, so that a field with that default is omitted.
func orNull[T comparable](v T) any {
	var zero T
	return Optional[T]{v, v != zero}.field()
}

func mapOrNull(m Map) any { return Optional[Map]{m, m != nil}.field() }

// composite reads the fields of a described list by their positions, and stores the first error in err.
type composite struct {
	kind   Kind // 0 if the value is null
	fields []any
	err    *error
}

// compositeOf prepares a decoded value for reading its fields. It stores an error in err unless v is null or a described list.
func compositeOf(v any, err *error) composite {
	c := composite{err: err}
	if v == nil {
		return c
	}
	d, _ := v.(Described)
	fields, isList := d.Value.([]any)
	c.kind, c.fields = kindOf(d.Descriptor), fields
	if !isList {
		c.fail("%v is no described list", c.kind)
	}
	return c
}

func (c composite) fail(format string, args ...any) {
	if *c.err == nil {
		*c.err = fmt.Errorf(format, args...)
	}
}

// rawField returns field i, or nil if the list is shorter, because trailing nulls may be omitted.
func (c composite) rawField(i int) any {
	if i < len(c.fields) {
		return c.fields[i]
	}
	return nil
}

// nested returns field i, which is a composite itself.
func (c composite) nested(i int) composite { return compositeOf(c.rawField(i), c.err) }

// optional reads field i, which must be a T or null.
func optional[T any](c composite, i int) Optional[T] {
	v, ok := c.rawField(i).(T)
	if !ok && c.rawField(i) != nil {
		c.fail("field %d of %v has the type %T, and must have %T", i+1, c.kind, c.rawField(i), v)
	}
	return Optional[T]{v, ok}
}

// orZero reads field i, and returns the zero value if it is null.
func orZero[T any](c composite, i int) T { return optional[T](c, i).Value }

// required reads a mandatory field.
func required[T any](c composite, i int) T {
	if c.rawField(i) == nil {
		c.fail("field %d of %v is missing", i+1, c.kind)
	}
	return orZero[T](c, i)
}

// text reads a field that is a string or a symbol, because clients confuse the two.
func (c composite) text(i int) Optional[string] {
	if s, ok := c.rawField(i).(Symbol); ok {
		return Some(string(s))
	}
	return optional[string](c, i)
}
