package socket

import (
	"io"
	"testing"
	"time"
)

// After Gather a single byte wakes the reader again.
func TestGather(t *testing.T) {
	a, b := pair(t)
	c := b.(*Conn)
	if err := c.SetReadDeadline(time.Now().Add(time.Minute)); err != nil {
		t.Fatal(err)
	}
	for _, room := range []int{1, 2} {
		c.Gather(time.Microsecond)
		written := make(chan error)
		go func() {
			_, err := a.Write([]byte{1})
			written <- err
		}()
		if n, err := c.Read(make([]byte, room)); n != 1 || err != nil || c.Drained() != (room > 1) {
			t.Errorf("room for %d: read %d, %v, drained %v", room, n, err, c.Drained())
		}
		if err := <-written; err != nil {
			t.Fatal(err)
		}
	}
}

// TryWrite returns when the kernel is full, and what it has counted arrives.
func TestTryWriteNeverWaits(t *testing.T) {
	a, b := pair(t)
	if err := a.SetWriteDeadline(time.Unix(1, 0)); err != nil {
		t.Fatal(err)
	}
	written, piece := 0, make([]byte, 100_000)
	for n := len(piece); n == len(piece); written += n {
		n = a.(*Conn).TryWrite(piece)
	}
	if err := a.Close(); err != nil {
		t.Fatal(err)
	}
	if n := a.(*Conn).TryWrite(piece); n != 0 {
		t.Errorf("a closed connection took %d bytes", n)
	}
	if read, err := io.Copy(io.Discard, b); err != nil || read == 0 || int(read) != written {
		t.Errorf("%d bytes were written and %d read, %v", written, read, err)
	}
}
