package pcre

import (
	"fmt"
	"strconv"
	"strings"
)

// This file parses a PCRE pattern, and writes the equivalent for regexp2, whose syntax is that of .NET. The parser also estimates the
// engine's backtracking stack (frames), because the engine has no limit of its own, and refuses a pattern whose estimate is too large.

// PCRE's limits.
const (
	maxDepth  = 250
	maxRepeat = 65535
)

// Error is a fault of a pattern, in PCRE's words if PCRE refuses it too.
type Error struct {
	Text   string
	Offset int // in bytes
}

// Error implements error.
func (e *Error) Error() string { return fmt.Sprintf("%s at character %d", e.Text, e.Offset) }

// Translation is a pattern for regexp2 without options. Match it against [Subject].
type Translation struct {
	Expression string

	pattern string
	frames  frames
}

// Subject returns the characters of a name: one for each byte.
func Subject(name string) []rune {
	out := make([]rune, len(name))
	for i := range len(name) {
		out[i] = rune(name[i])
	}
	return out
}

// Translate reads a pattern, in time linear in its length and depth. The error is an *Error.
func Translate(pattern string) (Translation, error) {
	p := newParser(pattern, longestName)
	if i := strings.IndexByte(pattern, 0); i >= 0 { // PCRE would take it for the end
		return Translation{}, &Error{`a NUL character is not supported; write \x00`, i}
	}
	branches := p.alternatives(options{})
	if p.hasMore() {
		p.fail("unmatched parentheses")
	}
	if p.lastFrames.tooLarge() {
		p.fail("regular expression is too large")
	}
	if p.err != nil {
		return Translation{}, p.err
	}
	// The translation has no named groups, because .NET would number them after all others.
	return Translation{join(branches).text, pattern, p.lastFrames}, nil
}

// options are those that (?imsxU) sets.
type options struct{ caseless, multiline, dotAll, extended, ungreedy bool }

// piece is a translated part of a pattern.
type piece struct {
	text string
	// length is how many characters the piece matches, or variableLength. A lookbehind must have a fixed length.
	length int
	// repeatable: a quantifier may follow.
	repeatable bool
}

// variableLength is the length of a piece that has no fixed length. As the upper bound of a quantifier, it means that there is none.
const variableLength = -1

func assertion(text string) piece { return piece{text: text} }

func oneOf(s byteSet) piece { return piece{s.String(), 1, true} }

// parser translates a pattern by recursive descent. at is its offset in text. It keeps the first error, and then behaves as if the pattern
// had ended.
type parser struct {
	text string
	at   int
	err  *Error

	depth              int
	quoted             bool // between \Q and \E
	groups             int
	names              map[string]int
	closedGroupLengths map[int]int // the lengths of the groups that have ended
	lastFrames         frames      // stack estimate of the item or the alternatives that were read last
	subject            int         // the length of subject for which the stack is estimated
}

func newParser(pattern string, subject int) *parser {
	return &parser{text: pattern, names: map[string]int{}, closedGroupLengths: map[int]int{}, subject: subject}
}

func (p *parser) fail(text string) { p.failAt(text, p.at) }

func (p *parser) failAt(text string, offset int) {
	if p.err == nil {
		p.err = &Error{text, offset}
	}
	p.at = len(p.text)
}

func (p *parser) unsupported(what string) piece {
	p.fail(what + " is not supported")
	return piece{}
}

func (p *parser) hasMore() bool { return p.at < len(p.text) }

func (p *parser) lookingAt(prefix string) bool { return strings.HasPrefix(p.text[p.at:], prefix) }

// accept skips a prefix if it is there.
func (p *parser) accept(prefix string) bool {
	ok := p.lookingAt(prefix)
	if ok {
		p.at += len(prefix)
	}
	return ok
}

// acceptRun consumes and returns the next characters that are in chars, but no more than most.
func (p *parser) acceptRun(chars string, most int) string {
	from := p.at
	for p.hasMore() && p.at-from < most && strings.IndexByte(chars, p.text[p.at]) >= 0 {
		p.at++
	}
	return p.text[from:p.at]
}

const digits = "0123456789"

// skipQuoteMarks passes over \Q and \E, and reports whether there was one.
func (p *parser) skipQuoteMarks() bool {
	switch {
	case p.accept(`\E`):
		p.quoted = false
	case !p.quoted && p.accept(`\Q`):
		p.quoted = true
	default:
		return false
	}
	return true
}

// skipBlanks passes over what matches nothing: quote marks, comments, and with (?x) white space.
func (p *parser) skipBlanks(o options) {
	for p.hasMore() {
		switch {
		case p.skipQuoteMarks():
		case p.quoted:
			return
		case p.accept("(?#"):
			if !p.skipPast(")") {
				p.fail("missing ) after comment")
			}
		case o.extended && p.accept("#"):
			p.skipPast("\n")
		case !o.extended || p.acceptRun(" \t\n\v\f\r", len(p.text)) == "":
			return
		}
	}
}

