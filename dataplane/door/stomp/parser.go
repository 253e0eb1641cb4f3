package stomp

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"math"
	"strings"

	"warren/dataplane/door/incoming"
)

// The limits of a frame, in addition to Config.MaxFrame (docs/reference/limits.md).
const (
	// maxHead limits the command and the headers, in bytes, so that the resulting properties fit into a frame of AMQP 0-9-1.
	maxHead    = 64 << 10
	maxHeaders = 256
	// readSize is the size of the read buffer. It is small because there may be very many connections that send little.
	readSize = 8 << 10
)

// malformed is the error for input after which the frame boundaries are lost.
type malformed string

func (m malformed) Error() string { return string(m) }

// tooLarge is the error for an oversized body. Its value is the size that was read or announced.
type tooLarge int64

func (t tooLarge) Error() string { return fmt.Sprintf("a body of %d bytes is too large", int64(t)) }

// parser splits a stream into frames. It allocates memory only as the bytes arrive, not for a size that a client merely announces.
type parser struct {
	in       *bufio.Reader
	maxFrame int64
	maxBody  int64
	bodies   *incoming.Account // accounts for the memory of bodies that are still arriving

	head     []byte
	headSize int64
}

// readHead reads a frame's command and headers. Their strings share one buffer, so a caller that keeps one must clone it.
func (p *parser) readHead(f *frame) error {
	if err := p.skipHeartBeats(); err != nil {
		return err
	}
	p.head = p.head[:0]
	for lineStart, done := 0, false; !done; {
		part, err := p.in.ReadSlice('\n')
		p.head = append(p.head, part...)
		if len(p.head) > maxHead {
			return malformed(fmt.Sprintf("the command and the headers of a frame have more than %d bytes", maxHead))
		}
		switch line := p.head[lineStart:]; {
		case errors.Is(err, bufio.ErrBufferFull):
		case err != nil:
			return unexpected(err)
		default:
			done, lineStart = len(line) == 1 || len(line) == 2 && line[0] == '\r', len(p.head) // an empty line ends the headers
		}
	}
	text := string(p.head)
	p.headSize = int64(len(text))
	if cap(p.head) > readSize {
		p.head = nil
	}
	return parseHead(f, text)
}

// skipHeartBeats skips heart-beats, and the NULs that some clients send between frames.
func (p *parser) skipHeartBeats() error {
	for {
		c, err := p.in.ReadByte()
		if err != nil {
			return err
		}
		if c != '\n' && c != '\r' && c != 0 {
			return p.in.UnreadByte()
		}
	}
}

func unexpected(err error) error {
	if errors.Is(err, io.EOF) {
		return io.ErrUnexpectedEOF
	}
	return err
}

// parseHead parses the command and the header lines, up to an empty line. Its errors quote no input, because a line may hold a password.
func parseHead(f *frame, text string) error {
	clear(f.headers)
	*f = frame{headers: f.headers[:0]}
	lines := 0
	for line := range strings.Lines(text) {
		line = strings.TrimSuffix(line[:len(line)-1], "\r")
		lines++
		if lines == 1 {
			f.command = line
			continue
		}
		if line == "" {
			break
		}
		if lines > maxHeaders+1 {
			return malformed(fmt.Sprintf("a frame has more than %d headers", maxHeaders))
		}
		name, value, ok := strings.Cut(line, ":")
		if !ok {
			return malformed(fmt.Sprintf("line %d of a frame is no header: it has no colon", lines))
		}
		name, nameOK := unescape(name)
		value, valueOK := unescape(value)
		if !(nameOK && valueOK) && f.command != "CONNECT" { // the standard has no escapes in that frame
			return malformed(fmt.Sprintf(`line %d of a frame has an unknown escape: write a backslash as \\`, lines))
		}
		if _, repeated := f.header(name); !repeated {
			f.headers = append(f.headers, header{name, value})
		}
	}
	return nil
}

// unescape decodes a header's name or value. For an unknown escape it returns the text unchanged, and false.
func unescape(text string) (plain string, ok bool) {
	if !strings.Contains(text, `\`) {
		return text, true
	}
	b := make([]byte, 0, len(text))
	for i := 0; i < len(text); i++ {
		if text[i] != '\\' {
			b = append(b, text[i])
			continue
		}
		i++
		if i == len(text) {
			return text, false
		}
		which := strings.IndexByte(`cnr\`, text[i])
		if which < 0 {
			return text, false
		}
		b = append(b, ":\n\r\\"[which])
	}
	return string(b), true
}

// readBody reads the rest of the frame. Only a SEND has a body; that of another frame is thrown away.
func (p *parser) readBody(f *frame) (err error) {
	most := min(p.maxBody, p.maxFrame-p.headSize-1) // the frame's final NUL takes one byte
	text, counted := f.header("content-length")
	if f.command != "SEND" || !counted {
		f.body, err = p.readUntilNUL(most, f.command == "SEND")
		return err
	}
	size, err := parseClamped("content-length", text, -1, math.MaxInt64)
	switch {
	case err != nil || size < 0:
		return malformed("content-length is not a number of bytes")
	case size > most:
		return tooLarge(size)
	}
	f.body, err = p.readCounted(size)
	return err
}

// peekBuffered returns the buffered input, and blocks while there is none.
func (p *parser) peekBuffered() ([]byte, error) {
	if _, err := p.in.Peek(1); err != nil {
		return nil, unexpected(err)
	}
	return p.in.Peek(p.in.Buffered())
}

// readUntilNUL reads a body of at most most bytes that ends with a NUL. Unless keep is set, the body is discarded.
func (p *parser) readUntilNUL(most int64, keep bool) (body []byte, err error) {
	var unfinished *incoming.Body
	defer func() { unfinished.Free() }()
	for size := int64(0); ; {
		part, err := p.peekBuffered()
		if err != nil {
			return nil, err
		}
		taken, end := len(part), bytes.IndexByte(part, 0)
		if end >= 0 {
			part, taken = part[:end], end+1
		}
		size += int64(len(part))
		if size > most {
			return nil, tooLarge(size)
		}
		// A body that is complete in the read buffer is simply copied. Any other is collected in unfinished, whose memory is accounted for.
		if keep && end < 0 && unfinished == nil {
			unfinished = p.bodies.Begin(incoming.UnknownSize)
		}
		if unfinished != nil {
			if err = unfinished.Append(part); err == nil && end >= 0 {
				body, err = unfinished.Take()
			}
		} else if keep {
			body = append(body, part...)
		}
		if err != nil {
			return nil, err
		}
		if _, err := p.in.Discard(taken); err != nil || end >= 0 {
			return body, err
		}
	}
}

// readCounted reads a body whose size content-length has given, and the NUL after it.
func (p *parser) readCounted(size int64) (body []byte, err error) {
	if size <= readSize {
		body = make([]byte, size)
		_, err = io.ReadFull(p.in, body)
	} else {
		body, err = p.bodies.Read(p.in, size)
	}
	if err != nil {
		return nil, unexpected(err)
	}
	end, err := p.in.ReadByte()
	if err == nil && end != 0 {
		return nil, malformed("the body is longer than content-length says: it counts bytes, not characters")
	}
	return body, unexpected(err)
}
