package link

import "testing"

// The pool may drop any buffer, so only that one is used again at some time can be asked for.
func TestRecycle(t *testing.T) {
	var tr Transport
	const size = 128<<10 + 20
	for range 1000 {
		given := tr.bodies.take(size)[1:]
		tr.Recycle(given)
		if got := tr.bodies.take(size); len(got) != size {
			t.Fatalf("a buffer of %d bytes, want %d", len(got), size)
		} else if &got[0] == &given[0] {
			return
		}
	}
	t.Error("no buffer was used again")
}
