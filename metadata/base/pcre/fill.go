package pcre

import (
	"fmt"
	"strings"
)

// Fill replaces placeholders in a pattern with values that match only themselves. The keys of values are the placeholders with their
// delimiters, such as {username}; none may be the beginning of another. Fill also works inside a class of characters, between \Q and \E,
// and under the option x, where regexp.QuoteMeta would change the meaning of a value. Topic permissions and LDAP queries use Fill, so that
// a user's name such as ".*" cannot widen a permission.
func Fill(pattern string, values map[string]string) string {
	var out strings.Builder
	quoted := false // between \Q and \E
	for pattern != "" {
		size := 1
		if placeholder, found := placeholderAt(pattern, values); found {
			size = len(placeholder)
			if quoted {
				out.WriteString(`\E` + literal(values[placeholder]) + `\Q`)
			} else {
				out.WriteString(literal(values[placeholder]))
			}
			pattern = pattern[size:]
			continue
		}
		switch {
		case strings.HasPrefix(pattern, `\E`):
			quoted, size = false, 2
		case quoted:
		case strings.HasPrefix(pattern, `\Q`):
			quoted, size = true, 2
		case pattern[0] == '\\': // the escaped character begins neither an escape nor a placeholder
			size = min(2, len(pattern))
		}
		out.WriteString(pattern[:size])
		pattern = pattern[size:]
	}
	return out.String()
}

// placeholderAt returns the placeholder with which a pattern begins.
func placeholderAt(pattern string, values map[string]string) (string, bool) {
	for placeholder := range values {
		if strings.HasPrefix(pattern, placeholder) {
			return placeholder, true
		}
	}
	return "", false
}

// literal writes each byte other than a letter as a hexadecimal escape. That includes digits, which could extend a preceding escape.
func literal(value string) string {
	var out strings.Builder
	for _, b := range []byte(value) {
		if 'a' <= b && b <= 'z' || 'A' <= b && b <= 'Z' {
			out.WriteByte(b)
		} else {
			fmt.Fprintf(&out, `\x%02x`, b)
		}
	}
	return out.String()
}
