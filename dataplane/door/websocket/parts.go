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

// minCompressedWrite is how many bytes the first write of a message needs for the WebSocket library to compress it.
const minCompressedWrite = 1024

// WriteMessage sends parts as one WebSocket message, without copying them. A UTF-8 character must not span two parts.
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

// frameHead returns the header of a message that consists of one frame. The library would send several parts as fragments, which simple
// clients written for RabbitMQ have never had to reassemble.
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

// writeFragments sends parts through the library, which compresses them.
func (c *Conn) writeFragments(kind library.MessageType, parts [][]byte) error {
	w, err := c.socket.Writer(context.Background(), kind)
	if err != nil {
		return err
	}
	// The library decides by the first write whether to compress the message, so the first bytes of the parts are joined into one write.
	var start []byte
	parts = slices.Clone(parts)
	for i := 0; i < len(parts) && len(start) < minCompressedWrite; i++ {
		n := min(len(parts[i]), minCompressedWrite)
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

// frameWriter serialises the writes to the socket. The library's reader may write a close frame at any time, which must not land between
// the parts of another frame.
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
