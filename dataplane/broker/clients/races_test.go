package clients

import (
	"context"
	"errors"
	"net"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	client "github.com/rabbitmq/amqp091-go"

	"warren/dataplane/broker/brokertest"
	"warren/dataplane/broker/config"
	"warren/dataplane/broker/host/machine"
	"warren/metadata/state"
)

// Clients that connect at the same moment are all counted before one of them is let in: a limit is never exceeded, and who was refused does
// not count any more.
func TestLimitAtOnce(t *testing.T) {
	r := newRig(t)
	r.start()
	const limit = 3
	r.meta.Must(&state.SetVhostLimits{Vhost: "/", Limits: []state.Limit{{Name: state.LimitConnections, Value: limit}}})
	var wg sync.WaitGroup
	var mu sync.Mutex
	admitted := 0
	for range 4 * limit {
		wg.Go(func() {
			_, err := r.dial("guest", "guest")
			mu.Lock()
			defer mu.Unlock()
			if err == nil {
				admitted++
			} else if !strings.Contains(err.Error(), "connection limit (3) is reached") {
				t.Errorf("refused with %v", err)
			}
		})
	}
	wg.Wait()
	if admitted > limit {
		t.Errorf("%d clients were let in, %d may be", admitted, limit)
	}
	for ; admitted < limit; admitted++ {
		if _, err := r.dial("guest", "guest"); err != nil {
			t.Errorf("with %d clients: %v", admitted, err)
		}
	}
}

// A client that the node itself has is served like others, but neither counted nor reported as a login.
func TestLocalClient(t *testing.T) {
	r := newRig(t)
	if _, err := r.server.Dial(t.Context(), "guest", "guest"); !errors.Is(err, ErrNotServing) {
		t.Errorf("a connection to a node that serves nobody: %v", err)
	}
	r.start()
	if _, err := r.server.Dial(t.Context(), "guest", "wrong"); err == nil {
		t.Error("a connection with a wrong password")
	}
	nc, err := r.server.Dial(t.Context(), "guest", "guest")
	if err != nil {
		t.Fatal(err)
	}
	c, err := client.Open(nc, client.Config{Vhost: "/", SASL: []client.Authentication{&client.ExternalAuth{}}})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	ch, err := c.Channel()
	if err != nil {
		t.Fatal(err)
	}
	r.declare(ch, "q")
	if sum, _ := r.cluster.Logins.Counts(); sum != (LoginCount{}) {
		t.Errorf("counted as a login: %+v", sum)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if slices.ContainsFunc(r.events, func(e string) bool { return strings.HasPrefix(e, "user.authentication") }) {
		t.Errorf("events: %q", r.events)
	}
}

// Who closes connections one after the other can stop in between.
func TestCloseSlowly(t *testing.T) {
	r := newRig(t)
	r.start()
	for range 3 {
		if _, err := r.connect().Channel(); err != nil {
			t.Fatal(err)
		}
	}
	ctx, cancel := context.WithTimeout(context.Background(), 50*time.Millisecond)
	defer cancel()
	if n, err := r.server.CloseSelected(ctx, Selection{Reason: "x", Delay: time.Hour}); n != 1 || !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("%d closed, %v", n, err)
	}
}

// The sockets of clients have the options that the configuration names.
func TestSocketOptions(t *testing.T) {
	for _, want := range []config.TCP{
		{NoDelay: true}, {KeepAlive: true, SendBuffer: 50_000, ReceiveBuffer: 60_000, Linger: true, LingerTime: 7 * time.Second},
	} {
		l, err := NewListeners(&config.Config{Listeners: []config.Listener{{Host: "127.0.0.1"}}, TCP: want}, machine.Real{}, nil)
		if err != nil {
			t.Fatal(err)
		}
		open, err := l.open()
		if err != nil {
			t.Fatal(err)
		}
		peer, err := net.Dial("tcp", open[0].Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		nc, err := open[0].Accept()
		if err != nil {
			t.Fatal(err)
		}
		raw, err := nc.(*net.TCPConn).SyscallConn()
		if err != nil {
			t.Fatal(err)
		}
		if err := raw.Control(func(fd uintptr) {
			option := func(level, name int) int {
				n, err := syscall.GetsockoptInt(int(fd), level, name)
				if err != nil {
					t.Error(err)
				}
				return n
			}
			got := config.TCP{
				NoDelay: option(syscall.IPPROTO_TCP, syscall.TCP_NODELAY) != 0, KeepAlive: option(syscall.SOL_SOCKET, syscall.SO_KEEPALIVE) != 0,
				SendBuffer: want.SendBuffer, ReceiveBuffer: want.ReceiveBuffer, Linger: want.Linger, LingerTime: want.LingerTime,
			}
			if got != want {
				t.Errorf("%+v, want %+v", got, want)
			}
			// Linux doubles the sizes of buffers.
			if want.SendBuffer > 0 && (option(syscall.SOL_SOCKET, syscall.SO_SNDBUF) != 2*want.SendBuffer || option(syscall.SOL_SOCKET, syscall.SO_RCVBUF) != 2*want.ReceiveBuffer) {
				t.Error("buffers have other sizes")
			}
		}); err != nil {
			t.Fatal(err)
		}
		_ = errors.Join(peer.Close(), nc.Close(), open[0].Close())
	}
}

// A client can only log in by its certificate where one was checked.
func TestExternalWithoutTLS(t *testing.T) {
	r := newRig(t)
	r.start()
	nc, err := net.Dial("tcp", r.address())
	if err != nil {
		t.Fatal(err)
	}
	_, err = client.Open(nc, client.Config{Vhost: "/", SASL: []client.Authentication{&client.ExternalAuth{}}})
	if err == nil {
		t.Error("a client without a certificate was let in by it")
	}
}

// A node lists its clients with their channels, for its own HTTP API.
func TestOwnClients(t *testing.T) {
	r := newRig(t)
	if all := r.server.Clients(); all != nil {
		t.Errorf("before clients are served: %+v", all)
	}
	r.start()
	ch, err := r.connect().Channel()
	if err != nil {
		t.Fatal(err)
	}
	r.declare(ch, "q")
	if all := r.server.Clients(); len(all) != 1 || all[0].Connection.User != "guest" || len(all[0].Channels) != 1 || all[0].Channels[0].Number != 1 {
		t.Errorf("%+v", all)
	}
}

// The broker's own connections need no user. Like all others they exist only while the node serves clients.
func TestSystemClient(t *testing.T) {
	r := newRig(t)
	if _, err := r.server.DialSystem(); !errors.Is(err, ErrNotServing) {
		t.Errorf("before the start: %v", err)
	}
	r.meta.Must(&state.DeleteUser{Name: "guest"})
	r.start()
	c, err := client.DialConfig("amqp://", client.Config{
		SASL: []client.Authentication{&client.ExternalAuth{}}, Dial: func(string, string) (net.Conn, error) { return r.server.DialSystem() },
	})
	if err != nil {
		t.Fatal(err)
	}
	ch, err := c.Channel()
	if err == nil {
		_, err = ch.QueueDeclare("q", true, false, false, false, nil)
	}
	if err != nil {
		t.Fatal(err)
	}
	r.set(&r.closed, "paused")
	r.server.Reconcile()
	brokertest.Until(t, "the end of the connection", c.IsClosed)
	if _, err := r.server.DialSystem(); !errors.Is(err, ErrNotServing) {
		t.Errorf("while paused: %v", err)
	}
}
