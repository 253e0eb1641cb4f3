package codec

import (
	"bufio"
	"encoding/binary"
	"io"

	"warren/dataplane/door"
	"warren/dataplane/message/field"
)

// Frame types and sizes (AMQP 0-9-1 section 4.2.3).
const (
	FrameMethod    = 1
	FrameHeader    = 2
	FrameBody      = 3
	FrameHeartbeat = 8
	FrameEnd       = 0xCE

	FrameOverhead    = 8    // header and end octet
	FrameMinSize     = 4096 // the least a peer may negotiate
	InitialFrameMax  = 8192 // before tune-ok
	BasicClass       = 60
	HeaderFixed      = 12 // class, weight, body size
	ProtocolHeader   = "AMQP\x00\x00\x09\x01"
	DefaultFrameMax  = 131072
	HeartbeatPayload = "\x08\x00\x00\x00\x00\x00\x00\xCE"
)

// Frame is one frame's header; its payload has not been read yet.
type Frame struct {
	Type    uint8
	Channel uint16
	Size    uint32
}

// FrameReader cuts a stream into frames. It allocates at most Max octets, and only for a frame that announces that size.
type FrameReader struct {
	In  *bufio.Reader
	Max uint32 // frame-max
	buf []byte
	hdr [7]byte
}

// Next reads a frame's header. It refuses an unknown type and a size above Max before anything is allocated. The caller must then
// read the payload with Payload or Into.
func (r *FrameReader) Next() (Frame, error) {
	if _, err := io.ReadFull(r.In, r.hdr[:]); err != nil {
		return Frame{}, err
	}
	f := Frame{Type: r.hdr[0], Channel: binary.BigEndian.Uint16(r.hdr[1:]), Size: binary.BigEndian.Uint32(r.hdr[3:])}
	switch f.Type {
	case FrameMethod, FrameHeader, FrameBody, FrameHeartbeat:
	default:
		return f, door.Errorf(door.FrameError, "type %d, octets = <<>>: {invalid_frame_type,%d}", f.Type, f.Type)
	}
	// By the standard, frame-max includes FrameOverhead. Several client libraries forget that, and RabbitMQ allows for their mistake.
	if f.Size > r.Max {
		return f, door.Errorf(door.FrameError, "type %d, all octets = <<>>: {frame_too_large,%d,%d}", f.Type, f.Size, r.Max-FrameOverhead)
	}
	return f, nil
}

// Payload reads f's payload into a buffer that is valid until the next call.
func (r *FrameReader) Payload(f Frame) ([]byte, error) {
	if uint32(cap(r.buf)) < f.Size {
		r.buf = make([]byte, f.Size)
	}
	b := r.buf[:f.Size]
	if err := r.Into(f, b); err != nil {
		return nil, err
	}
	return b, nil
}

// Into reads f's payload into b, which must have the payload's size, and then checks the end octet.
func (r *FrameReader) Into(f Frame, b []byte) error {
	if _, err := io.ReadFull(r.In, b); err != nil {
		return noEOF(err)
	}
	end, err := r.In.ReadByte()
	if err != nil {
		return noEOF(err)
	}
	if end != FrameEnd {
		return door.Errorf(door.FrameError, "type %d, octets = <<>>: {invalid_frame_end_marker,%d}", f.Type, end)
	}
	return nil
}

// noEOF turns io.EOF into io.ErrUnexpectedEOF, because a stream must not end in the middle of a frame.
func noEOF(err error) error {
	if err == io.EOF {
		return io.ErrUnexpectedEOF
	}
	return err
}

// OpenFrame appends a frame header whose size is still 0. The caller appends the payload and calls CloseFrame.
func OpenFrame(b []byte, typ uint8, channel uint16) []byte {
	return append(b, typ, byte(channel>>8), byte(channel), 0, 0, 0, 0)
}

// OpenBodyFrame begins a frame whose size is known. Its part of the body and FrameEnd must follow.
func OpenBodyFrame(b []byte, channel uint16, size int) []byte {
	return binary.BigEndian.AppendUint32(append(b, FrameBody, byte(channel>>8), byte(channel)), uint32(size))
}

// CloseFrame ends the frame that OpenFrame has begun at b[start]: it fills in the size, and appends the end octet.
func CloseFrame(b []byte, start int) []byte {
	binary.BigEndian.PutUint32(b[start+3:], uint32(len(b)-start-7))
	return append(b, FrameEnd)
}

// AppendMethodFrame appends a whole frame that carries m.
func AppendMethodFrame(b []byte, channel uint16, m Method) []byte {
	start := len(b)
	return CloseFrame(m.Append(OpenFrame(b, FrameMethod, channel)), start)
}

// AppendHeaderFrame appends the content header for a body of size octets. properties are the flags and the list as the publisher
// sent them; nil means that there are none.
func AppendHeaderFrame(b []byte, channel uint16, size int, properties []byte) []byte {
	start := len(b)
	b = OpenFrame(b, FrameHeader, channel)
	b = append(b, 0, BasicClass, 0, 0)
	b = field.AppendLonglong(b, uint64(size))
	if len(properties) < 2 {
		b = append(b, 0, 0)
	} else {
		b = append(b, properties...)
	}
	return CloseFrame(b, start)
}

// Method is one AMQP method. All implementations are generated into spec_gen.go.
type Method interface {
	ID() uint32
	Name() string
	Append(b []byte) []byte  // class id, method id and arguments
	Decode(d *field.Decoder) // the arguments
}

// LargestFrame is the size of the largest frame that a node reads from another broker. RabbitMQ sends a content header in one
// frame, whatever frame_max is.
const LargestFrame = 16 << 20
