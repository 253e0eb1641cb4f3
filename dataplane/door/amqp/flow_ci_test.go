//go:build ci

package amqp

import (
	"net"
	"testing"
	"time"

	"warren/dataplane/door/amqp/codec"
)

// TestChannelsOpenedWithoutReading: a client that opens and closes channels and never reads the answers is held back.
func TestChannelsOpenedWithoutReading(t *testing.T) {
	s, _ := serve(t, newFakeBroker(), Config{CloseTimeout: 200 * time.Millisecond})
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	r := rawDial(t, l.Addr().String())
	nc, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	watched := &lastConn{Server: s}
	s.ServeConn(nc, watched, nil)
	r.begin(usualTune, nil)
	r.openChannel(2) // so the writer is there
	if err := r.nc.(*net.TCPConn).SetReadBuffer(4096); err != nil {
		t.Fatal(err)
	}
	c := watched.conn
	c.mu.Lock()
	w := c.w
	c.mu.Unlock()
	var one []byte
	for range 1000 {
		one = codec.AppendMethodFrame(codec.AppendMethodFrame(one, 1, &codec.ChannelOpen{}), 1, &codec.ChannelClose{})
	}
	for rest, last, still := one, -1, 0; still < 3; {
		if err := r.nc.SetWriteDeadline(time.Now().Add(300 * time.Millisecond)); err != nil {
			t.Fatal(err)
		}
		n, err := r.nc.Write(rest)
		rest = rest[n:]
		if len(rest) == 0 {
			rest = one
		}
		w.mu.Lock()
		waiting := len(w.waiting)
		w.mu.Unlock()
		if waiting > 20_000 {
			t.Fatalf("%d answers wait for a client that does not read", waiting)
		}
		still++
		if err == nil || n > 0 || waiting != last {
			still = 0 // something moves
		}
		last = waiting
	}
}
