package socket

import (
	"bytes"
	"errors"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"testing"
	"time"
)

func pair(t *testing.T) (a, b net.Conn) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	if a, err = net.Dial("tcp", l.Addr().String()); err != nil {
		t.Fatal(err)
	}
	if b, err = l.Accept(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { a.Close(); b.Close() })
	return Wrap(a), Wrap(b)
}

// TestTransfer: what is written arrives, however small the kernel's buffers are and in however many pieces it comes.
func TestTransfer(t *testing.T) {
	a, b := pair(t)
	r := rand.New(rand.NewPCG(3, 4))
	var want []byte
	var writes []net.Buffers
	for range 20 {
		bufs := make(net.Buffers, r.IntN(1500))
		for i := range bufs {
			bufs[i] = make([]byte, r.IntN(100))
			if r.IntN(2000) == 0 {
				bufs[i] = make([]byte, 300<<10)
			}
			for k := range bufs[i] {
				bufs[i][k] = byte(r.Uint32())
			}
			want = append(want, bufs[i]...)
		}
		writes = append(writes, bufs)
	}
	go func() {
		defer a.Close()
		w, fast := a.(interface {
			WriteBuffers(*net.Buffers) (int64, error)
		})
		for i, bufs := range writes {
			var err error
			if fast && i%2 == 0 {
				_, err = w.WriteBuffers(&bufs)
			} else {
				_, err = a.Write(bytes.Join(bufs, nil))
			}
			if err != nil || i%2 == 0 && fast && len(bufs) > 0 {
				t.Errorf("write %d: %v, %d left", i, err, len(bufs))
				return
			}
		}
	}()
	got, err := io.ReadAll(b)
	if err != nil || !bytes.Equal(got, want) {
		t.Fatalf("%v: %d bytes arrived of %d, or others", err, len(got), len(want))
	}
}

// TestEnds: deadlines and closed connections end a transfer with the errors of package net.
func TestEnds(t *testing.T) {
	a, b := pair(t)
	_ = a.SetDeadline(time.Now().Add(20 * time.Millisecond))
	if _, err := a.Read(make([]byte, 1)); !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("read after the deadline: %v", err)
	}
	if n, err := a.Write(make([]byte, 64<<20)); !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("write after the deadline: %d, %v", n, err)
	}
	go a.Close()
	if _, err := io.Copy(io.Discard, b); err != nil {
		t.Errorf("read to the end: %v", err)
	}
	if _, err := a.Read(make([]byte, 1)); !errors.Is(err, net.ErrClosed) {
		t.Errorf("read from a closed connection: %v", err)
	}
	for err := error(nil); err == nil; {
		if _, err = b.Write(make([]byte, 100)); err != nil {
			if op := (*net.OpError)(nil); !errors.As(err, &op) {
				t.Errorf("write to a closed peer: %v", err)
			}
		}
	}
}
