package selection

import (
	"bytes"
	"strconv"
	"strings"
	"unicode/utf16"
	"unicode/utf8"

	"warren/dataplane/message/amqp10text"
)

const (
	// textWindow is how much of a body is unescaped at a time.
	textWindow = 64 << 10
	// longestValue is how many bytes of an AMQP 1.0 value are decoded. Strings beyond that are still found, because the raw body is
	// searched too.
	longestValue = 1 << 20
)

// reads reports whether the body contains a text once it is decoded as an application would decode it: with JSON escapes resolved, or as a
// value of AMQP 1.0.
func (c *content) reads(text string) bool {
	body := c.Body
	if value, ok := amqp10text.Body(c.Properties, body[:min(len(body), longestValue)]); ok && contains([]byte(value), text) {
		return true
	}
	return bytes.IndexByte(body, '\\') >= 0 && contains(body, text)
}

// contains searches body for a text, both literally and with JSON escapes resolved.
func contains(body []byte, text string) bool {
	if bytes.Contains(body, []byte(text)) {
		return true
	}
	var window []byte
	for len(body) > 0 {
		window, body = appendUnescaped(window, body)
		if bytes.Contains(window, []byte(text)) {
			return true
		}
		window = append(window[:0], window[max(0, len(window)-len(text)):]...) // keeps an overlap, for a text that spans two windows
	}
	return false
}

// appendUnescaped appends input to window with JSON escapes resolved, until the window is full, and returns the rest of the input.
func appendUnescaped(window, in []byte) (_, rest []byte) {
	for len(in) > 0 && len(window) < textWindow {
		plain, _, _ := bytes.Cut(in[:min(len(in), textWindow)], []byte{'\\'})
		window, in = append(window, plain...), in[len(plain):]
		if len(plain) == 0 {
			r, size := unescape(in)
			window, in = utf8.AppendRune(window, r), in[size:]
		}
	}
	return window, in
}

// unescape decodes the JSON escape at the beginning of in. A backslash that begins no escape stands for itself.
func unescape(in []byte) (r rune, size int) {
	if first, ok := codeUnit(in); ok {
		second, _ := codeUnit(in[codeUnitSize:])
		if pair := utf16.DecodeRune(first, second); pair != utf8.RuneError {
			return pair, 2 * codeUnitSize
		}
		return first, codeUnitSize
	}
	if len(in) > 1 {
		if i := strings.IndexByte(`"\/bfnrt`, in[1]); i >= 0 {
			return rune("\"\\/\b\f\n\r\t"[i]), 2
		}
	}
	return '\\', 1
}

const codeUnitSize = len(`\u0000`)

// codeUnit decodes an escape of the form \uXXXX at the beginning of in.
func codeUnit(in []byte) (rune, bool) {
	if len(in) < codeUnitSize || in[0] != '\\' || in[1] != 'u' {
		return 0, false
	}
	n, err := strconv.ParseUint(string(in[2:codeUnitSize]), 16, 16)
	return rune(n), err == nil
}
