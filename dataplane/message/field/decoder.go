package field

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"unicode/utf8"
)

var (
	errShort   = errors.New("the data ends too early")
	ErrNotUTF8 = errors.New("Malformed UTF-8 in shortstr") //lint:ignore ST1005 RabbitMQ says it in these words
)

// MaxDepth limits the nesting of tables and arrays in general, as in a message's headers. maxArgumentDepth applies to a client's arguments.
const (
	MaxDepth         = 1000
	maxArgumentDepth = 32
)

func (d *Decoder) depthLimit() int {
	if d.Arguments {
		return maxArgumentDepth
	}
	return MaxDepth
}

// Decoder reads the data types of AMQP 0-9-1 from a buffer. It keeps its first error in Err, and later reads return zero values.
type Decoder struct {
	Rest  []byte
	Err   error
	depth int
	Names *Interner // if set, interns short strings and requires them to be UTF-8, as RabbitMQ's methods do
	// Arguments is set if the tables are a client's arguments or properties, which checkArgument limits. values counts their values so far.
	Arguments bool
	values    int
}

// Fail records err unless there is an error already, and ends the input.
func (d *Decoder) Fail(err error) {
	if d.Err == nil {
		d.Err = err
	}
	d.Rest = nil
}

// Take gives the next n octets, which alias the buffer.
func (d *Decoder) Take(n uint64) []byte {
	if n > uint64(len(d.Rest)) {
		d.Fail(errShort)
		return nil
	}
	b := d.Rest[:n]
	d.Rest = d.Rest[n:]
	return b
}

func (d *Decoder) Octet() uint8 {
	if b := d.Take(1); b != nil {
		return b[0]
	}
	return 0
}

func (d *Decoder) Short() uint16 {
	if b := d.Take(2); b != nil {
		return binary.BigEndian.Uint16(b)
	}
	return 0
}

func (d *Decoder) Long() uint32 {
	if b := d.Take(4); b != nil {
		return binary.BigEndian.Uint32(b)
	}
	return 0
}

func (d *Decoder) Longlong() uint64 {
	if b := d.Take(8); b != nil {
		return binary.BigEndian.Uint64(b)
	}
	return 0
}

// Shortstr reads a string with a length of one octet.
func (d *Decoder) Shortstr() string {
	b := d.Take(uint64(d.Octet()))
	if len(b) == 0 {
		return ""
	}
	if d.Names != nil && !utf8.Valid(b) {
		d.Fail(ErrNotUTF8)
		return ""
	}
	return d.Names.intern(b)
}

func (d *Decoder) Longstr() string { return string(d.Take(uint64(d.Long()))) }

// Table reads a field table with its length in front, and returns nil after an error.
func (d *Decoder) Table() Table {
	content := d.Take(uint64(d.Long()))
	if d.Err != nil {
		return nil
	}
	d.depth++
	if d.depth > d.depthLimit() {
		d.Fail(fmt.Errorf("tables nest deeper than %d", d.depthLimit()))
		return nil
	}
	in := Decoder{Rest: content, depth: d.depth, Arguments: d.Arguments, values: d.values}
	t := make(Table)
	for len(in.Rest) > 0 && in.Err == nil {
		name := string(in.Take(uint64(in.Octet())))
		t[name] = in.checkArgument(in.Value())
	}
	d.depth, d.values = d.depth-1, in.values
	if in.Err != nil {
		d.Fail(in.Err)
		return nil
	}
	return t
}

// array reads a field array with its length in front.
func (d *Decoder) array() []any {
	content := d.Take(uint64(d.Long()))
	d.depth++
	if d.depth > d.depthLimit() {
		d.Fail(fmt.Errorf("arrays nest deeper than %d", d.depthLimit()))
		return nil
	}
	in := Decoder{Rest: content, depth: d.depth, Arguments: d.Arguments, values: d.values}
	a := []any{}
	for len(in.Rest) > 0 && in.Err == nil {
		a = append(a, in.checkArgument(in.Value()))
	}
	d.depth, d.values = d.depth-1, in.values
	if in.Err != nil {
		d.Fail(in.Err)
		return nil
	}
	return a
}

