package amqp10wire

import (
	"errors"
	"fmt"
	"math"
)

// Limits of one decoded value.
const (
	// MaxDepth is how deep lists, maps, arrays and descriptors may nest.
	MaxDepth = 32
	// MaxElements limits the total number of elements in its lists, maps and arrays.
	MaxElements = 16384
	// maxEmpty limits the elements that occupy no octet, as in an array of nulls, so that a small frame cannot take much memory.
	maxEmpty = 64
)

var (
	errShort = errors.New("a value ends too early")
	errDeep  = fmt.Errorf("values nest deeper than %d", MaxDepth)
)

// Decode reads the value at the start of b. Binaries and arrays in it alias b.
func Decode(b []byte) (v any, rest []byte, err error) {
	d := decoder{rest: b}
	v = d.value(0)
	return v, d.rest, d.err
}

// decoder keeps its first error, and reads zeros from then on.
type decoder struct {
	rest     []byte
	err      error
	elements uint64 // counted against MaxElements
	empty    uint64 // counted against maxEmpty
}

func (d *decoder) fail(err error) {
	if d.err == nil {
		d.err = err
	}
	d.rest = nil
}

func (d *decoder) take(n uint64) []byte {
	if n > uint64(len(d.rest)) {
		d.fail(errShort)
		return nil
	}
	b := d.rest[:n:n]
	d.rest = d.rest[n:]
	return b
}

// number reads b as a big-endian integer.
func number(b []byte) (n uint64) {
	for _, c := range b {
		n = n<<8 | uint64(c)
	}
	return n
}

func (d *decoder) octet() byte { return byte(number(d.take(1))) }

// length reads the size or count of a variable-width type: four octets in its wide form, and otherwise one.
func (d *decoder) length(code byte) uint64 {
	if code&wideBit != 0 {
		return number(d.take(4))
	}
	return number(d.take(1))
}

// content consumes the octets of a value. The upper four bits of its format code determine their number.
func (d *decoder) content(code byte) []byte {
	switch {
	case code < codeNull:
		d.fail(fmt.Errorf("%#02x is no type", code))
		return nil
	case code < codeUbyte:
		return nil
	case code < codeBinary:
		return d.take(1 << (code>>4 - codeUbyte>>4)) // fixed widths of 1, 2, 4, 8 or 16 octets
	}
	return d.take(d.length(code))
}

// skip skips a value without decoding it.
func (d *decoder) skip() {
	code := d.octet()
	for ; code == codeDescribed && d.err == nil; code = d.octet() {
		d.content(d.octet())
	}
	d.content(code)
}

// value decodes the next value with its descriptors. depth is the number of enclosing values.
func (d *decoder) value(depth int) any {
	code := d.octet()
	if code != codeDescribed {
		return d.valueOfCode(code, depth)
	}
	if depth >= MaxDepth || d.err != nil {
		d.fail(errDeep)
		return nil
	}
	return Described{d.descriptor(), d.value(depth + 1)}
}

// descriptor decodes a descriptor. Passing MaxDepth refuses one that is a list, a map or an array.
func (d *decoder) descriptor() any { return d.valueOfCode(d.octet(), MaxDepth) }

// valueOfCode decodes a value whose format code has already been read.
func (d *decoder) valueOfCode(code byte, depth int) any {
	from := d.rest
	b := d.content(code)
	if d.err != nil {
		return nil
	}
	switch code &^ wideBit {
	case codeBinary:
		return b
	case codeString:
		return string(b)
	case codeSymbol:
		return Symbol(b)
	case codeList:
		return d.items(code, b, depth)
	case codeArray:
		encoded := from[:len(from)-len(d.rest)]
		return Array{d.items(code, b, depth), encoded, code}
	case codeMap:
		items := d.items(code, b, depth)
		if len(items)%2 != 0 {
			d.fail(errors.New("a map has a key without a value"))
		}
		m := make(Map, len(items)/2)
		for i := range m {
			m[i] = Entry{items[2*i], items[2*i+1]}
		}
		return m
	}
	return d.fixedWidthValue(code, b)
}

// items reads the content of a list, a map or an array.
func (d *decoder) items(code byte, content []byte, depth int) []any {
	after := d.rest
	d.rest = content
	count := d.length(code)
	d.elements += count
	if d.elements > MaxElements {
		d.fail(fmt.Errorf("a value has more than %d elements", MaxElements))
	}
	if depth >= MaxDepth {
		d.fail(errDeep)
	}
	// The elements of an array share one format code, which precedes them. Its descriptors are skipped.
	isArray, element := code&^wideBit == codeArray, byte(0)
	if isArray && len(d.rest) > 0 {
		for element = d.octet(); element == codeDescribed && d.err == nil; element = d.octet() {
			d.descriptor()
		}
	}
	d.empty += count - min(count, uint64(len(d.rest))) // elements beyond the number of octets must be empty
	if d.empty > maxEmpty {
		d.fail(fmt.Errorf("a value has more than %d elements without an octet", maxEmpty))
	}
	if d.err != nil {
		return nil
	}
	items := make([]any, count)
	for i := 0; i < len(items) && d.err == nil; i++ {
		if isArray {
			items[i] = d.valueOfCode(element, depth+1)
		} else {
			items[i] = d.value(depth + 1)
		}
	}
	if len(d.rest) > 0 {
		d.fail(errors.New("a list, map or array is longer than its elements"))
	}
	if d.err == nil {
		d.rest = after
	}
	return items
}

// fixedWidthValue converts the octets b of a fixed-width type to its Go value.
func (d *decoder) fixedWidthValue(code byte, b []byte) any {
	switch n := number(b); code {
	case codeNull:
		return nil
	case codeTrue, codeFalse, codeBool:
		return code == codeTrue || n != 0
	case codeList0:
		return []any{}
	case codeUbyte:
		return uint8(n)
	case codeUshort:
		return uint16(n)
	case codeUint0, codeSmallUint, codeUint:
		return uint32(n)
	case codeUlong0, codeSmallUlong, codeUlong:
		return n
	case codeByte:
		return int8(n)
	case codeShort:
		return int16(n)
	case codeSmallInt:
		return int32(int8(n))
	case codeInt:
		return int32(n)
	case codeSmallLong:
		return int64(int8(n))
	case codeLong:
		return int64(n)
	case codeFloat:
		return math.Float32frombits(uint32(n))
	case codeDouble:
		return math.Float64frombits(n)
	case codeTimestamp:
		return Timestamp(n)
	case codeUUID:
		return UUID(b)
	case codeChar, codeDecimal32, codeDecimal64, codeDecimal128:
		return append(Raw{code}, b...)
	}
	d.fail(fmt.Errorf("%#02x is no type", code))
	return nil
}
