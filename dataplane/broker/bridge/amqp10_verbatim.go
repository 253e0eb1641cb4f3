package bridge

import (
	"bufio"
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"

	"warren/dataplane/amqp10/wire"
)

// largestFrame bounds the frames of AMQP 1.0 that are read.
const largestFrame = 1 << 20

var errUnexplained = wire.Errorf("closed", "the broker gave no reason")

// receiveFunc takes a part of a message, which is valid during the call. An error ends the connection.
type receiveFunc func(t *wire.Transfer, payload []byte) error

// verbatim is the socket of go-amqp, and takes messages past its codec, which would reorder maps and change types. The
// library receives empty messages. It sends each encoded message as one data section, whose head is removed here.
// Frames stay as many as they were, so its windows and credit hold.
type verbatim struct {
	net.Conn
	receive receiveFunc
	ended   func(error)

	in            *bufio.Reader
	frame, unread []byte
}

func newVerbatim(nc net.Conn, receive receiveFunc, ended func(error)) *verbatim {
	return &verbatim{Conn: nc, receive: receive, ended: ended, in: bufio.NewReader(nc)}
}

// Read implements net.Conn.
func (v *verbatim) Read(p []byte) (n int, err error) {
	if len(v.unread) == 0 {
		if v.unread, err = v.next(); err != nil {
			v.ended(err)
			return 0, err
		}
	}
	n = copy(p, v.unread)
	v.unread = v.unread[n:]
	return n, nil
}

// Close implements net.Conn. The library calls it when it has failed.
func (v *verbatim) Close() error {
	v.ended(net.ErrClosed)
	return v.Conn.Close()
}

func isProtocolHeader(b []byte) bool { return bytes.HasPrefix(b, []byte("AMQP")) }

// next reads a protocol header or a frame, and returns it without its payload.
func (v *verbatim) next() ([]byte, error) {
	var head wire.FrameHead
	start, err := v.in.Peek(wire.FrameHeadSize)
	if err == nil && !isProtocolHeader(start) {
		head, err = wire.ParseFrameHead(start, largestFrame)
	}
	if err != nil {
		return nil, err
	}
	size := wire.FrameHeadSize + head.Size
	v.frame = slices.Grow(v.frame[:0], size)[:size]
	if _, err := io.ReadFull(v.in, v.frame); err != nil || head.Size == head.Extension {
		return v.frame, err
	}
	p, payload, err := wire.ParseFrame(v.frame[wire.FrameHeadSize+head.Extension:])
	if err != nil {
		return nil, fmt.Errorf("read a frame: %w", err)
	}
	switch p := p.(type) {
	case *wire.Transfer:
		return resized(v.frame[:size-len(payload)]), v.receive(p, payload)
	case *wire.Detach:
		v.ended(cmp.Or(p.Error, errUnexplained))
	case *wire.End:
		v.ended(cmp.Or(p.Error, errUnexplained))
	case *wire.Close:
		v.ended(cmp.Or(p.Error, errUnexplained))
	}
	return v.frame, nil
}

func resized(frame []byte) []byte {
	binary.BigEndian.PutUint32(frame, uint32(len(frame)))
	return frame
}

// Write implements net.Conn, for one protocol header or frame at a time.
func (v *verbatim) Write(frame []byte) (int, error) {
	if len(frame) <= wire.FrameHeadSize {
		return v.Conn.Write(frame)
	}
	p, payload, err := wire.ParseFrame(frame[wire.FrameHeadSize:])
	if err != nil || int(binary.BigEndian.Uint32(frame)) != len(frame) {
		return 0, errors.Join(errors.New("the client of AMQP 1.0 has not written a whole frame"), err)
	}
	if t, ok := p.(*wire.Transfer); !ok || !t.DeliveryID.Set { // only a message's first frame has that
		return v.Conn.Write(frame)
	}
	head := wire.DataHead(0)
	if !bytes.HasPrefix(payload, head[:len(head)-1]) {
		head = wire.DataHead(largestFrame)
	}
	if _, err := v.Conn.Write(resized(slices.Concat(frame[:len(frame)-len(payload)], payload[len(head):]))); err != nil {
		return 0, err
	}
	return len(frame), nil
}
