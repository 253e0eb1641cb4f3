package codec

import (
	"encoding/binary"
	"fmt"
	"io"
	"strings"

	"warren/dataplane/door"
	"warren/dataplane/message/field"
)

// Packet is a frame with its payload, which is valid until the next frame is read.
type Packet struct {
	Frame
	Body []byte
}

// ReadPacket reads the next frame with its payload.
func ReadPacket(r *FrameReader) (p Packet, err error) {
	if p.Frame, err = r.Next(); err == nil {
		p.Body, err = r.Payload(p.Frame)
	}
	return p, err
}

// PacketOf encodes a method as a packet. The packet's Size stays 0, so callers must use the length of Body.
func PacketOf(channel uint16, m Method) Packet {
	return Packet{Frame{Type: FrameMethod, Channel: channel}, m.Append(nil)}
}

// Method returns the ID of the packet's method, or 0 if it is no method frame.
func (p Packet) Method() uint32 {
	if p.Type != FrameMethod || len(p.Body) < 4 {
		return 0
	}
	return binary.BigEndian.Uint32(p.Body)
}

// Is reports whether the packet holds a well-formed method of m's type, and decodes it into m.
func (p Packet) Is(m Method) bool {
	if p.Method() != m.ID() {
		return false
	}
	d := field.Decoder{Rest: p.Body[4:]}
	m.Decode(&d)
	return d.Err == nil
}

// ExchangeMethods is a step of a client's handshake: it sends methods and reads the answer into want. A refusal is an *Error.
func ExchangeMethods(w io.Writer, r *FrameReader, want Method, send ...Method) error {
	for _, m := range send {
		if _, err := w.Write(AppendMethodFrame(nil, 0, m)); err != nil {
			return fmt.Errorf("send %s: %w", m.Name(), err)
		}
	}
	for {
		p, err := ReadPacket(r)
		var refusal ConnectionClose
		switch {
		case err != nil:
			return fmt.Errorf("wait for %s: %w", want.Name(), err)
		case p.Is(want):
			return nil
		case p.Is(&refusal):
			return RemoteError(refusal.ReplyCode, refusal.ReplyText)
		case p.Type != FrameHeartbeat:
			return fmt.Errorf("wait for %s: unexpected frame", want.Name())
		}
	}
}

// RemoteError turns another broker's reply code and text into an error. It removes the code's name from the text, because
// door.Error adds that name again.
func RemoteError(code uint16, text string) *door.Error {
	return &door.Error{Code: code, Text: strings.TrimPrefix(text, door.CodeName(code)+" - ")}
}
