package pcre

import "strings"

// class translates a character class. The opening bracket has been read.
func (p *parser) class(o options) piece {
	// [[:<:]] and [[:>:]] are not classes, but match at the beginning and the end of a word.
	switch {
	case p.accept("[:<:]]"):
		return assertion(`\b(?=\w)`)
	case p.accept("[:>:]]"):
		return assertion(`\b(?<=\w)`)
	}
	if _, ok := p.posixName(p.at - 1); ok {
		p.failAt("POSIX named classes are supported only within a class", p.at-1)
	}
	// A stray \E and an empty \Q\E are skipped, so that a ^ after them still negates the class.
	for p.accept(`\E`) || p.accept(`\Q\E`) {
	}
	negate := p.accept("^")
	var s byteSet
	for first := true; ; first = false {
		for p.skipQuoteMarks() {
		}
		if !p.hasMore() {
			p.fail("missing terminating ] for character class")
			return piece{}
		}
		// A bracket that comes first, or is quoted by \Q and \E, is an ordinary character.
		if !first && !p.quoted && p.accept("]") {
			break
		}
		p.classItem(&s, o)
	}
	if negate {
		s = s.negated()
	}
	return oneOf(s)
}

// classItem reads one item of a character class (a character, a range or a named set), and adds it to s.
func (p *parser) classItem(s *byteSet, o options) {
	from, named, isSet := p.classMember(o)
	if isSet {
		s.merge(named)
		if p.lookingAt("-") && !p.lookingAt("-]") { // PCRE reads the hyphen as a character, in ways that depend on the set
			p.at++
			s.add('-', '-')
			if p.lookingAt("-") && !p.lookingAt("-]") {
				p.unsupported("a range that begins with the hyphen after a named set")
			}
		}
		return
	}
	to := from
	for p.accept(`\E`) {
		p.quoted = false
	}
	if hyphen := p.at; !p.quoted && p.accept("-") {
		for p.skipQuoteMarks() {
		}
		if !p.hasMore() || !p.quoted && p.lookingAt("]") {
			p.at, p.quoted = hyphen, false // a final hyphen is no range; it is read again as a character
		} else {
			to, _, isSet = p.classMember(o)
			if isSet {
				p.failAt("invalid range in character class", p.at-1)
			} else if to < from {
				p.failAt("range out of order in character class", p.at-1)
			}
		}
	}
	if o.caseless {
		s.addCaseless(from, to)
	} else {
		s.add(from, to)
	}
}

// classMember reads a character or a named set.
func (p *parser) classMember(o options) (c byte, s byteSet, isSet bool) {
	c = p.text[p.at]
	if name, ok := p.posixName(p.at); ok && !p.quoted {
		return 0, p.posixClass(name, o), true
	}
	p.at++
	if p.quoted || c != '\\' {
		return c, s, false
	}
	s, isSet = p.escapedSet()
	if isSet {
		return 0, s, true
	}
	switch {
	case p.accept("b"):
		return '\b', s, false // within a class, \b is a backspace
	case p.lookingAt("N"):
		p.fail(`\N is not supported in a class`)
	}
	return p.escapedCharacter(), s, false
}

// posixName finds [:name:], [.name.] or [=name=] at an offset, and returns it without the brackets.
func (p *parser) posixName(offset int) (name string, ok bool) {
	rest := p.text[offset:]
	if len(rest) < 2 || rest[0] != '[' || strings.IndexByte(":.=", rest[1]) < 0 {
		return "", false
	}
	for i, mark := 2, rest[1]; i+1 < len(rest); i++ {
		switch c, next := rest[i], rest[i+1]; {
		case c == '\\' && (next == ']' || next == '\\'):
			i++
		case c == ']', c == '[' && next == mark:
			return "", false
		case c == mark && next == ']':
			return rest[1 : i+1], true
		}
	}
	return "", false
}

// posixClass consumes a POSIX class such as [:alpha:], and returns its characters. marked is the result of posixName.
func (p *parser) posixClass(marked string, o options) byteSet {
	if marked[0] != ':' {
		p.fail("POSIX collating elements are not supported")
		return byteSet{}
	}
	name, negate := strings.CutPrefix(marked[1:len(marked)-1], "^")
	if o.caseless && (name == "upper" || name == "lower") {
		name = "alpha"
	}
	ranges, known := posixClasses[name]
	if !known {
		p.failAt("unknown POSIX class name", p.at+2)
		return byteSet{}
	}
	p.at += len(marked) + 2
	if negate {
		return setOf(ranges).negated()
	}
	return setOf(ranges)
}
