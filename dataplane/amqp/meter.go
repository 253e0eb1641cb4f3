package amqp

import (
	"crypto/tls"
	"net"
	"sync/atomic"
	"syscall"

	"warren/dataplane/socket"
)

// Traffic is what went over a connection, without TLS's own overhead: octets, and reads or writes that carried them. Pending is
// how many octets the system holds that the peer has not acknowledged; 0 where it does not say.
type Traffic struct {
	Received, Reads uint64
	Sent, Writes    uint64
	Pending         uint64
}

// meter counts what a connection carries.
type meter struct {
	net.Conn
	data                          net.Conn // the same, for reading and writing
	received, reads, sent, writes atomic.Uint64
}

func newMeter(nc net.Conn) *meter { return &meter{Conn: nc, data: socket.Wrap(nc)} }

// Read implements net.Conn.
func (m *meter) Read(b []byte) (int, error) {
	n, err := m.data.Read(b)
	if n > 0 {
		m.received.Add(uint64(n))
		m.reads.Add(1)
	}
	return n, err
}

// Write implements net.Conn.
func (m *meter) Write(b []byte) (int, error) {
	n, err := m.data.Write(b)
	if n > 0 {
		m.sent.Add(uint64(n))
		m.writes.Add(1)
	}
	return n, err
}

// writeParts writes parts one after the other, with one system call where the connection can do that.
func (m *meter) writeParts(parts net.Buffers) (err error) {
	var n int64
	if c, ok := m.data.(interface {
		WriteBuffers(*net.Buffers) (int64, error)
	}); ok {
		n, err = c.WriteBuffers(&parts)
	} else {
		n, err = parts.WriteTo(m.data)
	}
	if n > 0 {
		m.sent.Add(uint64(n))
		m.writes.Add(1)
	}
	return err
}

func (m *meter) traffic() Traffic {
	return Traffic{
		Received: m.received.Load(), Reads: m.reads.Load(), Sent: m.sent.Load(), Writes: m.writes.Load(), Pending: pending(m.Conn),
	}
}

// pending is what the connection has been given and the peer has not acknowledged, in bytes; 0 if it is closed, or no TCP.
func pending(nc net.Conn) (n uint64) {
	control(nc, func(fd int) {
		n = unacknowledged(fd)
	})
	return n
}

// descriptor is the number of the connection's file descriptor, 0 if it has none.
func descriptor(nc net.Conn) (number int) {
	control(nc, func(fd int) { number = fd })
	return number
}

// resetOnClose has the connection end with a reset instead of the end of its stream.
func resetOnClose(nc net.Conn) {
	control(nc, func(fd int) {
		_ = syscall.SetsockoptLinger(fd, syscall.SOL_SOCKET, syscall.SO_LINGER, &syscall.Linger{Onoff: 1}) // it ends either way
	})
}

// control calls f with the connection's file descriptor, unless it has none or is closed.
func control(nc net.Conn, f func(fd int)) {
	if tc, ok := nc.(*tls.Conn); ok {
		nc = tc.NetConn()
	}
	sc, ok := nc.(syscall.Conn)
	if !ok {
		return
	}
	if raw, err := sc.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) { f(int(fd)) }) // an error: it is closed
	}
}
