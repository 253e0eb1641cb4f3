package door

import (
	"net"
	"sync"
)

const (
	// WriteSize is how many bytes are gathered before a write.
	WriteSize = 32 << 10
	// directSize is the size from which a body is written directly, without being copied into the buffer.
	directSize = 16 << 10
	// maxPooledSize is the largest capacity of a buffer that is reused. A large header can make a buffer grow beyond it.
	maxPooledSize = 4 * WriteSize
)

var sendMemory = sync.Pool{New: func() any { return new(make([]byte, 0, WriteSize+directSize)) }}

// SendBuffer gathers the frames for a client into few writes. It has memory only between Begin and End, since most connections are idle.
// After a write has failed it discards everything. It belongs to one goroutine at a time.
type SendBuffer struct {
	// Bytes is the buffered output. The protocol appends its frames to it.
	Bytes []byte

	socket *Meter
	memory *[]byte
	err    error
}

// NewSendBuffer makes the buffer of a socket.
func NewSendBuffer(socket *Meter) SendBuffer { return SendBuffer{socket: socket} }

// Begin borrows memory from a shared pool, unless the buffer has some already.
func (b *SendBuffer) Begin() {
	if b.memory == nil {
		b.memory = sendMemory.Get().(*[]byte)
		b.Bytes = (*b.memory)[:0]
	}
}

// End flushes the buffer, and returns its memory to the pool.
func (b *SendBuffer) End() {
	b.Flush()
	if b.memory != nil && cap(b.Bytes) <= maxPooledSize {
		*b.memory = b.Bytes
		sendMemory.Put(b.memory)
	}
	b.memory, b.Bytes = nil, nil
}

// AddBody adds a body, and the bytes that end its frame. A small body is copied, and the buffer is written once it is full. A large body is
// written at once after the buffered output, without a copy. The body and end always go out in one write, because browser clients treat
// each WebSocket message as a whole frame.
func (b *SendBuffer) AddBody(body []byte, end string) {
	if len(body) < directSize {
		b.Bytes = append(append(b.Bytes, body...), end...)
		b.FlushIfFull()
		return
	}
	head := len(b.Bytes)
	b.Bytes = append(b.Bytes, end...)
	parts := net.Buffers{b.Bytes[:head], body, b.Bytes[head:]}
	if end == "" {
		parts = parts[:2]
	}
	if b.err == nil {
		b.err = b.socket.writeParts(parts)
	}
	b.Bytes = b.Bytes[:0]
}

// FlushIfFull flushes the buffer if it holds at least WriteSize bytes.
func (b *SendBuffer) FlushIfFull() {
	if len(b.Bytes) >= WriteSize {
		b.Flush()
	}
}

// Flush writes the buffered output.
func (b *SendBuffer) Flush() {
	if b.err == nil && len(b.Bytes) > 0 {
		_, b.err = b.socket.Write(b.Bytes)
	}
	b.Bytes = b.Bytes[:0]
}

// Send writes a frame at once, such as a heartbeat.
func (b *SendBuffer) Send(frame string) {
	b.Bytes = append(b.Bytes, frame...)
	b.Flush()
}

// Writes returns the number of non-empty writes to the socket.
func (b *SendBuffer) Writes() uint64 { return b.socket.own.Counts().Writes }

// Err returns the error of the first failed write, or nil.
func (b *SendBuffer) Err() error { return b.err }
