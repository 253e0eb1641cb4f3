package socket

import (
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
