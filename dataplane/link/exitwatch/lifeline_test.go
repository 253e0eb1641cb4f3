package exitwatch

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"go.uber.org/goleak"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// party is a node of a test: a listener, and a Keeper behind it.
type party struct {
	*Keeper
	ln          net.Listener
	wg          sync.WaitGroup
	incarnation atomic.Uint64
	ended       chan string

	mu    sync.Mutex
	conns []*net.TCPConn
}

func start(t *testing.T, name string) *party {
	t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	p := &party{ln: ln, ended: make(chan string, 10)}
	p.incarnation.Store(1)
	p.Keeper = New(Config{Self: name, Incarnation: p.incarnation.Load, Log: slog.New(slog.DiscardHandler),
		Dial: func(ctx context.Context, _, addr string) (net.Conn, error) {
			var d net.Dialer
			conn, err := d.DialContext(ctx, "tcp", addr)
			return p.note(conn, err), err
		},
		Ended: func(node string, incarnation uint64) { p.ended <- fmt.Sprint(node, " ", incarnation) }})
	p.wg.Go(func() {
		for {
			conn, err := ln.Accept()
			if err != nil {
				return
			}
			p.wg.Go(func() { p.Serve(p.note(conn, nil)) })
		}
	})
	t.Cleanup(func() {
		_ = ln.Close()
		p.Close()
		p.wg.Wait()
	})
	return p
}

func (p *party) note(conn net.Conn, err error) net.Conn {
	if err == nil {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.conns = append(p.conns, conn.(*net.TCPConn))
	}
	return conn
}

// die closes all connections as the kernel does for a process that was killed: without a word.
func (p *party) die() {
	_ = p.ln.Close()
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, c := range p.conns {
		_ = c.Close()
	}
}

// hasLine waits until p has a line to node that fits, and returns it.
func (p *party) hasLine(t *testing.T, node string, fits func(*line) bool) (l *line) {
	t.Helper()
	for deadline := time.Now().Add(10 * time.Second); ; time.Sleep(time.Millisecond) {
		p.Keeper.mu.Lock()
		l = p.lines[node]
		p.Keeper.mu.Unlock()
		if l != nil && fits(l) {
			return l
		}
		if time.Now().After(deadline) {
			t.Fatalf("no line to %s", node)
		}
	}
}

func anyLine(*line) bool { return true }

func pair(t *testing.T) (a, b *party) {
	a, b = start(t, "a@h"), start(t, "b@h")
	a.Connect("b@h", b.ln.Addr().String(), 1)
	b.Connect("a@h", a.ln.Addr().String(), 1) // does nothing: the lower name dials
	a.hasLine(t, "b@h", anyLine)
	b.hasLine(t, "a@h", anyLine)
	return a, b
}

func (p *party) told(t *testing.T, want string) {
	t.Helper()
	select {
	case got := <-p.ended:
		if got != want {
			t.Errorf("told that %q ended, want %q", got, want)
		}
	case <-time.After(10 * time.Second):
		t.Errorf("not told that %q ended", want)
	}
}

func (p *party) toldNothing(t *testing.T) {
	t.Helper()
	select {
	case got := <-p.ended:
		t.Errorf("told that %q ended, which lives", got)
	default:
	}
}

func TestEndOfAProcessIsTold(t *testing.T) {
	a, b := pair(t)
	b.incarnation.Store(7) // it was declared down, and went on
	b.Renew()
	a.hasLine(t, "b@h", func(l *line) bool { return l.isToIncarnation(7) })
	b.die()
	a.told(t, "b@h 7")
}

func TestEndOfTheOneThatDialledIsTold(t *testing.T) {
	a, b := pair(t)
	a.die()
	b.told(t, "a@h 1")
}

// A firewall that answers for a living node resets its connections; so does a node that cannot say goodbye.
func TestResetProvesNothing(t *testing.T) {
	a, b := pair(t)
	first := a.hasLine(t, "b@h", anyLine)
	b.hasLine(t, "a@h", anyLine).abort()
	a.hasLine(t, "b@h", func(l *line) bool { return l != first })
	a.toldNothing(t)
	b.toldNothing(t)
}

func TestGoodbyeProvesNothing(t *testing.T) {
	a, b := pair(t)
	l := b.hasLine(t, "a@h", anyLine)
	a.Close()
	for ended := false; !ended; {
		b.Keeper.mu.Lock()
		ended = b.lines["a@h"] != l
		b.Keeper.mu.Unlock()
	}
	b.toldNothing(t)
}

// What stands between the two and terminates TCP may close connections as it likes.
func TestLineThroughAProxyProvesNothing(t *testing.T) {
	a, b := start(t, "a@h"), start(t, "b@h")
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	var wg sync.WaitGroup
	carried := make(chan [2]net.Conn, 10)
	wg.Go(func() {
		for {
			in, err := ln.Accept()
			if err != nil {
				return
			}
			out, err := net.Dial("tcp", b.ln.Addr().String())
			if err != nil {
				_ = in.Close()
				continue
			}
			carried <- [2]net.Conn{in, out}
			wg.Go(func() { _, _ = io.Copy(out, in); _ = out.Close() })
			wg.Go(func() { _, _ = io.Copy(in, out); _ = in.Close() })
		}
	})
	a.Connect("b@h", ln.Addr().String(), 1)
	first := a.hasLine(t, "b@h", anyLine)
	b.hasLine(t, "a@h", anyLine)
	for _, c := range <-carried {
		_ = c.Close() // the proxy restarts
	}
	a.hasLine(t, "b@h", func(l *line) bool { return l != first })
	a.toldNothing(t)
	b.toldNothing(t)
	_ = ln.Close()
	a.Close()
	b.Close()
	wg.Wait()
}
