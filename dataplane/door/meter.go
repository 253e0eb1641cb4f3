package door

import (
	"crypto/tls"
	"errors"
	"net"
	"syscall"
	"time"

	"warren/dataplane/base/info/traffic"
	"warren/dataplane/base/network/receivebuffer"
	"warren/dataplane/base/network/socket"
	"warren/dataplane/door/outgoing"
)

// Meter is a client's socket, with counters of its traffic. Its writes pass through an outgoing.Conn, which can divert them to the spool, a
// temporary file for output that the client is slow to read.
type Meter struct {
	net.Conn
	data, out net.Conn               // the connections that Read and Write use
	spoolConn *outgoing.Conn         // the layer that spools output
	buffer    *receivebuffer.Account // bounds the kernel's receive buffer; may be nil
	// own counts the traffic of this connection, and total that of all the node's connections.
	own   traffic.Sockets
	total *traffic.Sockets
}

// newMeter wraps an accepted connection. A plain socket gets a new outgoing.Conn. With TLS or a WebSocket that layer has to lie
// beneath, where the listener has put it, so newMeter looks for it there.
func newMeter(nc net.Conn, total *traffic.Sockets) *Meter {
	m := &Meter{Conn: nc, data: socket.Wrap(nc), total: total}
	m.spoolConn = outgoing.Wrap(m.data)
	_, secure := nc.(*tls.Conn)
	if _, web := nc.(upgrader); !secure && !web {
		m.out = m.spoolConn
		return m
	}
	m.out = nc
	for upper, ok := nc.(layer); ok; upper, ok = upper.NetConn().(layer) {
		if c, found := upper.(*outgoing.Conn); found {
			m.spoolConn = c
		}
	}
	return m
}

// Close implements net.Conn. If data are spooled, it closes the lowest layer first, because the closing alert of TLS would wait
// behind them.
func (m *Meter) Close() error {
	if m.spoolConn.Spooled() > 0 {
		_ = m.spoolConn.Close() // the Close below reports any error
	}
	return m.Conn.Close()
}

// SetWriteDeadline implements net.Conn.
func (m *Meter) SetWriteDeadline(t time.Time) error { return m.out.SetWriteDeadline(t) }

// SetDeadline implements net.Conn.
func (m *Meter) SetDeadline(t time.Time) error { return m.out.SetDeadline(t) }

// CloseWrite shuts down the sending side after all output has been sent. It returns errors.ErrUnsupported if the connection cannot be half
// closed.
func (m *Meter) CloseWrite() error {
	m.awaitSent(nil)
	half, ok := m.Conn.(interface{ CloseWrite() error })
	if !ok {
		return errors.ErrUnsupported
	}
	return half.CloseWrite()
}

// Spooled reports whether the client has yet to read what was written to the spool; see package outgoing.
func (m *Meter) Spooled() bool { return m.spoolConn.Spooled() > 0 }

// awaitSent waits until nothing is spooled for the connection, or stop is closed. stop may be nil.
func (m *Meter) awaitSent(stop <-chan struct{}) {
	for sent := m.spoolConn.Sent(); sent != nil; sent = m.spoolConn.Sent() {
		select {
		case <-sent:
		case <-stop:
			return
		}
	}
}

// Read implements net.Conn.
func (m *Meter) Read(b []byte) (int, error) {
	n, err := m.data.Read(b)
	if n > 0 {
		m.buffer.NoteRead(n)
		m.own.CountRead(uint64(n))
		m.total.CountRead(uint64(n))
	}
	return n, err
}

// Write implements net.Conn.
func (m *Meter) Write(b []byte) (int, error) {
	n, err := m.out.Write(b)
	if n > 0 {
		m.own.CountWrite(uint64(n))
		m.total.CountWrite(uint64(n))
	}
	return n, err
}

// partWriter is a connection that writes several slices as one message, as a WebSocket does.
type partWriter interface {
	WriteMessage(parts [][]byte) (int64, error)
}

// writeParts writes parts one after the other, without copying them: with one system call where the connection can do
// that, and as one message over a WebSocket.
func (m *Meter) writeParts(parts net.Buffers) (err error) {
	var n int64
	switch c := m.out.(type) {
	case *outgoing.Conn:
		n, err = c.WriteBuffers(&parts)
	case partWriter:
		n, err = c.WriteMessage(parts)
	default:
		n, err = parts.WriteTo(c)
	}
	if n > 0 {
		m.own.CountWrite(uint64(n))
		m.total.CountWrite(uint64(n))
	}
	return err
}

// pending returns the number of written bytes that the peer has not acknowledged, or 0 if the connection is closed or not TCP, or
// the system does not report it.
func pending(nc net.Conn) (n uint64) {
	withDescriptor(nc, func(fd int) {
		n = unacknowledged(fd)
	})
	return n
}

// descriptor is the number of the connection's file descriptor, 0 if it has none.
func descriptor(nc net.Conn) (number int) {
	withDescriptor(nc, func(fd int) { number = fd })
	return number
}

// Gather lets the socket pause before a read, as socket.Conn describes. The pause lies beneath TLS, since only the socket knows when all
// input has been read. Gather has no effect on a connection that cannot pause.
func (m *Meter) Gather(pause func() time.Duration) {
	if s, ok := m.spoolConn.Conn.(interface{ Gather(func() time.Duration) }); ok {
		s.Gather(pause)
	}
}

// ResetOnClose makes Close send a TCP reset instead of an orderly end of the stream.
func (m *Meter) ResetOnClose() {
	withDescriptor(m.Conn, func(fd int) {
		// the connection closes even if this fails
		_ = syscall.SetsockoptLinger(fd, syscall.SOL_SOCKET, syscall.SO_LINGER, &syscall.Linger{Onoff: 1})
	})
}

// layer is a connection on top of another one, such as TLS or a WebSocket.
type layer interface{ NetConn() net.Conn }

// lowestLayer returns the connection below all layers.
func lowestLayer(nc net.Conn) net.Conn {
	for upper, ok := nc.(layer); ok; upper, ok = nc.(layer) {
		nc = upper.NetConn()
	}
	return nc
}

// proxyOf returns the address from which a connection's PROXY header has come, or nil if the connection had none.
func proxyOf(nc net.Conn) net.Addr {
	if proxied, ok := lowestLayer(nc).(interface{ ProxyAddr() net.Addr }); ok {
		return proxied.ProxyAddr()
	}
	return nil
}

// withDescriptor calls f with the connection's file descriptor, unless it has none or is closed.
func withDescriptor(nc net.Conn, f func(fd int)) {
	sc, ok := lowestLayer(nc).(syscall.Conn)
	if !ok {
		return
	}
	if raw, err := sc.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) { f(int(fd)) }) // an error means that the connection is closed
	}
}

// PeerClosed reports whether the client has closed its socket, so that no read can block any more.
func (m *Meter) PeerClosed() bool { return socket.PeerClosed(m.Conn) }
