package link

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
)

// tapped is a connection that seems to lead to another host, and copies what passes.
type tapped struct {
	net.Conn
	wire *lockedBuffer
}

func (tapped) RemoteAddr() net.Addr { return &net.TCPAddr{IP: net.IPv4(192, 0, 2, 1), Port: 1} }

func (c tapped) Write(b []byte) (int, error) {
	_, _ = c.wire.Write(b) // it takes everything
	return c.Conn.Write(b)
}

type tappedListener struct {
	net.Listener
	wire *lockedBuffer
}

func (l tappedListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	return tapped{c, l.wire}, err
}

// farAway makes all connections of a node tapped ones.
func farAway(cfg *Config, wire *lockedBuffer) {
	cfg.Dial = func(ctx context.Context, network, addr string) (net.Conn, error) {
		c, err := tcp(ctx, network, addr)
		return tapped{c, wire}, err
	}
	cfg.Listen = func(network, addr string) (net.Listener, error) {
		ln, err := net.Listen(network, addr)
		return tappedListener{ln, wire}, err
	}
}

// end describes a node of a test. refuses: it serves no encrypted links.
type end struct {
	encryption Encryption
	refuses    bool
}

func (e end) start(t *testing.T, node string, edit func(*Config)) *testNode {
	n := start(t, node, edit)
	n.SetEncryption(e.encryption)
	if e.refuses {
		n.SetEncryption(EncryptNever)
		n.auth.served = func(_ net.Conn, p Proto) bool { return p == ProtoPeer }
	}
	return n
}

func connect(a, b *testNode) {
	a.SetPeers([]Peer{b.peer()})
	b.SetPeers([]Peer{a.peer()})
}

func TestWhichLinksAreEncrypted(t *testing.T) {
	usual, off := end{}, end{encryption: EncryptNever}
	for name, tc := range map[string]struct {
		dialer, acceptor end
		far, want        bool
	}{
		"different hosts":         {usual, usual, true, true},
		"one host":                {usual, usual, false, false},
		"always, at the dialer":   {end{encryption: EncryptAlways}, usual, false, true},
		"always, at the acceptor": {usual, end{encryption: EncryptAlways}, false, true},
		"off at both ends":        {off, off, true, false},
		"off at the dialer":       {off, usual, true, true},
		"off at the acceptor":     {usual, off, true, true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			wire := &lockedBuffer{}
			edit := func(cfg *Config) {
				if tc.far {
					farAway(cfg, wire)
				}
			}
			a, b := tc.dialer.start(t, "a@h", edit), tc.acceptor.start(t, "b@h", edit)
			connect(a, b)
			a.rec.waitUps(t, 1)
			b.rec.waitUps(t, 1)
			for _, pair := range [][2]*testNode{{a, b}, {b, a}} {
				from, to := pair[0], pair[1]
				from.sendTo(t, to, []byte("a secret"))
				to.waitFrame(t, []byte("a secret"))
				if got := from.Connected()[0].Encrypted; got != tc.want {
					t.Errorf("%s: encrypted is %t, want %t", from.Node(), got, tc.want)
				}
			}
			if readable := strings.Contains(wire.String(), "a secret"); tc.far && readable == tc.want {
				t.Errorf("the frame is readable on the wire: %t, want %t", readable, !tc.want)
			}
		})
	}
}

func (n *testNode) sendTo(t *testing.T, to *testNode, parts ...[]byte) {
	t.Helper()
	if err := n.SendTo(n.rec.link(0), testKind, parts...); err != nil {
		t.Fatalf("send to %s: %v", to.Node(), err)
	}
}

func (n *testNode) waitFrame(t *testing.T, body []byte) {
	t.Helper()
	want := "frame " + string(body)
	n.rec.wait(t, fmt.Sprintf("a frame of %d bytes", len(body)), func() bool { return slices.Contains(n.rec.events, want) })
}

func TestRequiredEncryptionRefusesClearText(t *testing.T) {
	log := &lockedBuffer{}
	a := end{}.start(t, "a@h", func(cfg *Config) {
		farAway(cfg, &lockedBuffer{})
		cfg.Log = slog.New(slog.NewTextHandler(log, nil))
	})
	b := end{refuses: true}.start(t, "b@h", func(*Config) {})
	if _, _, err := a.dialPeer(a.newRoute(""), "b@h", b.Addr().String()); !errors.Is(err, ErrUnencrypted) || !errors.Is(err, ErrTooOld) {
		t.Errorf("dial a peer that does not encrypt: got %v, want %v and %v", err, ErrUnencrypted, ErrTooOld)
	}
	if _, err := DialAuthenticated(t.Context(), a.Addr().String(), ProtoPeer, []byte(testCookie), nil); !errors.Is(err, ErrProtoUnknown) {
		t.Errorf("ask for a link in clear text: got %v, want %v", err, ErrProtoUnknown)
	}
}

