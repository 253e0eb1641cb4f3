package bigcopy

import "slices"

// ChunkSize is the most bytes that may be processed in one uninterruptible step.
const ChunkSize = 1 << 20

// Append is like append(b, p...), but can be interrupted. p must not overlap the spare capacity of b.
func Append(b, p []byte) []byte {
	if len(b)+len(p) <= ChunkSize {
		return append(b, p...)
	}
	return appendPieces(b, p)
}

func appendPieces(b, p []byte) []byte {
	if need := len(b) + len(p); need > cap(b) {
		const trailer = 4 << 10 // spare room, so that appending a few fields does not copy the body again
		b = appendPieces(make([]byte, 0, max(need+trailer, cap(b)+cap(b)/4)), b)
	}
	for piece := range slices.Chunk(p, ChunkSize) {
		b = appendPiece(b, piece)
	}
	return b
}

// appendPiece must stay a real function call, because the scheduler can preempt a goroutine there.
//
//go:noinline
func appendPiece(b, p []byte) []byte { return append(b, p...) }

// growth is the factor by which a buffer grows in one step.
const growth = 8

// NextBufferSize returns the size of the next buffer for a body of total bytes, of which need have arrived. The size is at most eight times need, so
// a client cannot make the node allocate memory merely by announcing a large body. All buffers before the last one add up to a seventh of
// total.
func NextBufferSize(need, total int64) int64 {
	for total > growth*max(need, 1) {
		total = (total + growth - 1) / growth
	}
	return total
}
