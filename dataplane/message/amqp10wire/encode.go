package amqp10wire

import (
	"encoding/binary"
	"math"
)

var bigEndian = binary.BigEndian

// Append encodes a value. A value of an unsupported type is encoded as null.
func Append(b []byte, v any) []byte {
	switch v := v.(type) {
	case bool:
		if v {
			return append(b, codeTrue)
		}
		return append(b, codeFalse)
	case string:
		return append(appendSize(b, codeString, len(v)), v...)
	case Symbol:
		return append(appendSize(b, codeSymbol, len(v)), v...)
	case []byte:
		return append(appendSize(b, codeBinary, len(v)), v...)
	case UUID:
		return append(append(b, codeUUID), v[:]...)
	case Raw:
		return append(b, v...)
	case Described:
		return Append(Append(append(b, codeDescribed), v.Descriptor), v.Value)
	case []any:
		return appendList(b, v)
	case Map:
		return appendEntries(append(b, codeMap+wideBit), v)
	case Array:
		return append(append(b, v.code), v.encoded...)
	}
	return appendNumber(b, v)
}

// LongBool returns the two-octet encoding of a boolean.
func LongBool(v bool) Raw {
	if v {
		return Raw{codeBool, 1}
	}
	return Raw{codeBool, 0}
}

func appendNumber(b []byte, v any) []byte {
	switch v := v.(type) {
	case uint8:
		return append(b, codeUbyte, v)
	case uint16:
		return bigEndian.AppendUint16(append(b, codeUshort), v)
	case uint32:
		if v <= math.MaxUint8 {
			return append(b, codeSmallUint, byte(v))
		}
		return bigEndian.AppendUint32(append(b, codeUint), v)
	case uint64:
		if v <= math.MaxUint8 {
			return append(b, codeSmallUlong, byte(v))
		}
		return bigEndian.AppendUint64(append(b, codeUlong), v)
	case int8:
		return append(b, codeByte, byte(v))
	case int16:
		return bigEndian.AppendUint16(append(b, codeShort), uint16(v))
	case int32:
		return bigEndian.AppendUint32(append(b, codeInt), uint32(v))
	case int64:
		return bigEndian.AppendUint64(append(b, codeLong), uint64(v))
	case Timestamp:
		return bigEndian.AppendUint64(append(b, codeTimestamp), uint64(v))
	case float32:
		return bigEndian.AppendUint32(append(b, codeFloat), math.Float32bits(v))
	case float64:
		return bigEndian.AppendUint64(append(b, codeDouble), math.Float64bits(v))
	}
	return append(b, codeNull)
}

// appendSize appends the format code and the size of a variable-width value, in the wide form if the size needs it.
func appendSize(b []byte, code byte, size int) []byte {
	if size <= math.MaxUint8 {
		return append(b, code, byte(size))
	}
	return bigEndian.AppendUint32(append(b, code+wideBit), uint32(size))
}

// beginItems appends room for the size of a list, map or array, and its count. endItems fills in the size.
func beginItems(b []byte, count int) (_ []byte, start int) {
	return bigEndian.AppendUint32(append(b, 0, 0, 0, 0), uint32(count)), len(b)
}

func endItems(b []byte, start int) []byte {
	bigEndian.PutUint32(b[start:], uint32(len(b)-start-4))
	return b
}

func appendList(b []byte, items []any) []byte {
	if len(items) == 0 {
		return append(b, codeList0)
	}
	b, start := beginItems(append(b, codeList+wideBit), len(items))
	for _, v := range items {
		b = Append(b, v)
	}
	return endItems(b, start)
}

func appendEntries(b []byte, m Map) []byte {
	b, start := beginItems(b, 2*len(m))
	for _, e := range m {
		b = Append(Append(b, e.Key), e.Value)
	}
	return endItems(b, start)
}

// ArrayOf makes an array.
func ArrayOf[T string | Symbol | Map](items ...T) Array {
	b, start := beginItems(nil, len(items))
	var zero T
	// The elements share one format code, the wide form of their type.
	b = append(b, Append(nil, zero)[0]|wideBit)
	a := Array{code: codeArray + wideBit}
	for _, item := range items {
		if text, ok := Text(item); ok {
			b = append(bigEndian.AppendUint32(b, uint32(len(text))), text...)
		} else {
			b = appendEntries(b, any(item).(Map))
		}
		a.Items = append(a.Items, item)
	}
	a.encoded = endItems(b, start)
	return a
}
