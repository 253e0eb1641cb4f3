package link

import (
	"encoding/binary"
	"fmt"
	"io"
	"slices"
	"sync"

	"warren/dataplane/link/fair"
)

// This file reads and writes the frames of a link. A frame has a header, which is a length (4 bytes, big-endian, counting the kind and the
// body) and the kind (1 byte), and then its body. A frame may also travel in pieces, between which other frames can pass. Each piece begins
// with a varint, the "stream", which says to which frame the piece belongs. The first piece also gives that frame's kind and total size.

const (
	kindKeepalive FrameKind = 0
	kindCall      FrameKind = 1
	kindAnswer    FrameKind = 2
	kindGoodbye   FrameKind = 3
	kindFirst     FrameKind = 4 // the first piece of a frame
	kindNext      FrameKind = 5 // another piece of it

	frameHeader = 5
	chunkSize   = 32 << 10 // size of the read buffer

	// maxStreams limits the frames that arrive in pieces at the same time.
	maxStreams = 1 << 16
)

// frameReader cuts a byte stream into frames. Each body gets memory of its own, because a queue may keep a message in it for a long time,
// and would otherwise keep a shared buffer alive. Small bodies are read in bulk and copied; large ones are read directly into their own
// memory.
type frameReader struct {
	r          io.Reader
	max        int // largest body
	bodies     *bodyPool
	buf        []byte
	start, end int                   // buf[start:end] is read but not yet consumed
	open       map[uint64]*openFrame // the frames that are arriving in pieces, by stream
	allocators sync.WaitGroup        // goroutines that allocate buffers for open; the reader's owner waits for them
}

// next returns the next complete frame. It fails with ErrFrame or ErrTooLarge on invalid bytes, and with io.EOF if the stream ends between
// frames.
func (f *frameReader) next() (FrameKind, []byte, error) {
	for {
		if err := f.fill(frameHeader); err != nil {
			return 0, nil, err
		}
		n := int64(binary.BigEndian.Uint32(f.buf[f.start:]))
		kind := FrameKind(f.buf[f.start+4])
		switch {
		case n < 1:
			return 0, nil, fmt.Errorf("%w: length 0", ErrFrame)
		case n-1 > int64(f.max):
			return 0, nil, fmt.Errorf("%w: %d bytes of kind %d, at most %d are allowed", ErrTooLarge, n-1, kind, f.max)
		}
		size := int(n) - 1
		if kind == kindFirst || kind == kindNext {
			if whole, body, err := f.piece(kind, size); body != nil || err != nil {
				return whole, body, err
			}
			continue
		}
		body, err := f.body(size)
		return kind, body, err
	}
}

// body reads the body of the frame whose header is at buf[start].
func (f *frameReader) body(size int) ([]byte, error) {
	if frameHeader+size > chunkSize/2 {
		body := f.bodies.take(size)
		f.start += frameHeader
		return body, f.read(body)
	}
	if err := f.fill(frameHeader + size); err != nil {
		return nil, err
	}
	from := f.start + frameHeader
	f.start = from + size
	return slices.Clip(slices.Clone(f.buf[from:f.start])), nil
}

// piece reads a piece of a frame into that frame's buffer, and returns the frame when it is complete.
func (f *frameReader) piece(kind FrameKind, size int) (FrameKind, []byte, error) {
	if err := f.fill(frameHeader + min(size, 2*binary.MaxVarintLen64+1)); err != nil {
		return 0, nil, err
	}
	head := f.buf[f.start+frameHeader : min(f.end, f.start+frameHeader+size)]
	stream, n := binary.Uvarint(head)
	if n <= 0 {
		return 0, nil, fmt.Errorf("%w: piece of an unnamed frame", ErrFrame)
	}
	o := f.open[stream]
	if kind == kindFirst {
		first, used, err := f.begin(head[n:])
		switch {
		case err != nil:
			return 0, nil, err
		case o != nil || len(f.open) >= maxStreams:
			return 0, nil, fmt.Errorf("%w: frame %d begins twice, or more than %d are incomplete", ErrFrame, stream, maxStreams)
		}
		if f.open == nil {
			f.open = map[uint64]*openFrame{}
		}
		o = first
		f.open[stream] = o
		n += used
	}
	size -= n
	if o == nil || size > o.size-o.got {
		return 0, nil, fmt.Errorf("%w: piece of %d bytes does not fit into frame %d", ErrFrame, size, stream)
	}
	f.start += frameHeader + n
	if err := f.read(o.room(size, &f.allocators)); err != nil {
		return 0, nil, err
	}
	if o.got < o.size {
		return 0, nil, nil
	}
	delete(f.open, stream)
	return o.kind, o.whole(), nil
}

