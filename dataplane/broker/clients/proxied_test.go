package clients

import (
	"bytes"
	"errors"
	"io"
	"log/slog"
	"net"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

// Clients behind a load balancer have their own addresses; one that is silent, or comes past it, holds up nobody.
func TestProxiedListener(t *testing.T) {
	raw, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	var log bytes.Buffer
	l := newProxiedListener(raw, time.Minute, slog.New(slog.NewTextHandler(&log, nil)))
	dial := func(text string) net.Conn {
		t.Helper()
		nc, err := net.Dial("tcp", raw.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { nc.Close() })
		if _, err := io.WriteString(nc, text); err != nil {
			t.Fatal(err)
		}
		return nc
	}
	dial("") // silent
	past := dial("AMQP\x00\x00\x09\x01")
	if _, err := past.Read(make([]byte, 1)); err == nil {
		t.Error("a connection without a header stayed open")
	}
	for header, want := range map[string]string{
		"PROXY TCP4 203.0.113.7 10.0.0.1 4000 5672\r\n": "203.0.113.7:4000",
		"PROXY TCP4 127.0.0.1 10.0.0.1 4000 5672\r\n":   "127.0.0.1:", // nobody from elsewhere becomes local by a header
	} {
		sender := dial(header + "AMQP")
		nc, err := l.Accept()
		if err != nil {
			t.Fatal(err)
		}
		if got := nc.RemoteAddr().String(); !strings.HasPrefix(got, want) || got == "127.0.0.1:4000" {
			t.Errorf("%q: the client is at %s, want %s", header, got, want)
		}
		if proxy := nc.(*proxiedConn).ProxyAddr().String(); proxy != sender.LocalAddr().String() {
			t.Errorf("%q: the proxy is at %s", header, proxy)
		}
		text := make([]byte, 4)
		if _, err := io.ReadFull(nc, text); err != nil || string(text) != "AMQP" {
			t.Errorf("after the header: %q, %v", text, err)
		}
		nc.Close()
		sender.Close()
	}
	if err := l.Close(); err != nil {
		t.Error(err)
	}
	if _, err := l.Accept(); err == nil {
		t.Error("accepted after Close")
	}
	if !strings.Contains(log.String(), "connection without a PROXY header closed") || strings.Count(log.String(), "\n") != 1 {
		t.Errorf("log: %s", log.String())
	}
}

// scripted is a listener that returns the connections that it is sent, and for nil an error that passes.
type scripted struct {
	net.Listener
	next chan net.Conn
}

func (s scripted) Close() error { close(s.next); return nil }

func (s scripted) Accept() (net.Conn, error) {
	c, open := <-s.next
	switch {
	case !open:
		return nil, net.ErrClosed
	case c == nil:
		return nil, syscall.EMFILE
	}
	return c, nil
}

// The listener outlives a lack of file descriptors. Silent connections hold up nobody and end in time, and Close ends those that are left.
func TestProxiedListenerUnderStress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const header = "PROXY TCP4 192.0.2.1 192.0.2.2 7 5672\r\n"
		s := scripted{next: make(chan net.Conn)}
		l := newProxiedListener(s, time.Minute, slog.New(slog.DiscardHandler))
		connect := func(says string) net.Conn {
			near, far := net.Pipe()
			s.next <- far
			_, _ = io.WriteString(near, says)
			return near
		}
		ends := func(what string, c net.Conn, after time.Duration) {
			t.Helper()
			began := time.Now()
			_, _ = io.ReadAll(c)
			if time.Since(began) != after {
				t.Errorf("%s ended after %v", what, time.Since(began))
			}
		}
		s.next <- nil
		if _, err := l.Accept(); !errors.Is(err, syscall.EMFILE) {
			t.Errorf("without descriptors: %v", err)
		}
		silent := connect("P")
		connect(header)
		if c, err := l.Accept(); err != nil || c.RemoteAddr().String() != "192.0.2.1:7" {
			t.Fatalf("accepted %v, %v", c, err)
		}
		ends("a silent connection", silent, time.Minute)
		silent, unclaimed := connect("P"), connect(header)
		_ = l.Close()
		ends("a silent connection at Close", silent, 0)
		ends("one that nobody accepted", unclaimed, 0)
	})
}
