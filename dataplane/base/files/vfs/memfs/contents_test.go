package memfs

import (
	"bytes"
	"math/rand/v2"
	"testing"
)

// TestContents compares contents with a plain array of bytes.
func TestContents(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	var got contents
	var want [128]byte
	var size int64
	for step := range 5000 {
		off, n := r.Int64N(64), r.Int64N(64)
		switch r.IntN(3) {
		case 0:
			w := contents{bytes.Repeat([]byte{byte(step)}, r.IntN(int(n)+1)), n}
			got.writeAt(w, off)
			clear(want[off : off+n])
			copy(want[off:], w.head)
			size = max(size, off+n)
		case 1:
			got.truncate(off)
			clear(want[off:])
			size = off
		case 2:
			got.flip(off, 1)
			if off < size {
				want[off] ^= 2
			}
		}
		b, from := bytes.Repeat([]byte{0xff}, len(want)), r.Int64N(size+1)
		b = b[:got.readAt(b, from)]
		if !bytes.Equal(b, want[from:size]) {
			t.Fatalf("step %d: read %x from %d, want %x", step, b, from, want[from:size])
		}
	}
}
