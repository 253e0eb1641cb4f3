package door

import (
	"errors"
	"net"
	"slices"
	"strings"
	"testing"

	"warren/dataplane/base/info/traffic"
)

// writes is a connection that keeps each write, until it is broken.
type writes struct {
	net.Conn
	all    []string
	broken error
}

func (w *writes) Write(b []byte) (int, error) {
	if w.broken != nil {
		return 0, w.broken
	}
	w.all = append(w.all, string(b))
	return len(b), nil
}

func TestSendBufferGathersSmallBodiesOnly(t *testing.T) {
	socket := &writes{}
	b := NewSendBuffer(newMeter(socket, new(traffic.Sockets)))
	b.Begin()
	small, large := strings.Repeat("s", directSize-1), strings.Repeat("l", directSize)
	for _, body := range []string{small, small, small, "a", large, "b"} {
		b.Bytes = append(b.Bytes, '<')
		b.AddBody([]byte(body), ">")
	}
	b.End()
	framed := "<" + small + ">"
	if want := []string{framed + framed, framed + "<a><", large, ">", "<b>"}; !slices.Equal(socket.all, want) {
		t.Errorf("got the writes %.12q, want %.12q", socket.all, want)
	}
}

func TestSendBufferWritesNothingAfterAFailure(t *testing.T) {
	broken := errors.New("broken")
	socket := &writes{broken: broken}
	b := NewSendBuffer(newMeter(socket, new(traffic.Sockets)))
	b.Send("first")
	socket.broken = nil
	b.Begin()
	b.AddBody(make([]byte, directSize), "")
	b.Send("last")
	b.End()
	if !errors.Is(b.Err(), broken) || len(socket.all) > 0 {
		t.Errorf("got %v and %d writes behind the gap", b.Err(), len(socket.all))
	}
}
