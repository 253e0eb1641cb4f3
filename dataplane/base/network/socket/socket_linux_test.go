package socket

import (
	"io"
	"sync"
	"testing"
	"testing/iotest"
	"time"

	"warren/metadata/base/must"
)

// The reader pauses only when it has read all input, and a single byte wakes it afterwards.
func TestGather(t *testing.T) {
	a, b := pair(t)
	c, pauses := b.(*Conn), 0
	must.Succeed(t, c.SetReadDeadline(time.Now().Add(time.Minute)))
	c.Gather(func() time.Duration {
		pauses++
		return time.Microsecond
	})
	for i, step := range []struct{ room, pauses int }{{1, 0}, {2, 0}, {2, 1}} {
		var writer sync.WaitGroup
		writer.Go(func() { _, _ = a.Write([]byte{1}) }) // the read below fails without that byte
		n, err := c.Read(make([]byte, step.room))
		if n != 1 || err != nil || pauses != step.pauses {
			t.Errorf("read %d returned %d and %v, after %d pauses", i, n, err, pauses)
		}
		writer.Wait()
	}
}

// A layer's small reads are served from one read of the socket, and no pause comes between them.
func TestConnectionBelowALayerReadsAhead(t *testing.T) {
	a, b := pair(t)
	c := WrapBelowLayer(b.(*Conn).NetConn()).(*Conn)
	c.Gather(func() time.Duration {
		t.Error("the reader pauses although it has input")
		return 0
	})
	const sent = "three short records"
	_, err := io.WriteString(a, sent)
	must.Succeed(t, err)
	got := make([]byte, len(sent))
	_, err = io.ReadFull(c, got[:5])
	must.Succeed(t, err)
	must.Succeed(t, c.Close()) // the rest can only come from the first read
	_, err = io.ReadFull(iotest.OneByteReader(c), got[5:])
	if err != nil || string(got) != sent || c.borrowed != nil {
		t.Errorf("read %q and %v, and still has a buffer: %t", got, err, c.borrowed != nil)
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
