package link

import (
	"context"
	"errors"
	"net"
	"sync"
	"time"
)

const (
	// fallbackDelay is how long connecting by host name may take before the host's last known address is tried in parallel.
	fallbackDelay = 250 * time.Millisecond
	// lastAddressTimeout is short, because nobody may have that address any more.
	lastAddressTimeout = 2 * time.Second
	// maxHosts limits the names that are remembered.
	maxHosts = 1024
)

// names is a dialer that survives a failure of the name service: it remembers the last IP address of each host name, and falls back on it.
type names struct {
	t      *Transport
	byName Dialer

	mu   sync.Mutex
	last map[string]net.TCPAddr // by host
}

// note remembers the IP address at for the host name in addr. guess is true for the source address of an incoming connection from the host;
// a guess never replaces a known address.
func (n *names) note(addr string, at net.Addr, guess bool) {
	host, _, err := net.SplitHostPort(addr)
	tcp, ok := at.(*net.TCPAddr)
	if err != nil || !ok || net.ParseIP(host) != nil {
		return
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.last == nil || len(n.last) >= maxHosts {
		n.last = map[string]net.TCPAddr{}
	}
	if _, known := n.last[host]; !known || !guess {
		n.last[host] = *tcp
	}
}

// lastAddress returns addr with the remembered IP address in place of its host name.
func (n *names) lastAddress(addr string) (last string, known bool) {
	host, port, _ := net.SplitHostPort(addr)
	n.mu.Lock()
	defer n.mu.Unlock()
	at, known := n.last[host]
	return net.JoinHostPort((&net.IPAddr{IP: at.IP, Zone: at.Zone}).String(), port), known
}

// dialName connects through the name service, and remembers the address that it has reached.
func (n *names) dialName(ctx context.Context, network, addr string) (net.Conn, error) {
	conn, err := n.byName(ctx, network, addr)
	if err == nil {
		n.note(addr, conn.RemoteAddr(), false)
	}
	return conn, err
}

// dial is a Dialer that connects by name. If the name does not resolve, or connecting takes longer than fallbackDelay, it also tries the host's last
// address, and the first connection wins. The handshake then proves who has answered.
func (n *names) dial(ctx context.Context, network, addr string) (net.Conn, error) {
	last, known := n.lastAddress(addr)
	if !known {
		return n.dialName(ctx, network, addr)
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	// A slow lookup goes on when the last address has won, so that a host which has moved is found.
	named := n.attempt(ctx, HandshakeTimeout, n.dialName, network, addr)
	var remembered <-chan dialled
	var failure error
	fallback := time.NewTimer(fallbackDelay)
	defer fallback.Stop()
	// Each channel is nil while its attempt is not running. tried says that the attempt at the last address has been started.
	for tried := false; named != nil || remembered != nil || !tried; {
		select {
		case d := <-named:
			if _, unresolved := errors.AsType[*net.DNSError](d.err); !unresolved {
				return d.conn, d.err
			}
			named, failure = nil, d.err
			if !tried {
				fallback.Reset(0)
			}
		case <-fallback.C:
			remembered, tried = n.attempt(ctx, lastAddressTimeout, n.byName, network, last), true
		case d := <-remembered:
			remembered = nil
			if d.err == nil {
				return d.conn, nil
			}
		case <-ctx.Done():
			return nil, ctx.Err()
		case <-n.t.ctx.Done():
			return nil, ErrClosed
		}
	}
	return nil, failure
}

type dialled struct {
	conn net.Conn
	err  error
}

// attempt dials in the background. It closes a connection that comes when it is no longer wanted.
func (n *names) attempt(wanted context.Context, timeout time.Duration, dial Dialer, network, addr string) <-chan dialled {
	result := make(chan dialled)
	n.t.spawn(func() {
		ctx, cancel := context.WithTimeout(n.t.ctx, timeout)
		defer cancel()
		conn, err := dial(ctx, network, addr)
		select {
		case result <- dialled{conn, err}:
		case <-wanted.Done():
			if err == nil {
				_ = conn.Close()
			}
		}
	})
	return result
}
