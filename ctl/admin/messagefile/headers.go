package messagefile

import (
	"bytes"
	"encoding/base64"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"math"
	"strconv"
	"strings"
	"unicode/utf8"

	"warren/dataplane/message/field"
)

// This file translates a message's headers directly between AMQP's encoding and JSON, so that they keep their order and their exact types.

const (
	maxDepth = 64
	// exactDigits is the most digits of a number that tools such as jq do not round. A longer number is written as a string.
	exactDigits = 15
)

// numeric is a type of field that is written as {"name":number}.
type numeric struct {
	name   string
	bits   int
	signed bool
}

// numerics maps AMQP's type tags to the numeric types.
var numerics = map[byte]numeric{
	'b': {"int8", 8, true}, 'B': {"uint8", 8, false}, 's': {"int16", 16, true}, 'u': {"uint16", 16, false},
	'I': {"int32", 32, true}, 'i': {"uint32", 32, false}, 'l': {"int64", 64, true}, 'L': {"uint64", 64, false},
	'T': {"timestamp", 64, false}, 'f': {"float", 32, true}, 'd': {"double", 64, true},
}

// writer turns encoded headers into JSON.
type writer struct {
	out             []byte
	unrepresentable bool // a value was found that JSON cannot represent
}

func (w *writer) number(v any) {
	digits := fmt.Sprint(v)
	w.unrepresentable = w.unrepresentable || strings.ContainsAny(digits, "NI") // NaN, Inf
	if len(digits) > exactDigits {
		digits = `"` + digits + `"`
	}
	w.out = append(w.out, digits...)
}

// nested writes a table or, if named is false, an array.
func (w *writer) nested(outer *field.Decoder, named bool, depth int) {
	d, brackets := field.Decoder{Rest: outer.Take(uint64(outer.Long()))}, "[]"
	if named {
		brackets = "{}"
	}
	w.out, w.unrepresentable = append(w.out, brackets[0]), w.unrepresentable || depth > maxDepth
	for first := true; len(d.Rest) > 0 && !w.unrepresentable; first = false {
		if !first {
			w.out = append(w.out, ',')
		}
		if named {
			name := string(d.Take(uint64(d.Octet())))
			w.out, w.unrepresentable = append(appendString(w.out, name), ':'), !utf8.ValidString(name)
		}
		w.value(&d, depth)
	}
	w.out = append(w.out, brackets[1])
}

// value writes the next field of d. In AMQP's encoding, the tag 'A' is an array and 'F' a table.
func (w *writer) value(d *field.Decoder, depth int) {
	ahead := *d // a copy, so that the tag is read without consuming it
	tag := ahead.Octet()
	switch tag {
	case 'A':
		d.Octet()
		w.nested(d, false, depth+1)
		return
	case 'F':
		d.Octet()
		w.out = append(w.out, `{"table":`...)
		w.nested(d, true, depth+1)
		w.out = append(w.out, '}')
		return
	}
	switch v := d.Value().(type) {
	case nil:
		w.out = append(w.out, "null"...)
	case bool:
		w.out = strconv.AppendBool(w.out, v)
	case string:
		w.out = appendText(w.out, v)
	case []byte:
		w.out = appendBytes(w.out, "bytes", v)
	case field.Decimal:
		w.out = fmt.Appendf(w.out, `{"decimal":"%de-%d"}`, v.Value, v.Scale)
	default:
		if tag == 'L' { // the decoder reads this tag as signed, but it is written as uint64
			v = ahead.Longlong()
		}
		w.out = append(w.out, `{"`+numerics[tag].name+`":`...)
		w.number(v)
		w.out = append(w.out, '}')
	}
}

// parser turns headers in JSON into AMQP's encoding. Its input must be valid JSON.
type parser struct {
	*json.Decoder
	out []byte
}

func parseTable(raw []byte) ([]byte, error) {
	p := parser{Decoder: json.NewDecoder(bytes.NewReader(raw))}
	p.UseNumber()
	err := p.table(0)
	return p.out, err
}

func (p *parser) token() json.Token {
	t, _ := p.Token() // cannot fail, because the line was decoded before
	return t
}

