package bigcopy

import "slices"

// Piece is how many bytes may be worked on without a chance of interruption.
const Piece = 1 << 20

// Append is append(b, p...), but can be interrupted. p does not overlap the room behind b.
func Append(b, p []byte) []byte {
	if len(b)+len(p) <= Piece {
		return append(b, p...)
	}
	return appendPieces(b, p)
}

func appendPieces(b, p []byte) []byte {
	if need := len(b) + len(p); need > cap(b) {
		const trailer = 4 << 10 // or a few fields behind a body would have it copied again
		b = appendPieces(make([]byte, 0, max(need+trailer, cap(b)+cap(b)/4)), b)
	}
	for piece := range slices.Chunk(p, Piece) {
		b = appendPiece(b, piece)
	}
	return b
}

// appendPiece is a call because that is where a goroutine looks whether it is to stop.
//
//go:noinline
func appendPiece(b, p []byte) []byte { return append(b, p...) }

// growth is by how much a buffer grows at a time.
const growth = 8

// Room is the size of the next buffer for total bytes, of which need have arrived. It is at most eight times need, so an announcement alone
// takes no memory. The buffers before the last one take a seventh of total together.
func Room(need, total int64) int64 {
	for total > growth*max(need, 1) {
		total = (total + growth - 1) / growth
	}
	return total
}
