package pcre

import (
	"fmt"
	"strings"
	"unicode"
)

// byteSet is a set of characters.
type byteSet [4]uint64

func (s *byteSet) add(from, to byte) {
	for c := int(from); c <= int(to); c++ {
		s[c/64] |= 1 << (c % 64)
	}
}

func (s *byteSet) has(c int) bool { return s[c/64]&(1<<(c%64)) != 0 }

func (s *byteSet) merge(other byteSet) {
	for i := range s {
		s[i] |= other[i]
	}
}

func (s byteSet) negated() byteSet { return byteSet{^s[0], ^s[1], ^s[2], ^s[3]} }

// addCaseless adds a range with the other case of its letters. In ISO 8859-1 the two cases differ in the bit 0x20, and 0xf7 is the division
// sign.
func (s *byteSet) addCaseless(from, to byte) {
	s.add(from, to)
	for c := int(from); c <= int(to); c++ {
		if lower := c | 0x20; lower >= 'a' && lower <= 'z' || lower >= 0xe0 && lower <= 0xfe && lower != 0xf7 {
			s.add(byte(c^0x20), byte(c^0x20))
		}
	}
}

// String writes the set as a class of regexp2.
func (s byteSet) String() string {
	if s == (byteSet{}) {
		return `[\u0100]` // no byte is this character
	}
	var b strings.Builder
	b.WriteByte('[')
	for c := 0; c < 256; c++ {
		if !s.has(c) {
			continue
		}
		from := c
		for c < 255 && s.has(c+1) {
			c++
		}
		fmt.Fprintf(&b, `\x%02x-\x%02x`, from, c)
	}
	return b.String() + "]"
}

// setOf reads pairs of bytes, each the first and the last of a range.
func setOf(ranges string) (s byteSet) {
	for i := 0; i < len(ranges); i += 2 {
		s.add(ranges[i], ranges[i+1])
	}
	return s
}

// The character classes from here on are written as setOf reads them: pairs of a first and a last byte, in ISO 8859-1.
const (
	upperLetters = "AZ\xc0\xd6\xd8\xde"
	lowerLetters = "az\xaa\xaa\xb5\xb5\xba\xba\xdf\xf6\xf8\xff"
	letters      = upperLetters + lowerLetters
)

// posixClasses are Erlang's tables, in which even [:ascii:] has all 256 characters.
var posixClasses = map[string]string{
	"alpha": letters, "lower": lowerLetters, "upper": upperLetters, "alnum": letters + "09", "word": letters + "09__", "ascii": "\x00\xff",
	"blank": "\t\t  ", "cntrl": "\x00\x1f\x7f\x9f", "digit": "09", "graph": "!~\xa0\xff", "print": " ~\xa0\xff", "space": "\t\r  ",
	"punct": "!/:@[`{~\xa0\xa9\xab\xb4\xb6\xb9\xbb\xbf\xd7\xd7\xf7\xf7", "xdigit": "09AFaf",
}

// escapeClasses are \d and its like; the capital letter negates.
var escapeClasses = map[byte]string{
	'd': posixClasses["digit"], 's': posixClasses["space"], 'w': posixClasses["word"], 'h': "\t\t  \xa0\xa0", 'v': "\n\r\x85\x85",
}

// property is the set of \p{name}. PCRE calls the cased letters L&, and does not accept Go's name for them, LC.
func property(name string) (s byteSet, ok bool) {
	table := unicode.Scripts[name]
	switch {
	case name == "Any":
		return s.negated(), true
	case name == "L&":
		table = unicode.Categories["LC"]
	case table == nil && name != "LC":
		table = unicode.Categories[name]
	}
	for c := 0; table != nil && c < 256; c++ {
		if unicode.Is(table, rune(c)) {
			s.add(byte(c), byte(c))
		}
	}
	return s, table != nil
}
