package websocket

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"syscall"
	"testing"

	library "github.com/coder/websocket"
)

// dialEcho connects to a server that takes only binary messages and sends them back. ended yields why it has stopped.
func dialEcho(t *testing.T, offers ...string) (client *library.Conn, status int, ended chan error) {
	near, far := net.Pipe()
	server := newConn(far, &Options{
		Path: "/ws", Subprotocols: []string{"mqtt"}, NeedSubprotocol: true, RefuseText: true, Binary: true,
	})
	ended = make(chan error, 1)
	go func() {
		defer far.Close()
		err := server.Upgrade()
		for b, n := make([]byte, 16), 0; err == nil; {
			if n, err = server.Read(b); err == nil {
				_, err = server.Write(b[:n])
			}
		}
		ended <- err
	}()
	transport := &http.Transport{DialContext: func(context.Context, string, string) (net.Conn, error) { return near, nil }}
	client, answer, err := library.Dial(t.Context(), "ws://localhost/ws",
		&library.DialOptions{Subprotocols: offers, HTTPClient: &http.Client{Transport: transport}})
	if answer == nil {
		t.Fatal(err)
	}
	return client, answer.StatusCode, ended
}

func TestSubprotocolIsNeeded(t *testing.T) {
	for _, offers := range [][]string{nil, {"chat"}} {
		_, status, ended := dialEcho(t, offers...)
		if err := <-ended; status != http.StatusBadRequest || err == nil {
			t.Errorf("%v: %d, %v", offers, status, err)
		}
	}
}

func TestPaths(t *testing.T) {
	for _, c := range []struct {
		path, asked string
		served      bool
	}{
		{"/ws", "/ws/", true}, {"/ws/", "/ws", true}, {"/ws", "/a/../ws#top", true}, {"/", "", true}, {"/ws/:id/[...]", "/ws/7/a/b", true},
		{"/ws", "/ws/a", false}, {"/ws", "/wss", false}, {"/ws", "/", false}, {"/ws/:id", "/ws", false},
	} {
		if (&Options{Path: c.path}).matchesPath(c.asked) != c.served {
			t.Errorf("%+v is not so", c)
		}
	}
}

type resetConn struct{ net.Conn }

func (resetConn) Read([]byte) (int, error) { return 0, syscall.ECONNRESET }

// The protocols log no warning for io.EOF.
func TestHealthCheckThatEndsWithAReset(t *testing.T) {
	if err := newConn(resetConn{}, &Options{}).Upgrade(); !errors.Is(err, io.EOF) {
		t.Error(err)
	}
}

func TestTextIsRefused(t *testing.T) {
	client, _, ended := dialEcho(t, "chat", "mqtt")
	for _, kind := range []library.MessageType{library.MessageBinary, library.MessageText} {
		if err := client.Write(t.Context(), kind, []byte("a")); err != nil {
			t.Fatal(err)
		}
		got, _, err := client.Read(t.Context())
		if kind == library.MessageBinary && got != kind ||
			kind == library.MessageText && library.CloseStatus(err) != library.StatusUnsupportedData {
			t.Fatalf("the answer to %v is %v, %v", kind, got, err)
		}
	}
	if err := <-ended; !errors.Is(err, ErrText) {
		t.Error(err)
	}
}
