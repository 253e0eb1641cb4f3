package link

import (
	"bytes"
	"context"
	"crypto/hmac"
	"encoding/binary"
	"errors"
	"io"
	"log/slog"
	"net"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

func TestDialWrongCookie(t *testing.T) {
	var log lockedBuffer
	n := start(t, "a@h", func(c *Config) { c.Log = slog.New(slog.NewTextHandler(&log, nil)) })
	n.Handle(ProtoAdmin, func(c net.Conn) { _ = c.Close() })
	for range 3 {
		_, err := DialAuthenticated(t.Context(), n.Addr().String(), ProtoAdmin, []byte("another cookie"), nil)
		if !errors.Is(err, ErrCookie) {
			t.Fatalf("dialed with another cookie: %v", err)
		}
	}
	// The listener logs after it has answered.
	if err := n.Close(); err != nil {
		t.Fatal(err)
	}
	out := log.String()
	if strings.Count(out, "cookies of the two sides differ") != 1 || !strings.Contains(out, "remote=127.0.0.1:") {
		t.Errorf("want one line with the remote address, got %q", out)
	}
	if strings.Contains(out, testCookie) || strings.Contains(out, "another cookie") {
		t.Error("a cookie was logged")
	}
}

type lockedBuffer struct {
	mu sync.Mutex
	b  bytes.Buffer
}

func (l *lockedBuffer) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.Write(p)
}

func (l *lockedBuffer) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.String()
}