func TestEncryptedLinkCarriesAnySize(t *testing.T) {
	always := end{encryption: EncryptAlways}
	a, b := always.start(t, "a@h", nil), always.start(t, "b@h", nil)
	connect(a, b)
	a.rec.waitUps(t, 1)
	for i, size := range []int{0, 1, tlsRecord - 6, tlsRecord, tlsRecord + 1, 3 << 20} {
		body := bytes.Repeat([]byte{'a' + byte(i)}, size)
		a.sendTo(t, b, []byte("head"), body, []byte("tail"))
		b.waitFrame(t, slices.Concat([]byte("head"), body, []byte("tail")))
	}
	a.Reset("b@h")
	if cause := b.rec.waitDowns(t, 1); cause.Kind != CauseGoodbye {
		t.Errorf("the link ended with %v, want a goodbye", cause)
	}
}

// At every step of a replacement of the cookie, new connections succeed in both directions and the link stays.
func TestCookieIsReplacedStepByStep(t *testing.T) {
	old, next := []byte(testCookie), []byte("the next cookie")
	var cookies [2]atomic.Pointer[[][]byte]
	var nodes [2]*testNode
	for i := range nodes {
		cookies[i].Store(&[][]byte{old})
		nodes[i] = start(t, string('a'+rune(i))+"@h", func(cfg *Config) { cfg.Cookies = func() [][]byte { return *cookies[i].Load() } })
		nodes[i].Handle(ProtoRaft, func(c net.Conn) { _ = c.Close() })
	}
	connect(nodes[0], nodes[1])
	nodes[0].rec.waitUps(t, 1)
	for step, now := range [][][]byte{{old, next}, {old, next}, {next}, {next}} {
		cookies[step%2].Store(&now)
		for i, from := range nodes {
			if _, err := from.Dial(t.Context(), nodes[1-i].Addr().String(), ProtoRaft); err != nil {
				t.Errorf("step %d, from %s: %v", step, from.Node(), err)
			}
		}
	}
	if _, err := DialAuthenticated(t.Context(), nodes[0].Addr().String(), ProtoRaft, old, nil); !errors.Is(err, ErrCookie) {
		t.Errorf("the old cookie in the end: got %v, want %v", err, ErrCookie)
	}
	nodes[0].sendTo(t, nodes[1], []byte("on the first link"))
	nodes[1].waitFrame(t, []byte("on the first link"))
}

// BenchmarkLink sends frames over loopback, with at most 1 MiB under way. Both ends run in this process, so the time includes decryption.
func BenchmarkLink(b *testing.B) {
	for _, size := range []int{100, 1 << 10, 64 << 10} {
		for _, mode := range []struct {
			name       string
			encryption Encryption
		}{{"clear", EncryptNever}, {"encrypted", EncryptAlways}} {
			b.Run(fmt.Sprintf("%dB/%s", size, mode.name), func(b *testing.B) {
				window := make(chan struct{}, min(1000, 1<<20/size))
				from, id := benchmarkLink(b, mode.encryption, func(PeerID, []byte) { <-window })
				body := make([]byte, size)
				b.SetBytes(int64(size))
				for b.Loop() {
					window <- struct{}{}
					if err := from.SendTo(id, testKind, body); err != nil {
						b.Fatal(err)
					}
				}
			})
		}
	}
}

func benchmarkLink(b *testing.B, encryption Encryption, receive func(PeerID, []byte)) (*Transport, PeerID) {
	var nodes [2]*Transport
	rec := newRecorder()
	for i := range nodes {
		n, err := New(Config{
			Addr: "127.0.0.1:0", Node: string('a'+rune(i)) + "@h", Cookie: []byte(testCookie),
			Log: slog.New(slog.DiscardHandler), Hello: func() Hello { return Hello{Incarnation: 1} },
		})
		if err != nil {
			b.Fatal(err)
		}
		b.Cleanup(func() { _ = n.Close() })
		n.SetEncryption(encryption)
		n.HandleFrame(testKind, receive)
		nodes[i] = n
	}
	nodes[0].Watch(rec)
	for i, n := range nodes {
		n.SetPeers([]Peer{{Node: nodes[1-i].Node(), Addr: nodes[1-i].Addr().String()}})
		n.Start()
	}
	<-rec.change
	return nodes[0], rec.link(0)
}

// The mode for FIPS 140-3 can only be chosen when a process starts.
func TestLinksAreEncryptedInFIPSMode(t *testing.T) {
	t.Parallel()
	child := exec.CommandContext(t.Context(), os.Args[0], "-test.v", "-test.run=^TestWhichLinksAreEncrypted$", "-test.timeout=1m")
	child.Env = append(os.Environ(), "GODEBUG=fips140=on")
	if out, err := child.CombinedOutput(); err != nil || !bytes.Contains(out, []byte("--- PASS")) {
		t.Errorf("%v:\n%s", err, out)
	}
}
