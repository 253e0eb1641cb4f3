package pcre

import (
	"fmt"
	"strconv"
	"strings"
)

const (
	nameCharacters = digits + "_abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ"
	maxName        = 32
)

// group translates a group. The opening parenthesis has been read.
func (p *parser) group(o *options) piece {
	// A verb is "(*" followed by a letter or a colon. The slice leaves out the digits and the underscore.
	if p.lookingAt("*") && p.at+1 < len(p.text) && strings.IndexByte(nameCharacters[len(digits)+1:]+":", p.text[p.at+1]) >= 0 {
		return p.unsupported("(*VERB)")
	}
	if !p.accept("?") {
		return p.capture("", *o)
	}
	for _, kind := range []string{"=", "!", "<=", "<!"} {
		if p.accept(kind) {
			return p.lookaround(kind, *o)
		}
	}
	switch {
	case p.accept(">"):
		return enclose("(?>", p.body(*o))
	case p.accept("P<"), p.accept("<"):
		return p.capture(p.name(">"), *o)
	case p.accept("'"):
		return p.capture(p.name("'"), *o)
	case p.accept("P="):
		return p.reference(p.names[p.name(")")], *o)
	case p.accept("("):
		return p.conditional(*o)
	case p.lookingAt("|"):
		return p.unsupported("a branch reset group")
	case p.lookingAt("C"):
		return p.unsupported("a callout")
	case p.lookingAt("R"), p.lookingAt("&"), p.lookingAt("P>"), p.acceptRun(digits+"+", 1) != "":
		return p.unsupported("recursion")
	}
	return p.setOptions(o)
}

// body reads the branches of a group, and its closing parenthesis.
func (p *parser) body(o options) []piece {
	p.depth++
	if p.depth > maxDepth {
		p.fail("parentheses are too deeply nested")
	}
	branches := p.alternatives(o)
	p.depth--
	if !p.accept(")") {
		p.fail("missing )")
	}
	return branches
}

func enclose(opening string, branches []piece) piece {
	inner := join(branches)
	inner.text = opening + inner.text + ")"
	return inner
}

// capture reads the body of a capturing group, and records the group's number, name and length for later references.
func (p *parser) capture(name string, o options) piece {
	p.groups++
	number := p.groups
	if name != "" {
		if p.names[name] != 0 {
			p.failAt("two named subpatterns have the same name", p.at-1)
		}
		p.names[name] = number
	}
	out := enclose("(", p.body(o))
	p.closedGroupLengths[number] = out.length
	return out
}

// lookaround reads the body of a lookahead or lookbehind. kind is the text that followed "(?".
func (p *parser) lookaround(kind string, o options) piece {
	groups := p.groups
	branches := p.body(o)
	// lastFrames estimates the stack that matching the last item needs. A positive lookaround with capturing groups keeps its frames on
	// that stack.
	p.lastFrames = p.lastFrames.lookedAround(p.subject, p.groups > groups && !strings.HasSuffix(kind, "!"))
	for _, b := range branches {
		if kind[0] == '<' && b.length == variableLength {
			p.failAt("lookbehind assertion is not fixed length", p.at-1)
		}
	}
	return piece{"(?:" + enclose("(?"+kind, branches).text + ")", 0, true} // it matches no characters, and a quantifier may follow
}

// name reads the name of a group, and the character that ends it.
func (p *parser) name(end string) string {
	from := p.at
	name := p.acceptRun(nameCharacters, len(p.text))
	switch {
	case name != "" && name[0] <= '9':
		p.failAt("group name must start with a non-digit", from)
	case len(name) > maxName:
		p.fail("subpattern name is too long (maximum 32 characters)")
	case name == "" || !p.accept(end):
		p.fail("syntax error in subpattern name (missing terminator)")
	}
	return name
}

// needGroup refuses a reference to a group that does not exist or has not ended yet. PCRE and regexp2 differ in what an open group holds.
func (p *parser) needGroup(number int) {
	if number < 1 || number > p.groups {
		p.fail("reference to non-existent subpattern")
	} else if _, ok := p.closedGroupLengths[number]; !ok {
		p.unsupported("a reference to a group from within it")
	}
}

// reference translates a backreference to a group. The resulting piece has no fixed length, and may be repeated.
func (p *parser) reference(number int, o options) piece {
	p.needGroup(number)
	if o.caseless {
		return piece{fmt.Sprintf(`(?i:\k<%d>)`, number), variableLength, true}
	}
	return piece{fmt.Sprintf(`(?:\k<%d>)`, number), variableLength, true}
}

// conditional reads (?(GROUP)yes|no) from its condition on.
func (p *parser) conditional(o options) piece {
	var number int
	switch text := p.acceptRun(digits, 5); {
	case text != "":
		number, _ = strconv.Atoi(text) // digits only
	case p.accept("<"):
		number = p.names[p.name(">")]
	case p.accept("'"):
		number = p.names[p.name("'")]
	default:
		number = p.names[p.acceptRun(nameCharacters, maxName)]
	}
	if number == 0 || !p.accept(")") {
		return p.unsupported("a condition other than an earlier group")
	}
	p.needGroup(number)
	branches := p.body(o)
	if len(branches) > 2 {
		p.failAt("conditional group contains more than two branches", p.at-1)
	}
	out := enclose(fmt.Sprintf("(?(%d)", number), append(branches, piece{})[:2]) // a missing "no" branch becomes an empty one
	out.length = variableLength
	return out
}

// setOptions reads (?i-x), which holds up to the end of the enclosing group, or (?i-x:…).
func (p *parser) setOptions(outer *options) piece {
	o, on := *outer, true
	flags := map[byte]*bool{'i': &o.caseless, 'm': &o.multiline, 's': &o.dotAll, 'x': &o.extended, 'U': &o.ungreedy}
	for {
		switch {
		case p.accept(")"):
			*outer = o
			return piece{}
		case p.accept(":"):
			return enclose("(?:", p.body(o))
		case p.accept("-"):
			on = false
		case p.lookingAt("J"), p.lookingAt("X"):
			return p.unsupported("the option " + p.text[p.at:p.at+1])
		case p.hasMore() && flags[p.text[p.at]] != nil:
			*flags[p.text[p.at]] = on
			p.at++
		default:
			p.fail("unrecognized character after (? or (?-")
			return piece{}
		}
	}
}
