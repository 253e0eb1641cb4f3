package link

import (
	"sync"

	"warren/dataplane/base/memory/bigcopy"
)

const (
	// pieceBuffer is the smallest buffer for a large frame that arrives in pieces. The buffer grows with the bytes that arrive
	// (bigcopy.NextBufferSize).
	pieceBuffer = 256 << 10
	// maxInlineBuffer is the largest buffer that a link's reader allocates itself, because it reads no heartbeats while it clears or copies
	// memory.
	maxInlineBuffer = 4 << 20
	// piecesCopiedAtOnce is how many early pieces are moved to the final buffer with each piece that arrives.
	piecesCopiedAtOnce = 4
)

// openFrame reassembles a frame whose last piece has not arrived. Up to maxInlineBuffer, memory is allocated for the bytes that have arrived, not
// for the announced size. Beyond that, another goroutine allocates the final buffer. The early pieces, which arrive before that buffer is
// ready, are copied into it a few at a time.
type openFrame struct {
	kind      FrameKind
	size, got int
	body      []byte // nil while the final buffer is being made

	final chan []byte
	early [][]byte // pieces that have yet to be copied into body, at the offset moved
	moved int
}

// room returns the memory into which the next n bytes of the frame are to be read. It grows the buffer up to maxInlineBuffer. Beyond that
// it has a goroutine, counted in allocators, allocate the final buffer, and returns temporary memory until that is ready.
func (o *openFrame) room(n int, allocators *sync.WaitGroup) []byte {
	at := o.got
	o.got += n
	switch {
	case o.final != nil || o.got <= len(o.body):
	case o.got <= maxInlineBuffer:
		grown := make([]byte, min(maxInlineBuffer, bigcopy.NextBufferSize(int64(max(o.got, pieceBuffer)), int64(o.size))))
		copy(grown, o.body)
		o.body = grown
	default:
		o.early, o.body, o.final = [][]byte{o.body[:at]}, nil, make(chan []byte, 1)
		allocators.Go(func() { o.final <- make([]byte, o.size) })
	}
	if o.final != nil && o.body == nil {
		select {
		case o.body = <-o.final:
		default:
			o.early = append(o.early, make([]byte, n))
			return o.early[len(o.early)-1]
		}
	}
	o.move(piecesCopiedAtOnce)
	return o.body[at:o.got]
}

// move copies up to so many of the early pieces into the final buffer.
func (o *openFrame) move(pieces int) {
	for range min(pieces, len(o.early)) {
		o.moveOne()
	}
}

// moveOne copies the oldest early piece into the final buffer. It is not inlined, so that the scheduler can interrupt a long series of copies
// (package bigcopy).
//
//go:noinline
func (o *openFrame) moveOne() {
	o.moved += copy(o.body[o.moved:], o.early[0])
	o.early[0], o.early = nil, o.early[1:]
}

// whole returns the frame's body. All pieces must have arrived.
func (o *openFrame) whole() []byte {
	if o.body == nil {
		o.body = <-o.final
	}
	o.move(len(o.early))
	return o.body
}
