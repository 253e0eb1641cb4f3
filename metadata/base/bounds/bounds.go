// Package bounds holds the limits on what users define and send, so that AMQP, the HTTP API, the tools and imports all refuse the same
// input. docs/reference/limits.md lists them for operators.
//
// The limits apply to new input only. What is already stored is never checked against them.
package bounds

import (
	"fmt"
	"strconv"
	"strings"
	"unicode/utf8"
)

// Sizes in bytes, and counts.
const (
	// MaxShortName is the longest name of a queue or an exchange, and the longest routing key: an AMQP short string.
	MaxShortName = 255
	// Name is the longest name of anything else: a virtual host, user, tag, policy or parameter.
	Name = 1024
	// MaxTags is the most tags of a user or a virtual host.
	MaxTags = 256
	// MaxText is the longest description, password hash or policy definition.
	MaxText = 64 << 10
	// MaxPattern is the longest regular expression.
	MaxPattern = 32 << 10
	// MaxArguments is the largest encoded argument table: what fits into a frame of the default size.
	MaxArguments = 128 << 10
	// MaxArgumentValues is the most values in an argument table or in a client's properties, nested ones included.
	MaxArgumentValues = 1024
	// MaxDocument is the largest JSON text of one object: a request, a parameter's value, an entry in a file of definitions.
	MaxDocument = 1 << 20
	// MaxDocumentValues is the most values in such a text.
	MaxDocumentValues = 20_000
	// MaxDepth is how deep JSON may nest. AMQP tables nest 32 deep, and a file of definitions puts them 3 levels down.
	MaxDepth = 40
)

// Error reports input beyond a limit.
type Error struct {
	What  string // the input, such as "the pattern"
	Unit  string // such as "bytes"
	Limit int
}

// Error implements error.
func (e *Error) Error() string {
	return fmt.Sprintf("%s has more than %d %s, which is the limit", e.What, e.Limit, e.Unit)
}

// CheckLength returns an *Error if text is longer than most bytes.
func CheckLength[T ~string | ~[]byte](what string, text T, most int) error {
	if len(text) > most {
		return &Error{What: what, Unit: "bytes", Limit: most}
	}
	return nil
}

// Clip shortens text to about most bytes, for messages that quote what a user sent.
func Clip(text string, most int) string {
	if len(text) <= most {
		return text
	}
	return fmt.Sprintf("%s… (%d more bytes)", strings.ToValidUTF8(text[:most], ""), len(text)-most)
}

// ClipForLog is Clip for text that a log will quote. A byte that may need an escape counts with the length of the longest one, so that
// the result takes about most bytes in the log, whatever characters a client has chosen.
func ClipForLog(text string, most int) string {
	const longestEscape = len(`\u0000`)
	size := 0
	for at, r := range text {
		switch {
		case r == '"' || r == '\\' || r == '\n':
			size += 2
		case r == utf8.RuneError || !strconv.IsPrint(r):
			size += max(longestEscape, 3*utf8.RuneLen(r))
		default:
			size += utf8.RuneLen(r)
		}
		if size > most {
			return Clip(text, at)
		}
	}
	return text
}

// ClipLoginName shortens the name that a client has given in a login, for logs and errors. Anybody can send one.
func ClipLoginName(name string) string { return ClipForLog(name, MaxShortName) }
