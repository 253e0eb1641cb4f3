package link

import (
	"sync"

	"warren/dataplane/base/memory/bigcopy"
)

const (
	// pieceBuffer is the least memory for a frame of which the first piece is here; it grows with what arrives (bigcopy.Room).
	pieceBuffer = 256 << 10
	// growUpTo is the largest buffer that a link's reader makes itself. Heartbeats are not read while it clears or copies memory.
	growUpTo = 4 << 20
	// movedAtOnce is how many early pieces are moved to the final buffer with each piece that arrives.
	movedAtOnce = 4
)

// openFrame is a frame whose last piece has not arrived. Up to growUpTo, memory is taken for what has arrived, not for what was announced.
// Then another goroutine makes the final buffer, and the pieces that come meanwhile are moved there bit by bit.
type openFrame struct {
	kind      FrameKind
	size, got int
	body      []byte // nil while the final buffer is being made

	final chan []byte
	early [][]byte // what belongs into body from moved on
	moved int
}

// room returns the memory into which the next n bytes of the frame are to be read. It grows the buffer up to growUpTo. Beyond that it has a
// goroutine, counted in makers, allocate the final buffer, and returns temporary memory until that is ready.
func (o *openFrame) room(n int, makers *sync.WaitGroup) []byte {
	at := o.got
	o.got += n
	switch {
	case o.final != nil || o.got <= len(o.body):
	case o.got <= growUpTo:
		grown := make([]byte, min(growUpTo, bigcopy.Room(int64(max(o.got, pieceBuffer)), int64(o.size))))
		copy(grown, o.body)
		o.body = grown
	default:
		o.early, o.body, o.final = [][]byte{o.body[:at]}, nil, make(chan []byte, 1)
		makers.Go(func() { o.final <- make([]byte, o.size) })
	}
	if o.final != nil && o.body == nil {
		select {
		case o.body = <-o.final:
		default:
			o.early = append(o.early, make([]byte, n))
			return o.early[len(o.early)-1]
		}
	}
	o.move(movedAtOnce)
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

// whole is the body, once all of it has arrived.
func (o *openFrame) whole() []byte {
	if o.body == nil {
		o.body = <-o.final
	}
	o.move(len(o.early))
	return o.body
}
