package websocket

import (
	"context"
	"encoding/binary"
	"io"
	"math"
	"net"
	"slices"
	"unicode/utf8"

	library "github.com/coder/websocket"
)

// compressedStart is how much of a message the library has to see at once before it compresses it.
const compressedStart = 1024

// WriteMessage sends parts as one message, and makes no copy of them. No character may lie across two parts.
func (c *Conn) WriteMessage(parts [][]byte) (size int64, err error) {
	kind := library.MessageText
	for _, part := range parts {
		size += int64(len(part))
		if c.options.Binary || !utf8.Valid(part) {
			kind = library.MessageBinary
		}
	}
	c.writing <- struct{}{}
	defer func() { <-c.writing }()
	if c.options.Compress {
		err = c.writeFragments(kind, parts)
	} else {
		err = c.frames.writeParts(append(net.Buffers{frameHead(kind, size)}, parts...))
	}
	if err != nil {
		return 0, err
	}
	return size, nil
}

// frameHead begins a message that has one frame. The library sends parts only as fragments, which simple clients of
// RabbitMQ have never had to join.
func frameHead(kind library.MessageType, size int64) []byte {
	const final, twoBytes, eightBytes = 0x80, 126, 127
	first := final | byte(kind)
	switch {
	case size < twoBytes:
		return []byte{first, byte(size)}
	case size <= math.MaxUint16:
		return binary.BigEndian.AppendUint16([]byte{first, twoBytes}, uint16(size))
	}
	return binary.BigEndian.AppendUint64([]byte{first, eightBytes}, uint64(size))
}

func (c *Conn) writeFragments(kind library.MessageType, parts [][]byte) error {
	w, err := c.socket.Writer(context.Background(), kind)
	if err != nil {
		return err
	}
	var start []byte
	parts = slices.Clone(parts)
	for i := 0; i < len(parts) && len(start) < compressedStart; i++ {
		n := min(len(parts[i]), compressedStart)
		start, parts[i] = append(start, parts[i][:n]...), parts[i][n:]
	}
	for _, part := range slices.Insert(parts, 0, start) {
		if len(part) > 0 {
			if _, err := w.Write(part); err != nil {
				return err
			}
		}
	}
	return w.Close()
}

// frameWriter keeps a close frame, which the library's reader may write at any time, out of a frame in parts.
type frameWriter struct {
	to   io.Writer
	busy chan struct{}
}

// Write implements io.Writer.
func (w frameWriter) Write(b []byte) (int, error) {
	w.busy <- struct{}{}
	defer func() { <-w.busy }()
	return w.to.Write(b)
}

func (w frameWriter) writeParts(parts net.Buffers) error {
	w.busy <- struct{}{}
	defer func() { <-w.busy }()
	_, err := parts.WriteTo(w.to)
	return err
}
