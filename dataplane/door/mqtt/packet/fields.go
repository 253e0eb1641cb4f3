package packet

import (
	"encoding/binary"
	"strings"
	"unicode"
	"unicode/utf8"
)

// reader takes fields off the front of a packet. After its first error it returns zeros.
type reader struct {
	rest []byte
	err  *Error
}

func (r *reader) fail(reason Reason, format string, args ...any) {
	if r.err == nil {
		r.err, r.rest = Errorf(reason, format, args...), nil
	}
}

func (r *reader) take(n int) []byte {
	if n > len(r.rest) {
		r.fail(Malformed, "it ends within a field")
		return nil
	}
	taken := r.rest[:n:n]
	r.rest = r.rest[n:]
	return taken
}

func (r *reader) number(size int) (n uint32) {
	for _, b := range r.take(size) {
		n = n<<8 | uint32(b)
	}
	return n
}

func (r *reader) byte() byte     { return byte(r.number(1)) }
func (r *reader) short() uint16  { return uint16(r.number(2)) }
func (r *reader) binary() []byte { return r.take(int(r.short())) }

func (r *reader) varint() (n uint32) {
	for shift := 0; shift < 28; shift += 7 {
		b := r.byte()
		n |= uint32(b&0x7F) << shift
		if b < 0x80 {
			return n
		}
	}
	r.fail(Malformed, "a length has more than four bytes")
	return 0
}

// text reads a string without validating it, as RabbitMQ does. Text that is forwarded to other clients goes through AsText.
func (r *reader) text() string { return string(r.binary()) }

// IsText reports whether a string may be sent to a client as text.
func IsText(s string) bool {
	return len(s) <= 0xFFFF && utf8.ValidString(s) && !strings.ContainsFunc(s, isDisallowed)
}

// AsText replaces the characters that IsText refuses: a line break or a tab by a space, and anything else by an underscore.
func AsText(s string) string {
	return strings.Map(func(r rune) rune {
		switch {
		case !isDisallowed(r):
			return r
		case unicode.IsSpace(r):
			return ' '
		}
		return '_'
	}, strings.ToValidUTF8(s, "_"))
}

// isDisallowed is true for the code points that may make a client close its connection (MQTT 5, section 5.4.9). Mosquitto's library does so
// at each redelivery, so one such message would block a persistent session for good.
func isDisallowed(r rune) bool {
	return unicode.IsControl(r) || unicode.Is(unicode.Noncharacter_Code_Point, r)
}

func appendVarint(b []byte, n uint32) []byte { return binary.AppendUvarint(b, uint64(n)) }

func appendShort(b []byte, n uint16) []byte { return binary.BigEndian.AppendUint16(b, n) }

func appendText(b []byte, s string) []byte { return append(appendShort(b, uint16(len(s))), s...) }

func flagIf(set bool, flag byte) byte {
	if set {
		return flag
	}
	return 0
}