func TestDialUnknownProtocolAndVersion(t *testing.T) {
	n := start(t, "a@h", nil)
	_, err := DialAuthenticated(t.Context(), n.Addr().String(), 'X', []byte(testCookie), nil)
	if !errors.Is(err, ErrProtoUnknown) {
		t.Errorf("unknown protocol: %v", err)
	}
	c, err := net.Dial("tcp", n.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	msg := make([]byte, 2+nonceSize)
	msg[0], msg[1] = byte(ProtoPeer), 99
	if _, err := c.Write(msg); err != nil {
		t.Fatal(err)
	}
	answer, err := io.ReadAll(c)
	if err != nil || len(answer) != 2+nonceSize || answer[0] != authVersion || answer[1] != statusVersion {
		t.Errorf("version 99 answered with % x, %v", answer, err)
	}
}

// A server that does not know the cookie must not pass, whatever it answers: neither the client's own proof sent back
// nor a success without proof.
func TestClientWantsProof(t *testing.T) {
	for _, reflect := range []bool{true, false} {
		client, server := net.Pipe()
		var wg sync.WaitGroup
		wg.Go(func() {
			defer server.Close()
			hello := make([]byte, 2+nonceSize)
			if _, err := io.ReadFull(server, hello); err != nil {
				return
			}
			answer := append([]byte{authVersion, statusOK}, hello[2:]...) // the client's own nonce
			if _, err := server.Write(answer); err != nil {
				return
			}
			_, raw, mac, err := readIdentity(server)
			if err != nil {
				return
			}
			if !reflect {
				clear(mac)
			}
			_, _ = server.Write(slices.Concat([]byte{statusOK}, binary.BigEndian.AppendUint16(nil, uint16(len(raw))), raw, mac))
		})
		_, err := clientAuth(client, ProtoPeer, []byte(testCookie), Identity{Node: "a@h"})
		wg.Wait()
		if !errors.Is(err, ErrCookie) {
			t.Errorf("reflect %v: %v", reflect, err)
		}
	}
}

func TestProofCoversEverything(t *testing.T) {
	c, s, b := bytes.Repeat([]byte{1}, nonceSize), bytes.Repeat([]byte{2}, nonceSize), make([]byte, bindingSize)
	id := []byte("an identity")
	prove := func(change func(*transcript)) []byte {
		t := transcript{cookie: []byte(testCookie), proto: ProtoPeer, nonces: [2][]byte{c, s}, binding: b}
		change(&t)
		return t.proof("client", id)
	}
	none := func(*transcript) {}
	base := prove(none)
	same := transcript{cookie: []byte(testCookie), proto: ProtoPeer, nonces: [2][]byte{c, s}, binding: b}
	for name, other := range map[string][]byte{
		"role":        same.proof("server", id),
		"identity":    same.proof("client", []byte("another")),
		"protocol":    prove(func(t *transcript) { t.proto = ProtoRaft }),
		"nonces":      prove(func(t *transcript) { t.nonces = [2][]byte{s, c} }),
		"cookie":      prove(func(t *transcript) { t.cookie = []byte(testCookie + "x") }),
		"TLS session": prove(func(t *transcript) { t.binding = c }),
	} {
		if hmac.Equal(base, other) {
			t.Errorf("the proof does not depend on the %s", name)
		}
	}
}

// Who relays a handshake between two ends that know the cookie cannot go on in the place of either.
func TestRelayedHandshakeIsWorthless(t *testing.T) {
	n := start(t, "a@h", nil)
	served := make(chan []byte, 1)
	n.Handle(ProtoAdmin, func(c net.Conn) {
		defer c.Close()
		b, _ := io.ReadAll(io.LimitReader(c, 100))
		served <- b
	})
	relay, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer relay.Close()
	node, err := net.Dial("tcp", n.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer node.Close()
	var wg sync.WaitGroup
	wg.Go(func() {
		tool, err := relay.Accept()
		if err != nil {
			return
		}
		defer tool.Close()
		var back sync.WaitGroup
		back.Go(func() { _, _ = io.Copy(tool, node) })
		_, _ = io.Copy(node, tool)
		back.Wait()
	})
	c, err := DialAuthenticated(t.Context(), relay.Addr().String(), ProtoAdmin, []byte(testCookie), nil)
	if err != nil {
		t.Fatalf("the relay passes the handshake on, which harms nobody: %v", err)
	}
	if _, err := node.Write([]byte("a command of somebody else")); err != nil {
		t.Fatal(err)
	}
	if err := node.(*net.TCPConn).CloseWrite(); err != nil {
		t.Fatal(err)
	}
	if b := <-served; len(b) > 0 {
		t.Errorf("the node read %q", b)
	}
	_ = c.Close()
	wg.Wait()
}

// Two ends that belong to different clusters, or a node in the place of another, find out before anything else is said.
func TestIdentityIsProved(t *testing.T) {
	n := start(t, "a@h", nil)
	n.setHello(Hello{Cluster: "c1", Incarnation: 1})
	n.Handle(ProtoRaft, func(c net.Conn) { _ = c.Close() })
	n.Handle(ProtoMembers, func(c net.Conn) { _ = c.Close() })
	for name, c := range map[string]struct {
		own   Identity
		proto Proto
		want  error
	}{
		"the same cluster":                      {Identity{"c1", "b@h", "a@h"}, ProtoRaft, nil},
		"in no cluster yet":                     {Identity{"", "b@h", "a@h"}, ProtoRaft, nil},
		"another cluster":                       {Identity{"c2", "b@h", "a@h"}, ProtoRaft, ErrCluster},
		"another node":                          {Identity{"c1", "b@h", "x@h"}, ProtoRaft, ErrWrongNode},
		"another cluster asks who belongs here": {Identity{"c2", "b@h", ""}, ProtoMembers, nil},
	} {
		conn, err := tcp.open(t.Context(), n.Addr().String(), c.proto, []byte(testCookie), c.own, nil)
		if !errors.Is(err, c.want) || (err == nil) != (c.want == nil) {
			t.Errorf("%s: %v", name, err)
		}
		if err == nil {
			_ = conn.Close()
		}
	}
}

// Somebody who connects and says nothing is thrown out after HandshakeTimeout.
func TestSilentConnectionIsClosed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client, server := net.Pipe()
		defer client.Close()
		_ = server.SetDeadline(time.Now().Add(HandshakeTimeout))
		began := time.Now()
		_, _, err := testAcceptor().accept(server)
		var ne net.Error
		if !errors.As(err, &ne) || !ne.Timeout() || time.Since(began) != HandshakeTimeout {
			t.Errorf("after %v: %v", time.Since(began), err)
		}
	})
}

