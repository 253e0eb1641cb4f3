package amqp10wire

// A value of AMQP 1.0 is represented as nil, a bool, a sized integer, a float, a string, a []byte (binary), a []any (list), an Array, or
// one of these types.
type (
	// Symbol is a name in ASCII.
	Symbol string
	// Timestamp is in milliseconds since 1970.
	Timestamp int64
	// UUID is in the order of its octets on the wire.
	UUID [16]byte
	// Raw is an encoded value that is passed on unchanged. Decimals and characters are decoded as Raw.
	Raw []byte
	// Map keeps the order of its entries.
	Map []Entry
	// Entry is a key of a Map with its value.
	Entry struct{ Key, Value any }
	// Described is a value with a descriptor, which is a uint64 or a Symbol.
	Described struct{ Descriptor, Value any }
)

// Array has elements of one type.
type Array struct {
	Items   []any
	encoded []byte // the encoding without its format code
	code    byte
}

// Get returns the value of the key that is this string or symbol; nil if there is none.
func (m Map) Get(key string) any {
	for _, e := range m {
		if name, ok := Text(e.Key); ok && name == key {
			return e.Value
		}
	}
	return nil
}

// Text returns the text of a string or a symbol, and false for any other value.
func Text(v any) (string, bool) {
	if s, ok := v.(Symbol); ok {
		return string(s), true
	}
	s, ok := v.(string)
	return s, ok
}

// Items returns the elements of a list or an array. Any other value counts as a single element, as in the standard's fields that may have
// several values.
func Items(v any) []any {
	switch v := v.(type) {
	case nil:
		return nil
	case []any:
		return v
	case Array:
		return v.Items
	}
	return []any{v}
}

// Format codes (section 1.6). Adding wideBit to the code of a variable-width type gives its form with four-octet sizes.
const (
	codeDescribed  = 0x00
	codeNull       = 0x40
	codeTrue       = 0x41
	codeFalse      = 0x42
	codeUint0      = 0x43
	codeUlong0     = 0x44
	codeList0      = 0x45
	codeUbyte      = 0x50
	codeByte       = 0x51
	codeSmallUint  = 0x52
	codeSmallUlong = 0x53
	codeSmallInt   = 0x54
	codeSmallLong  = 0x55
	codeBool       = 0x56
	codeUshort     = 0x60
	codeShort      = 0x61
	codeUint       = 0x70
	codeInt        = 0x71
	codeFloat      = 0x72
	codeChar       = 0x73
	codeDecimal32  = 0x74
	codeUlong      = 0x80
	codeLong       = 0x81
	codeDouble     = 0x82
	codeTimestamp  = 0x83
	codeDecimal64  = 0x84
	codeDecimal128 = 0x94
	codeUUID       = 0x98
	codeBinary     = 0xa0
	codeString     = 0xa1
	codeSymbol     = 0xa3
	codeList       = 0xc0
	codeMap        = 0xc1
	codeArray      = 0xe0
	wideBit        = 0x10
)