// begin parses the kind and the total size in the first piece of a frame. used is how many bytes of head they take.
func (f *frameReader) begin(head []byte) (o *openFrame, used int, err error) {
	if len(head) == 0 {
		return nil, 0, fmt.Errorf("%w: first piece without a kind", ErrFrame)
	}
	size, n := binary.Uvarint(head[1:])
	switch {
	case n <= 0 || size == 0:
		return nil, 0, fmt.Errorf("%w: first piece without a size", ErrFrame)
	case size > uint64(f.max):
		return nil, 0, fmt.Errorf("%w: %d bytes of kind %d, at most %d are allowed", ErrTooLarge, size, head[0], f.max)
	case head[0] == byte(kindFirst) || head[0] == byte(kindNext):
		return nil, 0, fmt.Errorf("%w: nested piece", ErrFrame)
	}
	return &openFrame{kind: FrameKind(head[0]), size: int(size)}, 1 + n, nil
}

// fill reads until the buffer holds at least n contiguous bytes from start on. n is at most chunkSize/2.
func (f *frameReader) fill(n int) error {
	for f.end-f.start < n {
		if f.start+n > len(f.buf) || f.end == len(f.buf) {
			if f.buf == nil {
				f.buf = make([]byte, chunkSize)
			}
			f.end = copy(f.buf, f.buf[f.start:f.end])
			f.start = 0
		}
		got, err := f.r.Read(f.buf[f.end:])
		f.end += got
		if err != nil && f.end-f.start < n {
			if err == io.EOF && f.end > f.start {
				err = io.ErrUnexpectedEOF
			}
			return err
		}
	}
	return nil
}

// read fills b with the buffered bytes, and reads the rest directly from the connection.
func (f *frameReader) read(b []byte) error {
	got := copy(b, f.buf[f.start:f.end])
	f.start += got
	if _, err := io.ReadFull(f.r, b[got:]); err != nil {
		if err == io.EOF {
			err = io.ErrUnexpectedEOF
		}
		return err
	}
	return nil
}

// putHeader appends the header of a frame whose body has size bytes.
func putHeader(b []byte, kind FrameKind, size int) []byte {
	b = binary.BigEndian.AppendUint32(b, uint32(size+1))
	return append(b, byte(kind))
}

// putPiece writes the header of a piece, up to the piece itself.
func putPiece(b []byte, p *fair.Piece) []byte {
	var head [2*binary.MaxVarintLen64 + 1]byte
	kind, h := kindNext, binary.AppendUvarint(head[:0], p.Stream)
	if p.Offset == 0 {
		kind, h = kindFirst, binary.AppendUvarint(append(h, p.Kind), uint64(p.Size))
	}
	return append(putHeader(b, kind, len(h)+p.Len), h...)
}

// callFrame is a decoded call.
type callFrame struct {
	id      uint64
	timeout uint64 // milliseconds, 0: none
	method  string
	body    []byte
}

// decodeCall parses the body of a frame of kindCall. The call's body shares the memory of b.
func decodeCall(b []byte) (callFrame, error) {
	var c callFrame
	var n int
	c.id, n = binary.Uvarint(b)
	if n <= 0 {
		return c, fmt.Errorf("%w: call id", ErrFrame)
	}
	b = b[n:]
	c.timeout, n = binary.Uvarint(b)
	if n <= 0 {
		return c, fmt.Errorf("%w: call timeout", ErrFrame)
	}
	b = b[n:]
	if len(b) < 1 || len(b) < 1+int(b[0]) {
		return c, fmt.Errorf("%w: call method", ErrFrame)
	}
	c.method, c.body = string(b[1:1+int(b[0])]), b[1+int(b[0]):]
	return c, nil
}

// encodeCall returns the head of a call: all that comes before the call's body.
func encodeCall(c callFrame) []byte {
	b := binary.AppendUvarint(nil, c.id)
	b = binary.AppendUvarint(b, c.timeout)
	b = append(b, byte(len(c.method)))
	return append(b, c.method...)
}

// decodeAnswer parses the body of a frame of kindAnswer.
func decodeAnswer(b []byte) (id uint64, code int, body []byte, err error) {
	id, n := binary.Uvarint(b)
	if n <= 0 {
		return 0, 0, nil, fmt.Errorf("%w: answer id", ErrFrame)
	}
	b = b[n:]
	c, n := binary.Uvarint(b)
	if n <= 0 || c > 1<<31-1 {
		return 0, 0, nil, fmt.Errorf("%w: answer code", ErrFrame)
	}
	return id, int(c), b[n:], nil
}
