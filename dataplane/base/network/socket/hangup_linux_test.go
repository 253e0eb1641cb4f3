package socket

import (
	"crypto/tls"
	"net"
	"testing"
	"time"
)

// A close shows through the layers above the socket, although bytes wait to be read.
func TestPeerClosed(t *testing.T) {
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	check(err)
	defer l.Close()
	client, err := net.Dial("tcp", l.Addr().String())
	check(err)
	defer client.Close()
	server, err := l.Accept()
	check(err)
	defer server.Close()
	layered := tls.Server(Wrap(server), &tls.Config{})
	_, err = client.Write([]byte("unread"))
	check(err)
	if PeerClosed(layered) {
		t.Error("an open connection counts as closed")
	}
	check(client.Close())
	for began := time.Now(); !PeerClosed(layered); time.Sleep(time.Millisecond) {
		if time.Since(began) > 10*time.Second {
			t.Fatal("the close is not noticed")
		}
	}
}