func (p *parser) skipPast(end string) (found bool) {
	_, rest, found := strings.Cut(p.text[p.at:], end)
	p.at = len(p.text) - len(rest)
	return found
}

// alternatives reads up to a closing parenthesis or the end. An option that one branch sets holds in the later ones too.
func (p *parser) alternatives(o options) (branches []piece) {
	var widest frames
	for {
		var b strings.Builder
		var branch frames
		length := 0
		for p.skipBlanks(o); p.hasMore() && (p.quoted || !p.lookingAt("|") && !p.lookingAt(")")); p.skipBlanks(o) {
			p.lastFrames = frames{}
			item := p.item(&o)
			item = p.repeat(item, o)
			branch = branch.followedBy(p.lastFrames)
			b.WriteString(item.text)
			length += item.length
			if item.length == variableLength || length < item.length { // the second test finds a length that was variable already
				length = variableLength
			}
		}
		branches = append(branches, piece{text: b.String(), length: length})
		widest = widest.or(branch)
		if !p.accept("|") {
			p.lastFrames = widest.enclosed()
			return branches
		}
	}
}

// join combines branches into one alternation, which has a fixed length only if all branches have the same.
func join(branches []piece) piece {
	texts, length := make([]string, len(branches)), branches[0].length
	for i, b := range branches {
		texts[i] = b.text
		if b.length != length {
			length = variableLength
		}
	}
	return piece{strings.Join(texts, "|"), length, true}
}

// item translates one item: a character, class, escape, assertion or group, without its quantifier.
func (p *parser) item(o *options) piece {
	c := p.text[p.at]
	if p.quoted {
		p.at++
		return p.literal(c, *o)
	}
	if _, _, ok := p.quantifier(); ok {
		p.failAt("nothing to repeat", p.at-1)
		return piece{}
	}
	if p.err != nil {
		return piece{}
	}
	p.at++
	switch {
	case c == '(':
		return p.group(o)
	case c == '[':
		return p.class(*o)
	case c == '\\':
		return p.escape(*o)
	case c == '.' && o.dotAll:
		return oneOf(byteSet{}.negated())
	case c == '.':
		return piece{".", 1, true}
	case c == '^' && o.multiline:
		return assertion(`(?:\A|(?<=\n)(?!\z))`)
	case c == '^':
		return assertion(`\A`)
	case c == '$' && o.multiline:
		return assertion(`(?=\n|\z)`)
	case c == '$':
		return assertion(`\Z`)
	}
	return p.literal(c, *o)
}

func (p *parser) literal(c byte, o options) piece {
	switch {
	case o.caseless:
		var s byteSet
		s.addCaseless(c, c)
		return oneOf(s)
	case c|0x20 >= 'a' && c|0x20 <= 'z': // an ASCII letter of either case
		return piece{string(rune(c)), 1, true}
	}
	return piece{fmt.Sprintf(`\x%02x`, c), 1, true}
}

// quantifier takes *, +, ?, {n}, {n,} or {n,m}. Other braces are ordinary characters.
func (p *parser) quantifier() (least, most int, ok bool) {
	from := p.at
	switch {
	case p.accept("*"):
		return 0, variableLength, true
	case p.accept("+"):
		return 1, variableLength, true
	case p.accept("?"):
		return 0, 1, true
	case !p.accept("{"):
		return 0, 0, false
	}
	first := p.acceptRun(digits, len(p.text))
	second := first
	if p.accept(",") {
		second = p.acceptRun(digits, len(p.text))
	}
	if first == "" || !p.accept("}") {
		p.at = from
		return 0, 0, false
	}
	least, _ = strconv.Atoi(first) // on overflow, Atoi returns the largest int
	most, _ = strconv.Atoi(second)
	switch {
	case max(least, most) > maxRepeat:
		p.failAt("number too big in {} quantifier", p.at-1)
	case second == "":
		most = variableLength
	case most < least:
		p.failAt("numbers out of order in {} quantifier", p.at-1)
	}
	return least, most, p.err == nil
}

// repeat applies the quantifier that follows an item, if there is one.
func (p *parser) repeat(item piece, o options) piece {
	p.skipBlanks(o)
	if p.quoted || !item.repeatable {
		return item
	}
	least, most, ok := p.quantifier()
	if !ok {
		return item
	}
	p.lastFrames = p.lastFrames.repeated(item.length, least, most)
	out := piece{text: fmt.Sprintf("%s{%d,%d}", item.text, least, most), length: variableLength}
	if most == variableLength {
		out.text = fmt.Sprintf("%s{%d,}", item.text, least)
	} else if least == most && item.length != variableLength && item.length*least <= maxRepeat {
		out.length = item.length * least
	}
	if o.extended {
		p.acceptRun(" \t\n\v\f\r", len(p.text))
	}
	// A possessive quantifier (+) becomes an atomic group. A ? makes the quantifier lazy, and (?U) reverses that.
	if p.accept("+") {
		out.text = "(?>" + out.text + ")"
	} else if p.accept("?") != o.ungreedy {
		out.text += "?"
	}
	return out
}