func (p *parser) table(depth int) error {
	if t := p.token(); t != json.Delim('{') {
		return fmt.Errorf("a table must be an object, not %.40s", fmt.Sprint(t))
	}
	return p.nested(true, depth)
}

// nested reads a table or, if named is false, an array after its opening bracket.
func (p *parser) nested(named bool, depth int) error {
	if depth > maxDepth {
		return fmt.Errorf("it is nested more than %d times", maxDepth)
	}
	start := len(p.out)
	for p.out = field.AppendLong(p.out, 0); p.More(); {
		name := ""
		if named {
			name, _ = p.token().(string)
			if len(name) > math.MaxUint8 {
				return fmt.Errorf("the name %.40q has more than %d bytes", name, math.MaxUint8)
			}
			p.out = field.AppendShortstr(p.out, name)
		}
		if err := p.value(depth); err != nil && named {
			return fmt.Errorf("%q: %w", name, err)
		} else if err != nil {
			return err
		}
	}
	p.token() // the closing bracket
	binary.BigEndian.PutUint32(p.out[start:], uint32(len(p.out)-start-4))
	return nil
}

// value reads one JSON value, and appends it as a field. A plain number becomes a double or an int64.
func (p *parser) value(depth int) (err error) {
	switch t := p.token().(type) {
	case json.Number:
		if strings.ContainsAny(string(t), ".eE") {
			return p.number('d', string(t))
		}
		return p.number('l', string(t))
	case json.Delim:
		if t == '[' {
			p.out = append(p.out, 'A')
			return p.nested(false, depth+1)
		}
		kind, _ := p.token().(string)
		if err = p.typed(kind, depth); err == nil && p.token() != json.Delim('}') {
			err = fmt.Errorf("something follows the %s", kind)
		}
	default:
		p.out, err = field.AppendValue(p.out, t)
	}
	return err
}

// typed reads the value of an object such as {"int8":5}, whose only key, kind, names the field's type.
func (p *parser) typed(kind string, depth int) error {
	switch kind {
	case "table":
		p.out = append(p.out, 'F')
		return p.table(depth + 1)
	case "base64", "bytes":
		encoded, isText := p.token().(string)
		b, err := base64.StdEncoding.DecodeString(encoded)
		if err != nil || !isText {
			return fmt.Errorf("%.40q is not base64", encoded)
		}
		p.out = field.AppendLongstr(append(p.out, map[string]byte{"base64": 'S', "bytes": 'x'}[kind]), string(b))
		return nil
	case "decimal":
		var v field.Decimal
		given := fmt.Sprint(p.token())
		if _, err := fmt.Sscanf(given+"\n", "%de-%d\n", &v.Value, &v.Scale); err != nil {
			return fmt.Errorf(`%.40q is no decimal such as "1999e-2"`, given)
		}
		p.out = field.AppendLong(append(p.out, 'D', v.Scale), v.Value)
		return nil
	}
	for tag, n := range numerics {
		if n.name == kind {
			return p.number(tag, fmt.Sprint(p.token()))
		}
	}
	return fmt.Errorf(`%.40q is no type; write a table as {"table":{…}}`, kind)
}

// number parses digits, and appends them as a field of the numeric type with this tag.
func (p *parser) number(tag byte, digits string) (err error) {
	n := numerics[tag]
	var bits uint64
	switch {
	case tag == 'f' || tag == 'd':
		var f float64
		f, err = strconv.ParseFloat(digits, n.bits)
		if math.IsNaN(f) || math.IsInf(f, 0) {
			err = strconv.ErrRange
		}
		bits = math.Float64bits(f)
		if tag == 'f' {
			bits = uint64(math.Float32bits(float32(f)))
		}
	case n.signed:
		var i int64
		i, err = strconv.ParseInt(digits, 10, n.bits)
		bits = uint64(i)
	default:
		bits, err = strconv.ParseUint(digits, 10, n.bits)
	}
	if err != nil {
		return fmt.Errorf("%.40s is no %s", digits, n.name)
	}
	p.out = append(append(p.out, tag), field.AppendLonglong(nil, bits)[8-n.bits/8:]...) // only the type's low bytes
	return nil
}
