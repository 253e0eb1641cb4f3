package gm

import "warren/dataplane/base/fastmsgpack"

// wireVersion is the version of the wire format, which the package documentation describes. This file has the encoders.

const wireVersion = 1

// frameType is the second field of every frame. The package documentation lists the fields of each type.
type frameType uint8

const (
	frameData     frameType = 1
	frameFragment frameType = 2
	frameProgress frameType = 3
	frameStable   frameType = 4
	frameCredit   frameType = 5
	frameResume   frameType = 6
	frameStart    frameType = 7
	frameClosing  frameType = 8
	frameBatch    frameType = 9
)

// classClosed marks SenderClosed, the message that announces the last number of a sender that has left, among the Data frames. Users never
// see it as a class.
const classClosed Class = 3

// Limits and sizes of the parts of a frame.
const (
	maxNode    = 255  // bytes of a node's name
	maxSenders = 4096 // members and senders in one frame
	headBytes  = 64   // room for a frame's fixed fields when a sender is named by index

	batchBytes = 64 << 10 // most bytes of bodies in one Batch
	maxBatch   = 1024     // most messages in one Batch

	noCopyBytes = 1 << 10 // size at which a body is referred to instead of copied into a frame
)

func appendHead(b []byte, t frameType, view uint64) []byte {
	return fastmsgpack.AppendUint(append(b, wireVersion, byte(t)), view)
}

func appendMember(b []byte, m Member) []byte {
	b = fastmsgpack.AppendArray(b, 3)
	b = fastmsgpack.AppendString(b, m.Node)
	b = fastmsgpack.AppendUint(b, m.Incarnation)
	return fastmsgpack.AppendUint(b, m.JoinIndex)
}

// appendRef appends a reference to a sender: its index in the view, or its full identity if it is not in the view.
func appendRef(b []byte, s *sender) []byte {
	if s.index >= 0 {
		return fastmsgpack.AppendUint(b, uint64(s.index))
	}
	return appendMember(b, s.id)
}

// refBytes is how much room appendRef needs beyond headBytes.
func refBytes(s *sender) int {
	if s.index >= 0 {
		return 0
	}
	return 24 + len(s.id.Node) // 24 covers the headers and the two numbers of a member
}

// encodeData encodes a message as a Data frame, which every hop of the view can forward unchanged. alias is the body within that frame.
func encodeData(view uint64, s *sender, num uint64, c Class, body []byte) (frame, alias []byte) {
	b := append(dataHead(view, s, num, c, len(body), len(body)), body...)
	return b, b[len(b)-len(body) : len(b) : len(b)]
}

// dataHead encodes a Data frame up to its body of size bytes. The buffer has spare capacity for room more bytes.
func dataHead(view uint64, s *sender, num uint64, c Class, size, room int) []byte {
	b := appendHead(make([]byte, 0, headBytes+refBytes(s)+room), frameData, view)
	b = appendRef(b, s)
	b = fastmsgpack.AppendUint(b, num)
	b = fastmsgpack.AppendUint(b, uint64(c))
	return fastmsgpack.AppendBytesHeader(b, size)
}

// encodeBatch encodes n consecutive log entries of one sender, beginning with e, as one Batch frame. The frame consists of frame followed
// by the parts in rest. Large bodies (noCopyBytes) and tails, the rest of a payload from Group.BroadcastParts, are parts of their own, and
// are not copied.
func encodeBatch(view uint64, e *entry, n int) (frame []byte, rest [][]byte) {
	size, large := headBytes+refBytes(e.s), 0
	for x, i := e, 0; i < n; x, i = x.next, i+1 {
		size += 6 // the class, and the longest length prefix of a body
		if len(x.payload) < noCopyBytes {
			size += len(x.payload)
		} else {
			large++
		}
		if len(x.tail) > 0 {
			large++
		}
	}
	b := appendHead(make([]byte, 0, size), frameBatch, view)
	b = appendRef(b, e.s)
	b = fastmsgpack.AppendUint(b, e.num)
	b = fastmsgpack.AppendArray(b, 2*n)
	var parts [][]byte
	if large > 0 {
		parts = make([][]byte, 0, 2*large+1)
	}
	for x, i := e, 0; i < n; x, i = x.next, i+1 {
		b = fastmsgpack.AppendBytesHeader(append(b, byte(x.class)), x.len())
		if len(x.payload) < noCopyBytes {
			b = append(b, x.payload...)
		} else {
			parts = append(parts, b, x.payload)
			b = b[len(b):] // the next part continues in the same buffer
		}
		if len(x.tail) > 0 {
			parts = append(parts, b, x.tail)
			b = b[len(b):]
		}
	}
	if len(parts) == 0 {
		return b, nil
	}
	if len(b) > 0 {
		parts = append(parts, b)
	}
	return parts[0], parts[1:]
}

// fragmentHead encodes a Fragment frame up to its piece of size bytes.
func fragmentHead(view uint64, e *entry, offset, size int) []byte {
	b := appendHead(make([]byte, 0, headBytes+refBytes(e.s)), frameFragment, view)
	b = appendRef(b, e.s)
	b = fastmsgpack.AppendUint(b, e.num)
	b = fastmsgpack.AppendUint(b, uint64(e.class))
	b = fastmsgpack.AppendUint(b, uint64(e.len()))
	b = fastmsgpack.AppendUint(b, uint64(offset))
	return fastmsgpack.AppendBytesHeader(b, size)
}

// encodeClosed is the payload of SenderClosed.
func encodeClosed(m Member, last uint64) []byte {
	return fastmsgpack.AppendUint(appendMember(make([]byte, 0, 32+len(m.Node)), m), last)
}
