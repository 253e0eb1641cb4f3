package stomp

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
)

type header struct{ name, value string }

// frame has each header once: of those that a client repeats, the first counts.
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

// flag reads a boolean header. As in RabbitMQ, one with another value counts as absent.
func (f *frame) flag(name string, otherwise bool) bool { return boolean(f.text(name, ""), otherwise) }

// boolean also knows True and False, which clients in Python write. 1 is not true: persistent:1 is what a transient MESSAGE says.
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

// nearest reads the value of a header for which RabbitMQ takes any integer.
func nearest(name, value string, least, most int64) (int64, error) {
	n, err := strconv.ParseInt(strings.TrimSpace(value), 10, 64)
	if err != nil && !errors.Is(err, strconv.ErrRange) {
		return 0, invalidHeader(name, value, fmt.Sprintf("a number from %d to %d", least, most))
	}
	return min(max(n, least), most), nil
}

// complaint is an ERROR frame about one frame. As in RabbitMQ, the connection goes on after it.
type complaint struct {
	message, detail string
	// reason is a header of its own, for what RabbitMQ's detail leaves out.
	reason string
}

func (c *complaint) Error() string {
	return strings.TrimSuffix(c.message+": "+strings.TrimSpace(c.detail)+": "+c.reason, ": ")
}

func complain(message, format string, args ...any) *complaint {
	return &complaint{message: message, detail: fmt.Sprintf(format, args...)}
}

func invalidHeader(name, value, want string) *complaint {
	return complain("Invalid header", "'%s' must be %s, not %.80q\n", name, want, value)
}

// errorFrame has RabbitMQ's headers, and then those that are given.
func errorFrame(message, detail string, more ...header) *frame {
	headers := []header{{"message", message}, {"content-type", "text/plain"}, {"version", supportedVersions}}
	return &frame{command: "ERROR", headers: append(headers, more...), body: []byte(detail)}
}

func receiptFrame(id string) *frame {
	return &frame{command: "RECEIPT", headers: []header{{"receipt-id", id}}}
}

// frameEnd has a line end behind the NUL, as RabbitMQ's frames have.
const frameEnd = "\x00\n"

// appendHead encodes all of a frame that comes before its body.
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

// appendEscaped escapes in every version, as RabbitMQ does.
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
		case 0: // it has no escape, and clients would take what follows for a frame of its own
			b = append(b, "\uFFFD"...)
		default:
			b = append(b, c)
		}
	}
	return b
}
