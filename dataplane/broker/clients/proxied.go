package clients

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"sync"
	"syscall"
	"time"

	"github.com/pires/go-proxyproto"

	"warren/dataplane/base/network/connlimit"
)

// maxHeaders bounds how many connections may owe their PROXY header at once. Silent ones make room for further ones.
const maxHeaders = 1024

// proxiedListener takes connections from a load balancer, which says before anything else where the client is (the PROXY protocol,
// version 1 or 2). The headers are read aside, so that a slow one holds up nobody.
type proxiedListener struct {
	net.Listener
	timeout time.Duration
	log     *slog.Logger

	ready  chan net.Conn
	failed chan error
	places *connlimit.Set
	ctx    context.Context // until Close
	close  context.CancelFunc
	tasks  sync.WaitGroup
}

func newProxiedListener(ln net.Listener, timeout time.Duration, log *slog.Logger) *proxiedListener {
	l := &proxiedListener{
		Listener: ln, timeout: timeout, log: log,
		ready: make(chan net.Conn), failed: make(chan error), places: connlimit.New(connlimit.Afford(maxHeaders)),
	}
	l.ctx, l.close = context.WithCancel(context.Background())
	l.tasks.Go(l.run)
	return l
}

func (l *proxiedListener) run() {
	for {
		nc, err := l.Listener.Accept()
		if err != nil {
			select {
			case l.failed <- err:
				if errors.Is(err, net.ErrClosed) {
					return
				}
				continue
			case <-l.ctx.Done():
				return
			}
		}
		place, err := l.places.Take(l.ctx, nc)
		if err != nil {
			return
		}
		l.tasks.Go(func() { l.greet(nc, place) })
	}
}

// greet reads the header of a connection and passes it on.
func (l *proxiedListener) greet(nc net.Conn, place *connlimit.Place) {
	defer place.Leave()
	stop := context.AfterFunc(l.ctx, func() { _ = nc.Close() }) // ends the wait for the header
	defer stop()
	c := proxyproto.NewConn(nc, proxyproto.WithPolicy(proxyproto.REQUIRE), proxyproto.SetReadHeaderTimeout(l.timeout))
	if c.ProxyHeader() == nil {
		if l.ctx.Err() != nil {
			return
		}
		l.log.Warn("connection without a PROXY header closed; proxy_protocol is on, so clients must come through the load balancer",
			"remote", nc.RemoteAddr().String())
		_ = nc.Close() // nothing was said to it
		return
	}
	place.Keep()
	select {
	case l.ready <- &proxiedConn{c, nc}:
	case <-l.ctx.Done():
		_ = nc.Close()
	}
}

// Accept implements net.Listener.
func (l *proxiedListener) Accept() (net.Conn, error) {
	select {
	case nc := <-l.ready:
		return nc, nil
	case err := <-l.failed:
		return nil, err
	case <-l.ctx.Done():
		return nil, net.ErrClosed
	}
}

// Close implements net.Listener. It returns when no header is waited for any more.
func (l *proxiedListener) Close() error {
	l.close()
	err := l.Listener.Close()
	l.tasks.Wait()
	return err
}

// proxiedConn is a client's connection through a load balancer.
type proxiedConn struct {
	*proxyproto.Conn
	raw net.Conn
}

// RemoteAddr is where the client is. A header cannot make a client from elsewhere a local one, who may log in as guest.
func (c *proxiedConn) RemoteAddr() net.Addr {
	if said := c.Conn.RemoteAddr(); !isLoopback(said) {
		return said
	}
	return c.raw.RemoteAddr()
}

// ProxyAddr is where the header has come from.
func (c *proxiedConn) ProxyAddr() net.Addr { return c.raw.RemoteAddr() }

// SyscallConn implements syscall.Conn, for the server's look at the socket.
func (c *proxiedConn) SyscallConn() (syscall.RawConn, error) {
	if sc, ok := c.raw.(syscall.Conn); ok {
		return sc.SyscallConn()
	}
	return nil, errors.ErrUnsupported
}

// CloseWrite ends the sending side alone.
func (c *proxiedConn) CloseWrite() error {
	if half, ok := c.raw.(interface{ CloseWrite() error }); ok {
		return half.CloseWrite()
	}
	return errors.ErrUnsupported
}

func isLoopback(addr net.Addr) bool {
	tcp, ok := addr.(*net.TCPAddr)
	return ok && tcp.IP.IsLoopback()
}
