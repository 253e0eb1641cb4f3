package config

import (
	"bytes"
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"

	"warren/dataplane/textfile"
)

// term is one of Erlang's terms, as rabbitmq.config and advanced.config have them.
type term struct {
	line int
	kind termKind
	text string // of a scalar: an atom's name, a string's or binary's text, a number as it is written
	list []term // of a list or tuple
}

type termKind uint8

const (
	scalarTerm termKind = iota + 1
	listTerm
	tupleTerm
	mapTerm // no setting here takes one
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
		err = r.fullStop()
	}
	if err != nil {
		_, column := textfile.Locate(string(content[:len(content)-len(r.text)]))
		err = fmt.Errorf("%w (column %d)", err, column)
	}
	return t, r.line, err
}

func (r *termReader) fullStop() error {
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

type termReader struct {
	text string // what is left
	line int
}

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
		case ' ', '\t', '\r', '\n':
			r.skip(1)
		case '%':
			end := strings.IndexAny(r.text, "\r\n")
			if end < 0 {
				end = len(r.text)
			}
			r.skip(end)
		default:
			return
		}
	}
}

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
	case r.text[0] == '[':
		t.kind = listTerm
		t.list, err = r.parts(']', depth, r.term)
	case r.text[0] == '{':
		t.kind = tupleTerm
		t.list, err = r.parts('}', depth, r.term)
	case strings.HasPrefix(r.text, "#{"):
		r.skip(1)
		t.kind = mapTerm
		_, err = r.parts('}', depth, r.association)
	case r.text[0] == '"', r.text[0] == '\'':
		t.text, err = r.quoted(r.text[0])
	case strings.HasPrefix(r.text, "<<"):
		r.skip(2)
		r.space()
		if !strings.HasPrefix(r.text, ">>") {
			if !strings.HasPrefix(r.text, `"`) {
				return t, errors.New("expected text in a binary")
			}
			if t.text, err = r.quoted('"'); err != nil {
				return t, err
			}
			r.text = strings.TrimPrefix(r.text, "/utf8")
		}
		r.space()
		if !strings.HasPrefix(r.text, ">>") {
			return t, errors.New("expected \">>\"")
		}
		r.skip(2)
	default:
		end := strings.IndexFunc(r.text, func(c rune) bool { return !strings.ContainsRune("_@-+.", c) && !alphanumeric(c) })
		if end < 0 {
			end = len(r.text)
		}
		if word := strings.TrimRight(r.text[:end], "."); word != "" {
			t.text = r.skip(len(word))
			return t, nil
		}
		return t, errors.New("expected a term")
	}
	return t, err
}

func alphanumeric(c rune) bool {
	return c >= '0' && c <= '9' || c >= 'a' && c <= 'z' || c >= 'A' && c <= 'Z'
}

// association reads KEY => VALUE, and returns the value.
func (r *termReader) association(depth int) (term, error) {
	if key, err := r.term(depth); err != nil {
		return key, err
	}
	r.space()
	if !strings.HasPrefix(r.text, "=>") {
		return term{}, errors.New("expected \"=>\"")
	}
	r.skip(2)
	return r.term(depth)
}

// parts reads the elements of a list, tuple or map, with its brackets.
func (r *termReader) parts(closing byte, depth int, part func(depth int) (term, error)) (all []term, err error) {
	r.skip(1)
	for first := true; ; first = false {
		r.space()
		switch {
		case r.text == "":
			return nil, fmt.Errorf("the file ends before %q", closing)
		case r.text[0] == closing:
			r.skip(1)
			return all, nil
		case first:
		case r.text[0] != ',':
			return nil, fmt.Errorf("expected a comma or %q", closing)
		default:
			r.skip(1)
		}
		t, err := part(depth + 1)
		if err != nil {
			return nil, err
		}
		all = append(all, t)
	}
}

// quoted reads a string or an atom in quotes. Adjacent strings are one string.
func (r *termReader) quoted(quote byte) (string, error) {
	var text strings.Builder
	for i := 1; i < len(r.text); i++ {
		switch r.text[i] {
		case '\\':
			i++
		case quote:
			if err := textfile.CheckValue(r.text[:i]); err != nil { // a comment may be in any code page
				return "", err
			}
			text.WriteString(escapes.ReplaceAllStringFunc(r.skip(i + 1)[1:i], unescape))
			r.space()
			if quote != '"' || !strings.HasPrefix(r.text, `"`) {
				return text.String(), nil
			}
			i = 0
		}
	}
	return "", errors.New("the quote is not closed")
}

var escapes = regexp.MustCompile(`(?s)\\([0-7]{1,3}|x[[:xdigit:]]{2}|x\{[[:xdigit:]]{1,6}\}|\^[A-Za-z]|.)`)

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
