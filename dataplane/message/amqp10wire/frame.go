package amqp10wire

import "fmt"

// The protocol headers.
const (
	HeaderAMQP = "AMQP\x00\x01\x00\x00"
	HeaderSASL = "AMQP\x03\x01\x00\x00"
)

const (
	// FrameHeadSize is the size of a frame's fixed header.
	FrameHeadSize = 8
	// MinFrameSize is the frame size that every peer must accept.
	MinFrameSize = 512
	// EmptyFrame keeps an idle connection alive.
	EmptyFrame = "\x00\x00\x00\x08\x02\x00\x00\x00"
)

// FrameHead is the decoded fixed header of a frame.
type FrameHead struct {
	Channel uint16
	// Size is the number of octets after the fixed header. The first Extension of them are an extended header, which is ignored.
	Size, Extension int
}

// ParseFrameHead reads FrameHeadSize octets, and refuses a frame that is larger than limit. The header has the frame's size (four octets),
// the offset of its body in words of four octets, its type (0 for AMQP, 1 for SASL), and the channel (two octets).
func ParseFrameHead(b []byte, limit uint32) (FrameHead, error) {
	switch size, offset := bigEndian.Uint32(b), 4*uint32(b[4]); {
	case size > limit:
		return FrameHead{}, fmt.Errorf("a frame has %d bytes, and the limit is %d", size, limit)
	case offset < FrameHeadSize || offset > size:
		return FrameHead{}, fmt.Errorf("the body of a frame of %d bytes cannot begin at byte %d", size, offset)
	case b[5] > 1:
		return FrameHead{}, fmt.Errorf("a frame has the unknown type %d", b[5])
	default:
		return FrameHead{bigEndian.Uint16(b[6:]), int(size - FrameHeadSize), int(offset - FrameHeadSize)}, nil
	}
}

// AppendFrame encodes a frame without its payload. payload is the number of octets that the caller appends.
func AppendFrame(b []byte, channel uint16, p Performative, payload int) []byte {
	start, d, frameType := len(b), p.Described(), byte(0)
	if kindOf(d.Descriptor) >= KindSASLMechanisms {
		frameType = 1
	}
	b = Append(bigEndian.AppendUint16(append(b, 0, 0, 0, 0, 2, frameType), channel), d)
	bigEndian.PutUint32(b[start:], uint32(len(b)-start+payload))
	return b
}

// ParseFrame reads the body of a frame. The result aliases b.
func ParseFrame(b []byte) (p Performative, payload []byte, err error) {
	v, payload, err := Decode(b)
	if err != nil {
		return nil, nil, err
	}
	// The numbers below are the positions of the fields in the performative's list. A field that cannot be read sets err.
	switch c := compositeOf(v, &err); c.kind {
	case KindTransfer:
		p = readTransfer(c)
	case KindDisposition:
		p = readDisposition(c)
	case KindFlow:
		p = readFlow(c)
	case KindAttach:
		p = readAttach(c)
	case KindDetach:
		p = &Detach{required[uint32](c, 0), orZero[bool](c, 1), readError(c.nested(2))}
	case KindBegin:
		p = readBegin(c)
	case KindEnd:
		p = &End{readError(c.nested(0))}
	case KindOpen:
		p = readOpen(c)
	case KindClose:
		p = &Close{readError(c.nested(0))}
	case KindSASLInit:
		p = &SASLInit{required[Symbol](c, 0), orZero[[]byte](c, 1)}
	case KindSASLResponse:
		p = &SASLInit{Response: required[[]byte](c, 0)}
	case KindSASLMechanisms, KindSASLChallenge, KindSASLOutcome:
		p = v.(Described)
	default:
		c.fail("a frame does not begin with a performative")
	}
	return p, payload, err
}
