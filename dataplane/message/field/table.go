package field

import (
	"fmt"
	"maps"
	"math"
	"slices"

	"warren/dataplane/base/info"
)

// DecodeTable reads a table with its length in front, as AppendTable writes it. All of b must be used.
func DecodeTable(b []byte) (Table, error) {
	d := Decoder{Rest: b}
	t := d.Table()
	if d.Err == nil && len(d.Rest) > 0 {
		d.Fail(fmt.Errorf("%d octets follow the table", len(d.Rest)))
	}
	if d.Err != nil {
		return nil, fmt.Errorf("decode a field table: %w", d.Err)
	}
	return t, nil
}

// DescribeTable decodes a table that AppendTable wrote, in the form for operators. An empty slice counts as an empty table.
func DescribeTable(b []byte) info.Arguments {
	if len(b) == 0 {
		return nil
	}
	t, err := DecodeTable(b)
	if err != nil {
		return info.Arguments{{Name: "unreadable", Value: info.Value{Kind: info.KindLongStr, Text: err.Error()}}}
	}
	return t.Describe()
}

// AppendTable encodes t, its length in front, keys in order. It fails on a value of a type that Table does not list, and
// on a name of more than 255 octets.
func AppendTable(b []byte, t Table) ([]byte, error) {
	start := len(b)
	b = append(b, 0, 0, 0, 0)
	for _, name := range slices.Sorted(maps.Keys(t)) {
		if len(name) > 255 {
			return nil, fmt.Errorf("encode a field table: field name too long: %d octets", len(name))
		}
		b = AppendShortstr(b, name)
		var err error
		if b, err = AppendValue(b, t[name]); err != nil {
			return nil, fmt.Errorf("encode field %q: %w", name, err)
		}
	}
	putLength(b, start)
	return b, nil
}

// putLength stores the length of the data after the four octets at start in those octets.
func putLength(b []byte, start int) {
	AppendLong(b[:start], uint32(len(b)-start-4))
}

// AppendOwnTable is like AppendTable, for callers that cannot handle an error, such as generated code. If a value cannot be encoded, it
// appends an empty table.
func AppendOwnTable(b []byte, t Table) []byte {
	out, err := AppendTable(b, t)
	if err != nil {
		return AppendLong(b, 0)
	}
	return out
}

// AppendValue appends a field value with the tag of its type. Table lists the types and their tags.
func AppendValue(b []byte, v any) ([]byte, error) {
	switch v := v.(type) {
	case nil:
		return append(b, 'V'), nil
	case bool:
		return append(b, 't', PackBits(v)), nil
	case string:
		return AppendLongstr(append(b, 'S'), v), nil
	case []byte:
		b = AppendLong(append(b, 'x'), uint32(len(v)))
		return append(b, v...), nil
	case float32:
		return AppendLong(append(b, 'f'), math.Float32bits(v)), nil
	case float64:
		return AppendLonglong(append(b, 'd'), math.Float64bits(v)), nil
	case Decimal:
		return AppendLong(append(b, 'D', v.Scale), v.Value), nil
	case Timestamp:
		return AppendLonglong(append(b, 'T'), uint64(v)), nil
	case Table:
		return AppendTable(append(b, 'F'), v)
	case []any:
		b = append(b, 'A')
		start := len(b)
		b = append(b, 0, 0, 0, 0)
		for _, e := range v {
			var err error
			if b, err = AppendValue(b, e); err != nil {
				return nil, err
			}
		}
		putLength(b, start)
		return b, nil
	}
	return appendInteger(b, v)
}

func appendInteger(b []byte, v any) ([]byte, error) {
	switch v := v.(type) {
	case int8:
		return append(b, 'b', byte(v)), nil
	case uint8:
		return append(b, 'B', v), nil
	case int16:
		return AppendShort(append(b, 's'), uint16(v)), nil
	case uint16:
		return AppendShort(append(b, 'u'), v), nil
	case int32:
		return AppendLong(append(b, 'I'), uint32(v)), nil
	case uint32:
		return AppendLong(append(b, 'i'), v), nil
	case int64:
		return AppendLonglong(append(b, 'l'), uint64(v)), nil
	case uint64:
		return AppendLonglong(append(b, 'L'), v), nil
	case int:
		return AppendLonglong(append(b, 'l'), uint64(v)), nil
	}
	return nil, fmt.Errorf("a value of type %T has no AMQP form", v)
}

// Integer returns the value of a field of any integer type.
func Integer(v any) (int64, bool) {
	switch n := v.(type) {
	case int8:
		return int64(n), true
	case uint8:
		return int64(n), true
	case int16:
		return int64(n), true
	case uint16:
		return int64(n), true
	case int32:
		return int64(n), true
	case uint32:
		return int64(n), true
	case int64:
		return n, true
	}
	return 0, false
}

// TypeName is RabbitMQ's name for the type of a field value.
func TypeName(v any) string {
	switch v.(type) {
	case nil:
		return "void"
	case string:
		return "longstr"
	case bool:
		return "bool"
	case int8:
		return "byte"
	case uint8:
		return "unsignedbyte"
	case int16:
		return "short"
	case uint16:
		return "unsignedshort"
	case int32:
		return "signedint"
	case uint32:
		return "unsignedint"
	case int64:
		return "long"
	case float32:
		return "float"
	case float64:
		return "double"
	case []byte:
		return "binary"
	case []any:
		return "array"
	case Table:
		return "table"
	case Timestamp:
		return "timestamp"
	case Decimal:
		return "decimal"
	}
	return fmt.Sprintf("%T", v)
}
