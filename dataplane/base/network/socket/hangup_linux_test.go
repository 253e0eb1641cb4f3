package socket

import (
	"crypto/tls"
	"net"
	"testing"
	"time"

	"warren/metadata/base/must"
)

// A close shows through the layers above the socket, although bytes wait to be read.
func TestPeerClosed(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	must.Succeed(t, err)
	defer l.Close()
	client, err := net.Dial("tcp", l.Addr().String())
	must.Succeed(t, err)
	defer client.Close()
	server, err := l.Accept()
	must.Succeed(t, err)
	defer server.Close()
	layered := tls.Server(Wrap(server), &tls.Config{})
	_, err = client.Write([]byte("unread"))
	must.Succeed(t, err)
	if PeerClosed(layered) {
		t.Error("an open connection counts as closed")
	}
	must.Succeed(t, client.Close())
	for began := time.Now(); !PeerClosed(layered); time.Sleep(time.Millisecond) {
		if time.Since(began) > 10*time.Second {
			t.Fatal("the close is not noticed")
		}
	}
}
