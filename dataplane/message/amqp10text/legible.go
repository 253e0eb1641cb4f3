// Package amqp10text renders the body of an AMQP 1.0 message, a value or sequences, as text for operators. Unlike the protocol's decoder it
// also reads a truncated body, because a list of messages contains only their beginnings.
package amqp10text

import (
	"encoding/base64"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"strings"
	"time"
	"unicode/utf8"

	"warren/dataplane/message/amqp10wire"
	"warren/dataplane/message/property"
)

// EncodedBody is the value of the type property for a message whose body consists of encoded AMQP 1.0 sections.
const EncodedBody = "amqp-1.0"

// Format codes (section 1.6 of the standard). The upper half of a code says how long its value is.
const (
	codeDescribed = 0x00
	firstCode     = 0x40
	codeChar      = 0x73
	codeBinary    = 0xa0
	codeList      = 0xc0
	codeMap       = 0xc1
	codeArray     = 0xe0
	wideBit       = 0x10
)

// The text is limited to maxGrowth bytes for each byte of the body, plus slack. The limit is needed because the elements of an array of
// nulls take no bytes.
const (
	maxGrowth = 8
	slack     = 1024
)

// Body renders a body: a string as it is, and any other value in JSON notation, with one line per sequence. It reports false for data
// sections, for a binary value that is not text, and for malformed input.
func Body(properties, body []byte) (text string, ok bool) {
	if len(body) == 0 || body[0] != codeDescribed || property.Edit(properties).Text(property.Type) != EncodedBody {
		return "", false
	}
	w := writer{in: body, most: maxGrowth*len(body) + slack}
	for len(w.in) > 0 && w.in[0] == codeDescribed && w.canContinue() {
		if len(w.out) > 0 {
			w.write("\n")
		}
		w.value(w.code(), 0)
	}
	return string(w.out), !w.unrenderable && len(w.in) == 0
}

// writer decodes values from in, and appends their text to out, which may grow to most bytes. unrenderable is set if the input cannot be
// rendered.
type writer struct {
	in, out      []byte
	most         int
	truncated    bool // the input ends in the middle of a value
	unrenderable bool
}

func (w *writer) canContinue() bool {
	w.unrenderable = w.unrenderable || len(w.out) > w.most
	return !w.truncated && !w.unrenderable
}

func (w *writer) write(text string) {
	if w.canContinue() {
		w.out = append(w.out, text...)
	}
}

// take consumes n bytes of the input, or as many as are left.
func (w *writer) take(n uint64) []byte {
	if n > uint64(len(w.in)) {
		w.truncated, n = true, uint64(len(w.in))
	}
	taken := w.in[:n]
	w.in = w.in[n:]
	return taken
}

func (w *writer) number(size uint64) (n uint64) {
	for _, b := range w.take(size) {
		n = n<<8 | uint64(b)
	}
	return n
}

// length reads a size or a count, which has four bytes in the wide form of a type, and otherwise one.
func (w *writer) length(code byte) uint64 {
	if code&wideBit != 0 {
		return w.number(4)
	}
	return w.number(1)
}

// content consumes the bytes of a value whose format code has been read.
func (w *writer) content(code byte) []byte {
	if code >= codeBinary {
		return w.take(w.length(code))
	}
	return w.take(1 << (max(code, firstCode)>>4 - firstCode>>4) / 2) // a fixed width of 0, 1, 2, 4, 8 or 16 bytes
}

// code reads the next format code, and skips descriptors.
func (w *writer) code() byte {
	code := byte(w.number(1))
	for code == codeDescribed && !w.truncated {
		w.content(byte(w.number(1)))
		code = byte(w.number(1))
	}
	return code
}

// value renders a value whose format code has been read. depth is the number of enclosing lists, maps and arrays.
func (w *writer) value(code byte, depth int) {
	switch {
	case w.truncated:
	case depth > amqp10wire.MaxDepth:
		w.unrenderable = true
	case code >= codeList:
		w.compound(code, depth)
	case code >= codeBinary:
		w.text(w.content(code), depth)
	default:
		w.scalar(code, w.content(code))
	}
}

// compound renders a list, a map or an array. The elements of an array share one format code.
func (w *writer) compound(code byte, depth int) {
	w.length(code) // skips the size in bytes
	count, brackets, separators := w.length(code), "[]", ",,"
	if code&^wideBit == codeMap {
		brackets, separators = "{}", ",:"
	}
	var element byte
	if code&^wideBit == codeArray {
		element = w.code()
	}
	w.write(brackets[:1])
	for i := uint64(0); i < count && w.canContinue(); i++ {
		if i > 0 {
			w.write(string(separators[i%2]))
		}
		if code&^wideBit != codeArray {
			element = w.code()
		}
		w.value(element, depth+1)
	}
	w.write(brackets[1:])
}

// text renders a string, a symbol or a binary. At the top level it is written as it is. Inside another value it is quoted, or given in
// base64 if it is not UTF-8.
func (w *writer) text(b []byte, depth int) {
	for i := 1; w.truncated && i < utf8.UTFMax && !utf8.Valid(b); i++ { // truncation may have split a character
		b = b[:len(b)-1]
	}
	switch valid := utf8.Valid(b); {
	case depth == 0:
		w.out, w.unrenderable = append(w.out, b...), !valid
	case valid:
		// The closing quotation mark goes through write, which omits it if the input is truncated.
		w.out = append(w.out, strings.TrimSuffix(quote(string(b)), `"`)...)
		w.write(`"`)
	default:
		w.out = base64.StdEncoding.AppendEncode(append(w.out, `{"base64":"`...), b)
		w.write(`"}`)
	}
}

func (w *writer) scalar(code byte, content []byte) {
	v, _, err := amqp10wire.Decode(append([]byte{code}, content...))
	w.unrenderable = err != nil && !w.truncated
	w.write(Scalar(v))
}

// Scalar renders a scalar value in JSON notation.
func Scalar(v any) string {
	switch v := v.(type) {
	case nil:
		return "null"
	case string, amqp10wire.Symbol, []byte:
		return quote(fmt.Sprintf("%s", v))
	case amqp10wire.Timestamp:
		return quote(time.UnixMilli(int64(v)).UTC().Format(time.RFC3339Nano))
	case amqp10wire.UUID:
		return fmt.Sprintf(`"%x-%x-%x-%x-%x"`, v[:4], v[4:6], v[6:8], v[8:10], v[10:])
	case amqp10wire.Raw:
		if v[0] == codeChar {
			return quote(string(rune(binary.BigEndian.Uint32(v[1:]))))
		}
		return fmt.Sprintf(`{"decimal%d":"0x%x"}`, 8*len(v[1:]), []byte(v[1:]))
	}
	return fmt.Sprint(v)
}

func quote(text string) string {
	var b strings.Builder
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(false)
	_ = e.Encode(text) // encoding a string cannot fail
	return strings.TrimSuffix(b.String(), "\n")
}
