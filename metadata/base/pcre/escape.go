package pcre

import (
	"strconv"
	"strings"
)

const (
	octalDigits           = "01234567"
	hexDigits             = digits + "abcdefABCDEF"
	unsupportedEscapeText = `PCRE does not support \L, \l, \N{name}, \U, or \u`
)

// escape translates an escape sequence outside a character class. The backslash has been read.
func (p *parser) escape(o options) piece {
	if s, ok := p.escapedSet(); ok {
		return oneOf(s)
	}
	if number, ok := p.backreference(); ok {
		return p.reference(number, o)
	}
	switch letter := p.acceptRun("AGzZbBKNCRX", 1); letter {
	case "":
		return p.literal(p.escapedCharacter(), o)
	case "G": // a match begins at the start of the name
		return assertion(`\A`)
	case "K": // it changes only where a match is said to begin
		return piece{}
	case "N": // any character but a newline; a brace may only begin a quantifier
		from := p.at
		if _, _, repeated := p.quantifier(); !repeated && p.lookingAt("{") {
			p.failAt(unsupportedEscapeText, from-1)
		}
		if p.err == nil {
			p.at = from
		}
		return piece{".", 1, true} // one character long, and repeatable
	case "C": // any byte
		return oneOf(byteSet{}.negated())
	case "R": // any line break
		return piece{`(?>\r\n|` + setOf(escapeClasses['v']).String() + ")", variableLength, true}
	case "X":
		return p.unsupported(`\X`)
	default: // for the first 256 characters, regexp2's \b has the same word characters as Erlang's
		return assertion(`\` + letter)
	}
}

// escapedSet reads \d, \p{L} and their like after the backslash.
func (p *parser) escapedSet() (s byteSet, ok bool) {
	letter := p.acceptRun("dswhvpDSWHVP", 1)
	if letter == "" {
		return s, false
	}
	lower, negate := letter[0]|0x20, letter[0] < 'a' // a capital letter negates the class
	s = setOf(escapeClasses[lower])
	if lower == 'p' {
		var name string
		if p.accept("{") {
			negate = negate != p.accept("^")
			name = p.acceptRun(nameCharacters+"&", maxName)
			if !p.accept("}") {
				p.fail(`malformed \P or \p sequence`)
			}
		} else {
			name = p.acceptRun(nameCharacters, 1)
		}
		if s, ok = property(name); !ok {
			p.failAt(`unknown property name after \P or \p`, p.at-1)
		}
	}
	if negate {
		s = s.negated()
	}
	return s, true
}

// backreference reads \1, \g{-1}, \k<name> and their like after the backslash, and returns the group's number.
func (p *parser) backreference() (number int, ok bool) {
	from := p.at
	switch {
	case p.accept("k<"):
		return p.names[p.name(">")], true
	case p.accept("k'"):
		return p.names[p.name("'")], true
	case p.accept("k{"):
		return p.names[p.name("}")], true
	case p.lookingAt("k"):
		p.fail(`\k is not followed by a braced, angle-bracketed, or quoted name`)
	case p.lookingAt("g<"), p.lookingAt("g'"):
		p.unsupported("recursion")
	case p.accept("g"):
		braced := p.accept("{")
		relative, text := p.accept("-"), p.acceptRun(digits, len(p.text))
		if braced && !relative && text == "" {
			return p.names[p.name("}")], true
		}
		number, _ = strconv.Atoi(text)
		if number == 0 || braced && !p.accept("}") {
			p.fail("a numbered reference must not be zero")
		}
		if relative {
			number = p.groups + 1 - number
		}
		return number, true
	case !p.lookingAt("0"):
		text := p.acceptRun(digits, len(p.text))
		number, _ = strconv.Atoi(text)
		// As in PCRE, a number below 8 is always a reference, and a larger one only if so many groups have begun.
		if text != "" && (number < 8 || number <= p.groups) {
			return number, true
		}
		p.at = from // not a backreference, but a character in octal
	}
	return 0, false
}

// escapedCharacter reads one character after the backslash. A letter without a meaning stands for itself.
func (p *parser) escapedCharacter() byte {
	if !p.hasMore() {
		p.fail(`\ at end of pattern`)
		return 0
	}
	if text := p.acceptRun(octalDigits, 3); text != "" {
		return p.code(text, 8, `octal value is greater than \377 in 8-bit non-UTF-8 mode`)
	}
	c := p.text[p.at]
	p.at++
	if i := strings.IndexByte("aefnrt", c); i >= 0 {
		return "\a\x1b\f\n\r\t"[i]
	}
	switch c {
	case 'x':
		if p.accept("{") {
			return p.bracedCode(hexDigits, 16, `non-hex character in \x{} (closing brace missing?)`)
		}
		return p.code("0"+p.acceptRun(hexDigits, 2), 16, "")
	case 'o':
		if !p.accept("{") {
			p.failAt(`missing opening brace after \o`, p.at-1)
		}
		return p.bracedCode(octalDigits, 8, `non-octal character in \o{} (closing brace missing?)`)
	case 'c':
		return p.control()
	case 'L', 'l', 'U', 'u':
		p.failAt(unsupportedEscapeText, p.at-1)
	}
	return c
}

// bracedCode reads the digits and the closing brace of \x{…} or \o{…}. malformed is the error's text.
func (p *parser) bracedCode(chars string, base int, malformed string) byte {
	text := p.acceptRun(chars, len(p.text))
	if text == "" || !p.accept("}") {
		p.fail(malformed)
	}
	return p.code(text, base, `character value in \x{} or \o{} is too large`)
}

// code converts digits to a byte, and fails with the text tooLarge if the value exceeds 255.
func (p *parser) code(text string, base int, tooLarge string) byte {
	n, err := strconv.ParseUint(text, base, 8)
	if err != nil {
		p.failAt(tooLarge, p.at-1)
	}
	return byte(n)
}

// control reads the letter of \cA.
func (p *parser) control() byte {
	switch {
	case !p.hasMore():
		p.fail(`\c at end of pattern`)
	case p.text[p.at] >= 0x80:
		p.fail(`\c must be followed by an ASCII character`)
	default:
		p.at++
		return strings.ToUpper(p.text[p.at-1 : p.at])[0] ^ 0x40
	}
	return 0
}
