package link

import (
	"bytes"
	"crypto/rand"
	"slices"
	"sync"
	"testing"
)

// Pieces are taken while the final buffer of a large frame is being made, and the frame is whole however late that comes.
func TestPiecesDoNotWaitForTheirBuffer(t *testing.T) {
	const piece = 50_000
	want := make([]byte, 2*maxInlineBuffer+1)
	rand.Read(want)
	for _, madeAt := range []int{piece, maxInlineBuffer, len(want) - 2*piece, len(want)} {
		o := &openFrame{size: len(want), final: make(chan []byte, 1)}
		made := sync.OnceFunc(func() { o.final <- make([]byte, o.size) })
		for p := range slices.Chunk(want, piece) {
			copy(o.room(len(p), nil), p)
			if o.got >= madeAt {
				made()
			}
		}
		if !bytes.Equal(o.whole(), want) {
			t.Errorf("the frame differs if its buffer comes after %d bytes", madeAt)
		}
	}
	var allocators sync.WaitGroup
	defer allocators.Wait()
	for _, size := range []int{1, maxInlineBuffer, maxInlineBuffer + 1, len(want)} {
		o := &openFrame{size: size}
		for p := range slices.Chunk(want[:size], piece) {
			copy(o.room(len(p), &allocators), p)
		}
		if aside := o.final != nil; !bytes.Equal(o.whole(), want[:size]) || aside != (size > maxInlineBuffer) {
			t.Errorf("a frame of %d bytes differs, or its buffer was made in the wrong place (aside: %v)", size, aside)
		}
	}
}
