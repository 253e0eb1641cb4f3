package stomp

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
)

type header struct{ name, value string }

// frame is one STOMP frame. Its header names are unique: if a client repeats a header, the first one counts.
type frame struct {
	command string
	headers []header
	body    []byte
}

func (f *frame) header(name string) (value string, present bool) {
	for _, h := range f.headers {
		if h.name == name {
			return h.value, true
		}
	}
	return "", false
}

func (f *frame) text(name, otherwise string) string {
	if value, present := f.header(name); present {
		return value
	}
	return otherwise
}

// flag reads a boolean header. As in RabbitMQ, a value that is no boolean counts as absent.
func (f *frame) flag(name string, otherwise bool) bool { return boolean(f.text(name, ""), otherwise) }

// boolean parses true and false, and also True and False, which Python clients write. 1 does not mean true, because a transient MESSAGE
// carries persistent:1.
func boolean(value string, otherwise bool) bool {
	switch value {
	case "true", "True":
		return true
	case "false", "False":
		return false
	}
	return otherwise
}

func isBoolean(value string) bool { return boolean(value, true) == boolean(value, false) }

// parseClamped parses an integer header, and clamps it to the range from least to most, because RabbitMQ accepts any integer.
func parseClamped(name, value string, least, most int64) (int64, error) {
	n, err := strconv.ParseInt(strings.TrimSpace(value), 10, 64)
	if err != nil && !errors.Is(err, strconv.ErrRange) {
		return 0, invalidHeader(name, value, fmt.Sprintf("a number from %d to %d", least, most))
	}
	return min(max(n, least), most), nil
}

// softError is a non-fatal error in one frame, which is answered with an ERROR frame. As in RabbitMQ, the connection stays open.
type softError struct {
	message, detail string
	// reason is sent as an extra header, with information that RabbitMQ's detail text lacks.
	reason string
}

func (c *softError) Error() string {
	return strings.TrimSuffix(c.message+": "+strings.TrimSpace(c.detail)+": "+c.reason, ": ")
}

func softErrorf(message, format string, args ...any) *softError {
	return &softError{message: message, detail: fmt.Sprintf(format, args...)}
}

func invalidHeader(name, value, want string) *softError {
	return softErrorf("Invalid header", "'%s' must be %s, not %.80q\n", name, want, value)
}

// errorFrame builds an ERROR frame with RabbitMQ's headers, followed by more.
func errorFrame(message, detail string, more ...header) *frame {
	headers := []header{{"message", message}, {"content-type", "text/plain"}, {"version", supportedVersions}}
	return &frame{command: "ERROR", headers: append(headers, more...), body: []byte(detail)}
}

func receiptFrame(id string) *frame {
	return &frame{command: "RECEIPT", headers: []header{{"receipt-id", id}}}
}

// frameEnd ends a frame. As in RabbitMQ, a line feed follows the NUL.
const frameEnd = "\x00\n"

// appendHead encodes a frame's command and headers.
func (f *frame) appendHead(b []byte) []byte {
	b = append(append(b, f.command...), '\n')
	for _, h := range f.headers {
		b = append(appendEscaped(b, h.name), ':')
		b = append(appendEscaped(b, h.value), '\n')
	}
	if len(f.body) > 0 {
		b = strconv.AppendInt(append(b, "content-length:"...), int64(len(f.body)), 10)
		b = append(b, '\n')
	}
	return append(b, '\n')
}

// appendEscaped escapes a header's name or value. Like RabbitMQ, it does so in every version of STOMP.
func appendEscaped(b []byte, text string) []byte {
	for i := range len(text) {
		switch c := text[i]; c {
		case ':':
			b = append(b, `\c`...)
		case '\\':
			b = append(b, `\\`...)
		case '\n':
			b = append(b, `\n`...)
		case '\r':
			b = append(b, `\r`...)
		case 0: // NUL has no escape, and clients would treat it as the end of the frame
			b = append(b, "\uFFFD"...)
		default:
			b = append(b, c)
		}
	}
	return b
}
