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

// maxPendingHeaders limits how many connections may be waiting to send their PROXY header. At the limit, silent connections are closed to make
// room for new ones.
const maxPendingHeaders = 1024

// proxiedListener accepts connections from a load balancer, which first sends a header with the client's address (the PROXY protocol,
// version 1 or 2). Each header is read on its own goroutine, so that a slow one delays no other connection.
type proxiedListener struct {
	net.Listener
	timeout time.Duration
	log     *slog.Logger

	ready       chan net.Conn
	failed      chan error
	headerSlots *connlimit.Set
	ctx         context.Context // until Close
	close       context.CancelFunc
	tasks       sync.WaitGroup
}

func newProxiedListener(ln net.Listener, timeout time.Duration, log *slog.Logger) *proxiedListener {
	l := &proxiedListener{
		Listener: ln, timeout: timeout, log: log,
		ready: make(chan net.Conn), failed: make(chan error), headerSlots: connlimit.New(connlimit.CapToFileLimit(maxPendingHeaders)),
	}
	l.ctx, l.close = context.WithCancel(context.Background())
	l.tasks.Go(l.run)
	return l
}

// run accepts connections, and reads the header of each on its own goroutine. It passes the listener's errors on to Accept.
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
		place, err := l.headerSlots.Take(l.ctx, nc)
		if err != nil {
			return
		}
		l.tasks.Go(func() { l.readProxyHeader(nc, place) })
	}
}

// readProxyHeader reads a connection's PROXY header, and then hands the connection to Accept.
func (l *proxiedListener) readProxyHeader(nc net.Conn, place *connlimit.Slot) {
	defer place.Release()
	stop := context.AfterFunc(l.ctx, func() { _ = nc.Close() }) // ends the wait for the header
	defer stop()
	c := proxyproto.NewConn(nc, proxyproto.WithPolicy(proxyproto.REQUIRE), proxyproto.SetReadHeaderTimeout(l.timeout))
	if c.ProxyHeader() == nil {
		if l.ctx.Err() != nil {
			return
		}
		l.log.Warn("connection without a PROXY header closed; proxy_protocol is on, so clients must come through the load balancer",
			"remote", nc.RemoteAddr().String())
		_ = nc.Close() // nothing has been written to it
		return
	}
	place.MarkBusy() // the connection is no longer silent, and must not be evicted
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

// Close implements net.Listener. It returns when all goroutines that read headers have ended.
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

// RemoteAddr returns the client's address from the header. A loopback address in the header is ignored, so that a remote client cannot pass
// as a local one, which may log in as guest.
func (c *proxiedConn) RemoteAddr() net.Addr {
	if said := c.Conn.RemoteAddr(); !isLoopback(said) {
		return said
	}
	return c.raw.RemoteAddr()
}

// ProxyAddr returns the address of the load balancer.
func (c *proxiedConn) ProxyAddr() net.Addr { return c.raw.RemoteAddr() }

// SyscallConn implements syscall.Conn, so that the server can inspect the socket.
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
