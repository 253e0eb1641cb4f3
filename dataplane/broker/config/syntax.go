package config

import (
	"errors"
	"fmt"
	"strings"
	"unicode/utf8"

	"warren/dataplane/base/files/textfile"
	"warren/metadata/parameter"
)

// Setting is one "key = value" of a file.
type Setting struct {
	Key   string // segments joined by '.', an escaped dot inside a segment kept as `\.`
	Value string
}

// String returns s as a line of a file, with quotes if the value needs them.
func (s Setting) String() string {
	value := s.Value
	if value == "" || strings.TrimSpace(value) != value || strings.HasPrefix(value, "'") || strings.Contains(value, "#") {
		value = "'" + value + "'"
	}
	return s.Key + " = " + value
}

// escape is the counterpart of splitKey for one segment.
func escape(segment string) string { return strings.ReplaceAll(segment, ".", `\.`) }

// parseLine reads one line of the sysctl-like format, as RabbitMQ's reader (cuttlefish) does:
//
//	key = value      # comment
//	key = 'a value with # in it'
//
// ok is false for an empty line and a comment.
func parseLine(text string) (s Setting, ok bool, err error) {
	text = strings.TrimSpace(text)
	if text == "" || text[0] == '#' {
		return s, false, nil
	}
	key, rest, found := strings.Cut(text, "=")
	if !found {
		hint := ""
		if strings.ContainsAny(text[:1], "%[{") {
			hint = "; comments begin with #, and Erlang's terms need a file of their own"
		}
		return s, false, fmt.Errorf("expected \"key = value\", but the line that begins with %q has no \"=\"%s", firstWord(text), hint)
	}
	key = strings.TrimSpace(key)
	if err := checkKey(key); err != nil {
		return s, false, err
	}
	value, err := parseValue(strings.TrimSpace(rest))
	if err != nil {
		return s, false, fmt.Errorf("%s: %w", key, err)
	}
	if err := textfile.CheckValue(key + value); err != nil { // only key and value are checked: a comment may be in any code page
		return s, false, err
	}
	return Setting{key, value}, true, nil
}

// firstWord returns the part of a malformed line that an error may quote. The text after the key may be a password.
func firstWord(text string) string {
	for i, c := range text {
		if i > 0 && !alphanumeric(c) && !strings.ContainsRune(`_-.%\`, c) {
			return clip(text[:i])
		}
	}
	return clip(text)
}

// safeKeyName returns an unused key as a message may quote it. It cuts at a colon, because in "key:c2VjcmV0==" a secret value looks like a part
// of the key.
func safeKeyName(key string) string {
	if name, _, cut := strings.Cut(key, ":"); cut {
		return clip(name) + ":…"
	}
	return clip(key)
}

func checkKey(key string) error {
	if key == "" {
		return fmt.Errorf("a key is missing before \"=\"")
	}
	for _, segment := range splitKey(key) {
		if segment == "" {
			return fmt.Errorf("%q is not a key: a part between dots is empty", firstWord(key))
		}
		if strings.ContainsAny(segment, " \t'\"#") {
			return fmt.Errorf("the text that begins with %q is not a key: letters, digits, _, - and dots only", firstWord(key))
		}
	}
	return nil
}

// parseValue parses the value in the rest of a line: in single quotes, or up to a comment. Errors do not quote the value, which may be a
// password.
func parseValue(rest string) (string, error) {
	if quoted, ok := strings.CutPrefix(rest, "'"); ok {
		value, after, closed := strings.Cut(quoted, "'")
		after = strings.TrimSpace(after)
		switch {
		case !closed:
			return "", errors.New("the quote is not closed")
		case after != "" && after[0] != '#':
			return "", errors.New("unexpected text after the quoted value")
		}
		return value, nil
	}
	value, _, _ := strings.Cut(rest, "#")
	value = strings.TrimSpace(value)
	if value == "" {
		return "", fmt.Errorf("a value is missing after \"=\"")
	}
	return value, nil
}

// hasOtherQuotes says whether the value of a line begins with a double quote, or with a quotation mark from a word processor.
func hasOtherQuotes(text string) bool {
	_, value, _ := strings.Cut(text, "=")
	first, _ := utf8.DecodeRuneInString(strings.TrimSpace(value))
	return strings.ContainsRune(`"“”„‘’`, first)
}

// splitKey splits at the dots that are not escaped by a backslash, and removes the escapes.
func splitKey(key string) []string {
	var parts []string
	var b strings.Builder
	for i := 0; i < len(key); i++ {
		switch {
		case key[i] == '\\' && i+1 < len(key) && key[i+1] == '.':
			b.WriteByte('.')
			i++
		case key[i] == '.':
			parts = append(parts, b.String())
			b.Reset()
		default:
			b.WriteByte(key[i])
		}
	}
	return append(parts, b.String())
}

// clip shortens text of unknown origin for an error message.
func clip(s string) string {
	const limit = 60
	if len(s) <= limit {
		return s
	}
	cut := limit
	for cut > 0 && !utf8.RuneStart(s[cut]) {
		cut--
	}
	return s[:cut] + "…"
}

// File is the text of one configuration file: "key = value" as in rabbitmq.conf, or Erlang's terms as in rabbitmq.config and
// advanced.config. Name is for messages.
type File struct {
	Name    string
	Content []byte
}

// line is one setting with its position, or the error at that position.
type line struct {
	place
	Setting
	err   error
	terms bool // it is from a file with Erlang's terms
	// quoted is set if the value begins with a quotation mark that the syntax does not remove.
	quoted bool
	// replaces names a list whose earlier entries no longer count. Such a line has nothing else.
	replaces string
	// shovel is a static shovel. Such a line has nothing else but its place.
	shovel *parameter.StaticShovel
}

// place is a line of a file.
type place struct {
	file string
	line int
}
