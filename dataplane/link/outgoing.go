package link

import (
	"sync"

	"warren/dataplane/link/fair"
)

// copyLimit is the size up to which a part is copied into the outgoing chunk. Larger parts are written from the caller's memory.
const copyLimit = 4 << 10

// outgoing is a sequence of frames, ready to be written. Headers and small parts are copied into chunks, which are pooled buffers, so that
// many small frames make few buffers to write.
type outgoing struct {
	pool   *sync.Pool // of chunks
	bufs   [][]byte   // the bytes to write before tail
	tail   []byte     // end of the chunk being filled
	chunks [][]byte   // to recycle once everything is written
	size   int
}

// frame adds a whole frame.
func (o *outgoing) frame(kind FrameKind, size int, parts [][]byte) {
	o.room(frameHeader)
	o.tail = putHeader(o.tail, kind, size)
	o.size += frameHeader
	o.add(parts)
}

// piece adds a frame, or a piece of one.
func (o *outgoing) piece(p *fair.Piece) {
	if p.Stream == 0 { // the frame is not divided into pieces
		o.frame(FrameKind(p.Kind), p.Size, p.Parts)
		return
	}
	head := putPiece(nil, p)
	o.size += len(head)
	o.room(len(head))
	o.tail = append(o.tail, head...)
	o.add(p.Parts)
}

// add appends bytes to the sequence. Small parts are copied into the current chunk; large parts are only referenced.
func (o *outgoing) add(parts [][]byte) {
	for _, p := range parts {
		o.size += len(p)
		if len(p) > copyLimit {
			o.cut()
			o.bufs = append(o.bufs, p)
			continue
		}
		o.room(len(p))
		o.tail = append(o.tail, p...)
	}
}

// room makes sure that tail can take n more bytes, by beginning a new chunk from the pool if necessary.
func (o *outgoing) room(n int) {
	if cap(o.tail)-len(o.tail) >= n {
		return
	}
	o.cut()
	chunk := *o.pool.Get().(*[]byte)
	o.chunks = append(o.chunks, chunk)
	o.tail = chunk[:0]
}

// cut moves the bytes in tail to bufs. The rest of the chunk stays in use as the new tail.
func (o *outgoing) cut() {
	if len(o.tail) > 0 {
		o.bufs = append(o.bufs, o.tail)
		o.tail = o.tail[len(o.tail):]
	}
}

// append moves the frames of other to the end of o, and leaves other empty.
func (o *outgoing) append(other *outgoing) {
	if other.size == 0 {
		return
	}
	if o.size == 0 {
		*o, *other = *other, *o
		return
	}
	o.cut()
	other.cut()
	o.bufs, o.chunks, o.size = append(o.bufs, other.bufs...), append(o.chunks, other.chunks...), o.size+other.size
	o.tail = other.tail
	*other = outgoing{pool: o.pool}
}

// take returns everything and leaves o empty.
func (o *outgoing) take() outgoing {
	o.cut()
	all := *o
	*o = outgoing{pool: o.pool}
	return all
}

// recycle gives the chunks back; nothing in o may be used any more.
func (o *outgoing) recycle() {
	for i := range o.chunks {
		o.pool.Put(&o.chunks[i])
	}
}