func testCookies() [][]byte { return [][]byte{[]byte(testCookie)} }

func testAcceptor() *acceptor {
	return &acceptor{cookies: testCookies, identity: func() Identity { return Identity{"c1", "a@h", ""} },
		served: func(_ net.Conn, p Proto) bool { return p == ProtoPeer }}
}

func TestDialContextEnds(t *testing.T) {
	ln, err := net.Listen("tcp", "127.0.0.1:0") // never answers
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	if _, err := DialAuthenticated(ctx, ln.Addr().String(), ProtoAdmin, []byte(testCookie), nil); err == nil {
		t.Fatal("dialed a server that does not answer")
	}
}

// scripted is a connection whose other end has said everything already.
type scripted struct {
	net.Conn
	in  io.Reader
	out io.Writer
}

func (s scripted) Read(b []byte) (int, error)  { return s.in.Read(b) }
func (s scripted) Write(b []byte) (int, error) { return s.out.Write(b) }

func FuzzServerAuth(f *testing.F) {
	f.Add([]byte{'L', authVersion})
	f.Add(bytes.Repeat([]byte{'L', 1, 0xff}, 40))
	f.Add(bytes.Repeat([]byte{'L', authVersion, 0xff}, 40))
	f.Fuzz(func(t *testing.T, in []byte) {
		out := new(bytes.Buffer)
		if _, _, err := testAcceptor().accept(scripted{in: bytes.NewReader(in), out: out}); err == nil {
			t.Fatal("random bytes proved the cookie")
		}
		if out.Len() > 2+nonceSize+1+macSize {
			t.Fatalf("answered with %d bytes", out.Len())
		}
	})
}

// claims is a hello with an unknown field that claims 800 MB.
const claims = "\x00\x00\x000\x87\xa700000000\xa40000\x860\xc9000000000000000000000000000000"

// TestHelloAllocatesNoClaim: what a hello claims is not allocated before it has arrived.
func TestHelloAllocatesNoClaim(t *testing.T) {
	for range 20 { // a decoder that is used again must not have grown
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		var h wireHello
		if err := readMessage(strings.NewReader(claims), &h); !errors.Is(err, ErrHandshake) {
			t.Errorf("got %v", err)
		}
		runtime.ReadMemStats(&after)
		if n := after.TotalAlloc - before.TotalAlloc; n > 4<<20 {
			t.Fatalf("%d bytes were allocated", n)
		}
	}
}

func FuzzReadMessage(f *testing.F) {
	var b bytes.Buffer
	if err := writeMessage(&b, wireHello{Node: "a@h", Lo: 1, Hi: 2, Features: []string{"x"}}); err != nil {
		f.Fatal(err)
	}
	f.Add(b.Bytes())
	f.Add([]byte(claims))
	f.Fuzz(func(t *testing.T, in []byte) {
		var h wireHello
		if err := readMessage(bytes.NewReader(in), &h); err != nil {
			return
		}
		if len(in) < 4 || binary.BigEndian.Uint32(in) > maxHello {
			t.Fatal("an oversize message was read")
		}
		_ = h.validate()
		_, _ = negotiateVersion(wireHello{Node: "b@h", Lo: 1, Hi: 1}, h)
		var r wireReply
		_ = readMessage(bytes.NewReader(in), &r)
	})
}

func TestServerOfTheFirstReleaseIsTooOld(t *testing.T) {
	answer := append([]byte{1, statusVersion}, make([]byte, nonceSize)...)
	_, err := clientAuth(scripted{in: bytes.NewReader(answer), out: new(bytes.Buffer)}, ProtoAdmin, []byte(testCookie), Identity{})
	if !errors.Is(err, ErrTooOld) {
		t.Errorf("got %v", err)
	}
}
