package config

import (
	"bytes"
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"unicode"

	"warren/dataplane/base/files/textfile"
)

// term is an Erlang term, as in the files rabbitmq.config and advanced.config.
type term struct {
	line int
	kind termKind
	// text is an atom's name, the text of a string or binary, or a number in decimal digits. A list has one if its elements are the codes
	// of printable characters, since that is what a string is in Erlang.
	text    string
	list    []term // the elements of a list or tuple
	entries []term // the associations of a map, each as a tuple of its key and its value
	integer bool   // text is an integer
	quoted  bool   // text was written as a string
}

type termKind uint8

const (
	scalarTerm termKind = iota + 1
	listTerm
	tupleTerm
	mapTerm
	opaqueTerm // a function, an improper list, or a binary that is no text; no setting here takes one
)

// maxDepth is how deep lists and tuples may be within each other.
const maxDepth = 32

// isTerms says whether a file has Erlang's terms instead of "key = value".
func isTerms(content []byte) bool {
	r := termReader{text: string(content), line: 1}
	r.space()
	return strings.HasPrefix(r.text, "[")
}

// readTerms reads a file that is one list with a full stop. The error comes with its line and names its column. It never quotes the file:
// any part of a broken file may be a password.
func readTerms(content []byte) (t term, line int, err error) {
	if at := bytes.IndexByte(content, 0); at >= 0 {
		line, _ = textfile.Locate(string(content[:at]))
		return t, line, textfile.ErrNUL
	}
	r := termReader{text: string(content), line: 1}
	if t, err = r.term(0); err == nil {
		err = r.expectFullStop()
	}
	if err != nil {
		_, column := textfile.Locate(string(content[:len(content)-len(r.text)]))
		err = fmt.Errorf("%w (column %d)", err, column)
	}
	return t, r.line, err
}

func (r *termReader) expectFullStop() error {
	r.space()
	if !strings.HasPrefix(r.text, ".") {
		return errors.New("expected a full stop at the end")
	}
	r.skip(1)
	r.space()
	if r.text != "" {
		return errors.New("unexpected text after the full stop; put all settings into one list")
	}
	return nil
}

// termReader parses Erlang terms from the text of a file.
type termReader struct {
	text string // the unread rest of the file
	line int
}

// skip consumes and returns n bytes, and counts the lines in them.
func (r *termReader) skip(n int) string {
	skipped := r.text[:n]
	for i := range n {
		if r.text[i] == '\n' || (r.text[i] == '\r' && !strings.HasPrefix(r.text[i:], "\r\n")) {
			r.line++
		}
	}
	r.text = r.text[n:]
	return skipped
}

// space skips white space and comments.
func (r *termReader) space() {
	for r.text != "" {
		switch r.text[0] {
		case ' ', '\t', '\r', '\n', '\f', '\v':
			r.skip(1)
		case '%':
			end := strings.IndexAny(r.text, "\r\n")
			if end < 0 {
				end = len(r.text)
			}
			r.skip(end)
		default:
			if !strings.HasPrefix(r.text, noBreakSpace) {
				return
			}
			r.skip(len(noBreakSpace))
		}
	}
}

// noBreakSpace is white space to Erlang. It comes with settings that were copied from a web page.
const noBreakSpace = "\u00a0"

// term reads the next term. depth is how many lists and tuples enclose it.
func (r *termReader) term(depth int) (term, error) {
	r.space()
	t := term{line: r.line, kind: scalarTerm}
	if depth > maxDepth {
		return t, fmt.Errorf("more than %d lists and tuples are nested", maxDepth)
	}
	var err error
	switch {
	case r.text == "":
		return t, errors.New("the file ends within a term")
	case r.skipToken("["):
		return r.listAfterBracket(t, depth)
	case r.skipToken("{"):
		t.kind = tupleTerm
		t.list, err = r.parts("}", depth, r.term)
	case r.skipToken("#"):
		t.kind = mapTerm
		if err = r.expect("{"); err == nil {
			t.entries, err = r.parts("}", depth, r.association)
		}
	case r.skipToken("<<"):
		return r.binaryAfterBracket(t, depth)
	case r.skipToken("("):
		if t, err = r.term(depth + 1); err == nil {
			err = r.expect(")")
		}
	case r.text[0] == '"', r.text[0] == '\'':
		t.quoted = r.text[0] == '"'
		t.text, err = r.quoted(r.text[0])
	default:
		return r.bareTerm(t)
	}
	return t, err
}

