package amqp

import (
	"io"
	"net"
	"os"
	"testing"
	"time"

	"warren/dataplane/door"
	"warren/dataplane/door/amqp/codec"
)

// timeout is short, so that the tests are.
const timeout = 300 * time.Millisecond

// silent opens connections that never say anything, and returns a function that counts those which the server has closed.
func silent(t *testing.T, addr string, n int) (closed func() int) {
	t.Helper()
	ended := make(chan struct{}, n)
	for range n {
		nc, err := net.Dial("tcp", addr)
		if err != nil {
			t.Fatal(err)
		}
		done := make(chan struct{})
		go func() {
			defer close(done)
			_, _ = io.Copy(io.Discard, nc) // until either side closes it
			_ = nc.Close()
			ended <- struct{}{}
		}()
		t.Cleanup(func() { _ = nc.Close(); <-done })
	}
	return func() int { return len(ended) }
}

// TestSilentConnectionsYield: whoever logs in finds a place, however many connections say nothing; those that are logged in stay.
func TestSilentConnectionsYield(t *testing.T) {
	s, addr := serve(t, newFakeBroker(), Config{MaxHandshakes: 10, HandshakeTimeout: limit, EvictAfter: timeout})
	before := dial(t, addr)
	closed := silent(t, addr, 25)
	dial(t, addr)
	eventually(t, "most of the silent connections are closed", func() bool { return closed() >= 15 })
	if before.IsClosed() {
		t.Error("a connection that had logged in was closed")
	}
	if n := s.PendingConnections(); n > 10 {
		t.Errorf("%d connections are in their handshake, more than 10", n)
	}
}

// TestDescriptorsAreKept: clients leave the numbers above MaxDescriptor to others. Silent connections yield first; then new ones wait
// until another ends.
func TestDescriptorsAreKept(t *testing.T) {
	f, err := os.Open(os.DevNull)
	if err != nil {
		t.Fatal(err)
	}
	free := int(f.Fd()) // the lowest number that is free
	if err := f.Close(); err != nil {
		t.Fatal(err)
	}
	const connections = 20 // each has a descriptor on both sides
	_, addr := serve(t, newFakeBroker(), Config{MaxDescriptor: free + 2*connections, HandshakeTimeout: limit, EvictAfter: timeout})
	silent(t, addr, 2*connections)
	first := dial(t, addr)
	for range 10 * connections { // what earlier tests had open may make more room than that
		r := rawDial(t, addr)
		r.write([]byte(codec.ProtocolHeader))
		answered := make(chan error, 1)
		go func() {
			_, err := r.fr.In.Peek(1)
			answered <- err
		}()
		select {
		case err := <-answered:
			if err != nil {
				t.Fatal(err)
			}
			r.begun(usualTune, nil)
			continue
		case <-time.After(2 * timeout): // longer than a silent connection may keep its place
		}
		if err := first.Close(); err != nil {
			t.Error(err)
		}
		if err := next(t, "an answer after another connection ended", answered); err != nil {
			t.Error(err)
		}
		return
	}
	t.Error("all connections were served at once, more than there are descriptors for")
}

// TestRefusedLoginsAreSlowed: a connection whose login was refused is kept for a while.
func TestRefusedLoginsAreSlowed(t *testing.T) {
	const delay = 300 * time.Millisecond
	_, addr := serve(t, newFakeBroker(), Config{RefusalDelay: delay})
	for _, able := range []bool{true, false} {
		r := rawDial(t, addr)
		r.write([]byte(codec.ProtocolHeader))
		expect[*codec.ConnectionStart](r)
		began := time.Now()
		r.send(0, &codec.ConnectionStartOk{ClientProperties: door.Table{"capabilities": door.Table{"authentication_failure_close": able}},
			Mechanism: "PLAIN", Response: "\x00guest\x00wrong", Locale: "en_US"})
		if able {
			expect[*codec.ConnectionClose](r)
			r.send(0, &codec.ConnectionCloseOk{})
		}
		r.wantEnd()
		if took := time.Since(began); took < delay {
			t.Errorf("the connection ended after %v, sooner than %v", took, delay)
		}
	}
}
