package config

import (
	"errors"
	"math/big"
	"regexp"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"warren/dataplane/base/files/textfile"
)

// This file parses Erlang's numbers, atoms, functions and binaries, as they occur in advanced.config. A scalar term has a text that a
// setting can take. An opaque term, such as a function, is read only to get past it.

const atomPattern = `(?:[\pL][\pL\d_@]*|'[^'\r\n]*')`

var (
	characterLiteral = regexp.MustCompile(`^\$(` + escapePattern + `|(?s:[^\\]))`)
	integerLiteral   = regexp.MustCompile(`^(?:(\d{1,2})#([[:alnum:]]+(?:_[[:alnum:]]+)*)|(\d+(?:_\d+)*))`)
	floatLiteral     = regexp.MustCompile(`^\d+(?:_\d+)*\.\d+(?:_\d+)*(?:[eE][-+]?\d+)?`)
	functionLiteral  = regexp.MustCompile(`^fun\s+` + atomPattern + `\s*:\s*` + atomPattern + `\s*/\s*\d+`)
	// bareWord matches more than an atom: it also accepts an unquoted node name with dots and dashes.
	bareWord = regexp.MustCompile(`^[-+.\pL\d_@]*[-+\pL\d_@]`)
	// segmentType is what follows the slash in a segment of a binary, such as little-signed-integer-unit:8.
	segmentType = regexp.MustCompile(`^[a-z][a-z\d]*(?:\s*:\s*\d+)?(?:\s*-\s*[a-z][a-z\d]*(?:\s*:\s*\d+)?)*`)
)

// maxDigits limits the work of converting an integer. A longer one stays a word, which no setting accepts as a number.
const maxDigits = 1000

// bareTerm reads a term that has neither brackets nor quotes.
func (r *termReader) bareTerm(t term) (term, error) {
	if function := functionLiteral.FindString(r.text); function != "" {
		r.skip(len(function))
		t.kind = opaqueTerm
		return t, nil
	}
	start := *r
	negative := r.skipToken("-")
	if !negative {
		r.skipToken("+")
	}
	r.space()
	if r.number(&t) {
		if negative {
			t.text = "-" + t.text
		}
		return t, nil
	}
	*r = start
	word := bareWord.FindString(r.text)
	if word == "" {
		return t, errors.New("expected a term")
	}
	t.text = r.skip(len(word))
	return t, nil
}

// number reads a number without its sign into t, and reports whether the text begins with one. A word such as 2GB is none.
func (r *termReader) number(t *term) bool {
	var written, text string
	character, float, integer := characterLiteral.FindStringSubmatch(r.text), floatLiteral.FindString(r.text), integerLiteral.FindStringSubmatch(r.text)
	switch {
	case character != nil:
		code, _ := utf8.DecodeRuneInString(escapes.ReplaceAllStringFunc(character[1], unescape))
		written, text = character[0], strconv.Itoa(int(code))
	case float != "":
		written, text = float, strings.ReplaceAll(float, "_", "")
	case integer != nil:
		written, text = integer[0], decimal(integer[1], integer[2]+integer[3]) // the groups are the base, the digits after a base, and plain digits
	}
	if text == "" || bareWord.MatchString(r.text[len(written):]) {
		return false
	}
	r.skip(len(written))
	t.text, t.integer = text, float == ""
	return true
}

// decimal converts the digits of an integer to base 10. An empty base means 10. It returns "" if the digits are invalid in their base.
func decimal(base, digits string) string {
	radix, err := strconv.Atoi(base)
	if err != nil {
		radix = 10
	}
	if radix < 2 || radix > 36 || len(digits) > maxDigits {
		return ""
	}
	n, ok := new(big.Int).SetString(strings.ReplaceAll(digits, "_", ""), radix)
	if !ok {
		return ""
	}
	return n.String()
}

// binaryAfterBracket reads the rest of a binary. That is a scalar if its segments spell a text, and opaque otherwise.
func (r *termReader) binaryAfterBracket(t term, depth int) (term, error) {
	segments, err := r.parts(">>", depth, r.segment)
	var text strings.Builder
	for _, s := range segments {
		if s.kind != scalarTerm {
			t.kind = opaqueTerm
		}
		text.WriteString(s.text)
	}
	if t.kind == opaqueTerm || textfile.CheckValue(text.String()) != nil {
		return term{line: t.line, kind: opaqueTerm}, err
	}
	t.text = text.String()
	return t, err
}

// segment reads VALUE[:SIZE][/TYPE]. It returns a scalar with the segment's bytes if they can be a part of a text.
func (r *termReader) segment(depth int) (term, error) {
	r.space()
	if r.text != "" && !strings.ContainsAny(r.text[:1], `"$<(+-0123456789`) {
		return term{}, errors.New("expected a number or a string in a binary")
	}
	nested := strings.HasPrefix(r.text, "<<")
	value, err := r.term(depth)
	size, kind := term{text: "8"}, "integer" // Erlang's defaults
	if err == nil && r.skipToken(":") {
		size, err = r.term(depth)
	}
	if err == nil && r.skipToken("/") {
		r.space()
		if kind = r.skip(len(segmentType.FindString(r.text))); kind == "" {
			err = errors.New("expected the type of a binary's segment")
		}
	}
	code, ofCode := strconv.ParseInt(value.text, 10, 32)
	isCharacter := value.integer && ofCode == nil && code >= 0 && code <= unicode.MaxRune
	isBytes := size.text == "8" && kind == "integer"
	switch {
	case err != nil:
		return value, err
	case value.quoted && (isBytes || kind == "utf8"), nested && size.text == "8" && (kind == "binary" || kind == "bytes"):
		return value, nil
	case isCharacter && kind == "utf8":
		return term{kind: scalarTerm, text: string(rune(code))}, nil
	case isCharacter && isBytes:
		return term{kind: scalarTerm, text: string([]byte{byte(code)})}, nil
	}
	return term{kind: opaqueTerm}, nil
}