// skipToken skips white space and a token, and reports whether the token was there.
func (r *termReader) skipToken(token string) bool {
	r.space()
	found := strings.HasPrefix(r.text, token)
	if found {
		r.skip(len(token))
	}
	return found
}

func (r *termReader) expect(token string) error {
	if !r.skipToken(token) {
		return fmt.Errorf("expected %q", token)
	}
	return nil
}

func alphanumeric(c rune) bool {
	return c >= '0' && c <= '9' || c >= 'a' && c <= 'z' || c >= 'A' && c <= 'Z'
}

// association reads KEY => VALUE.
func (r *termReader) association(depth int) (term, error) {
	key, err := r.term(depth)
	if err == nil {
		err = r.expect("=>")
	}
	if err != nil {
		return key, err
	}
	value, err := r.term(depth)
	return term{line: key.line, kind: tupleTerm, list: []term{key, value}}, err
}

// parts reads the elements of a list, tuple, map or binary, and its closing bracket.
func (r *termReader) parts(closing string, depth int, part func(depth int) (term, error)) (all []term, err error) {
	for first := true; !r.skipToken(closing); first = false {
		switch {
		case r.text == "":
			return nil, fmt.Errorf("the file ends before '%s'", closing)
		case !first && !r.skipToken(","):
			return nil, fmt.Errorf("expected a comma or '%s'", closing)
		}
		t, err := part(depth + 1)
		if err != nil {
			return nil, err
		}
		all = append(all, t)
	}
	return all, nil
}

// listAfterBracket reads the rest of a list, which may end with "| TAIL".
func (r *termReader) listAfterBracket(t term, depth int) (_ term, err error) {
	tail := term{kind: listTerm}
	t.kind = listTerm
	t.list, err = r.parts("]", depth, func(depth int) (term, error) {
		element, err := r.term(depth)
		if err != nil || !r.skipToken("|") {
			return element, err
		}
		if tail, err = r.term(depth); err == nil && r.skipToken(",") {
			err = errors.New("expected ']' after the tail of a list")
		}
		return element, err
	})
	if tail.kind != listTerm {
		return term{line: t.line, kind: opaqueTerm}, err
	}
	t.list = append(t.list, tail.list...)
	t.text = characters(t.list)
	return t, err
}

// characters returns the text of a list of the codes of printable Latin-1 characters, and "" for any other list.
func characters(list []term) string {
	var text strings.Builder
	for _, t := range list {
		code, err := strconv.ParseInt(t.text, 10, 32)
		if err != nil || !t.integer || code > unicode.MaxLatin1 || !unicode.IsPrint(rune(code)) {
			return ""
		}
		text.WriteRune(rune(code))
	}
	return text.String()
}

// quoted reads a string or an atom in quotes. Adjacent strings are one string.
func (r *termReader) quoted(quote byte) (string, error) {
	var text strings.Builder
	for i := 1; i < len(r.text); i++ {
		switch r.text[i] {
		case '\\':
			i++
		case quote:
			if err := textfile.CheckValue(r.text[:i]); err != nil { // only strings are checked: a comment may be in any code page
				return "", err
			}
			text.WriteString(escapes.ReplaceAllStringFunc(r.skip(i + 1)[1:i], unescape))
			r.space()
			if quote != '"' || !strings.HasPrefix(r.text, `"`) {
				return text.String(), nil
			}
			i = 0 // go on with the adjacent string, which now begins r.text
		}
	}
	return "", errors.New("the quote is not closed")
}

// escapePattern matches Erlang's escape sequences: octal, hexadecimal with or without braces, a control character such as \^A, or any
// single character.
const escapePattern = `\\(?:[0-7]{1,3}|x[[:xdigit:]]{2}|x\{[[:xdigit:]]{1,6}\}|\^[@-_a-z]|(?s:.))`

var escapes = regexp.MustCompile(escapePattern)

// unescape translates one of escapes. In Erlang, a character without a special meaning stands for itself.
func unescape(sequence string) string {
	s, base := sequence[1:], 8
	switch named := strings.IndexByte("bdefnrstv", s[0]); {
	case named >= 0:
		return string("\b\x7f\x1b\f\n\r \t\v"[named])
	case len(s) > 1 && s[0] == '^':
		return string(s[1] & 31)
	case len(s) > 1 && s[0] == 'x':
		s, base = strings.Trim(s, "x{}"), 16
	}
	if code, err := strconv.ParseInt(s, base, 32); err == nil {
		return string(rune(code))
	}
	return s
}