// Value reads a tagged field value.
func (d *Decoder) Value() any {
	switch tag := d.Octet(); tag {
	case 't':
		return d.Octet() != 0
	case 'b':
		return int8(d.Octet())
	case 'B':
		return d.Octet()
	case 's':
		return int16(d.Short())
	case 'u':
		return d.Short()
	case 'I':
		return int32(d.Long())
	case 'i':
		return d.Long()
	case 'l', 'L': // RabbitMQ reads both as signed; py-amqp writes L for every integer from 2^31
		return int64(d.Longlong())
	case 'f':
		return math.Float32frombits(d.Long())
	case 'd':
		return math.Float64frombits(d.Longlong())
	case 'D':
		return Decimal{Scale: d.Octet(), Value: d.Long()}
	case 'S':
		return d.Longstr()
	case 'x':
		return append([]byte{}, d.Take(uint64(d.Long()))...)
	case 'T':
		return Timestamp(d.Longlong())
	case 'A':
		return d.array()
	case 'F':
		return d.Table()
	case 'V':
		return nil
	default:
		if d.Err == nil {
			d.Fail(fmt.Errorf("unknown field value type %q", tag))
		}
		return nil
	}
}

func AppendShort(b []byte, v uint16) []byte    { return binary.BigEndian.AppendUint16(b, v) }
func AppendLong(b []byte, v uint32) []byte     { return binary.BigEndian.AppendUint32(b, v) }
func AppendLonglong(b []byte, v uint64) []byte { return binary.BigEndian.AppendUint64(b, v) }

// AppendShortstr appends a short string. It truncates s at 255 octets, the most that the type can hold.
func AppendShortstr(b []byte, s string) []byte {
	if len(s) > 255 {
		s = s[:255]
	}
	b = append(b, byte(len(s)))
	return append(b, s...)
}

func AppendLongstr(b []byte, s string) []byte {
	b = AppendLong(b, uint32(len(s)))
	return append(b, s...)
}

// PackBits packs up to eight flags into an octet, the first in the lowest bit.
func PackBits(bits ...bool) byte {
	var b byte
	for i, bit := range bits {
		if bit {
			b |= 1 << i
		}
	}
	return b
}

// maxNames is how many strings an Interner holds before it is cleared.
const maxNames = 256

// Interner returns the same string for equal octets, so that recurring names, such as exchanges and routing keys, are allocated once. It is
// not safe for concurrent use.
type Interner struct{ m map[string]string }

func (in *Interner) intern(b []byte) string {
	if in == nil {
		return string(b)
	}
	if s, ok := in.m[string(b)]; ok {
		return s
	}
	if in.m == nil || len(in.m) >= maxNames {
		in.m = make(map[string]string)
	}
	s := string(b)
	in.m[s] = s
	return s
}

// CheckTable skips a table and checks its structure.
func (d *Decoder) CheckTable() { d.checkNested(true) }

// checkNested skips a table (if named is set) or an array, and checks its structure.
func (d *Decoder) checkNested(named bool) {
	content := d.Take(uint64(d.Long()))
	d.depth++
	if d.depth > MaxDepth {
		d.Fail(fmt.Errorf("tables nest deeper than %d", MaxDepth))
		return
	}
	in := Decoder{Rest: content, depth: d.depth}
	for len(in.Rest) > 0 && in.Err == nil {
		if named {
			in.Take(uint64(in.Octet()))
		}
		in.CheckValue()
	}
	d.depth--
	if in.Err != nil {
		d.Fail(in.Err)
	}
}

// CheckValue skips a tagged field value and checks its structure. Table lists the tags.
func (d *Decoder) CheckValue() {
	switch tag := d.Octet(); tag {
	case 't', 'b', 'B':
		d.Take(1)
	case 's', 'u':
		d.Take(2)
	case 'I', 'i', 'f':
		d.Take(4)
	case 'D':
		d.Take(5)
	case 'l', 'L', 'd', 'T':
		d.Take(8)
	case 'S', 'x':
		d.Take(uint64(d.Long()))
	case 'A':
		d.checkNested(false)
	case 'F':
		d.checkNested(true)
	case 'V':
	default:
		if d.Err == nil {
			d.Fail(fmt.Errorf("unknown field value type %q", tag))
		}
	}
}
