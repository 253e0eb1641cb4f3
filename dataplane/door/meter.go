package door

import (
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

// Meter counts what a connection carries.
type Meter struct {
	net.Conn
	data                          net.Conn // the same, for reading and writing
	received, reads, sent, writes atomic.Uint64
}

func newMeter(nc net.Conn) *Meter { return &Meter{Conn: nc, data: socket.Wrap(nc)} }

// Read implements net.Conn.
func (m *Meter) Read(b []byte) (int, error) {
	n, err := m.data.Read(b)
	if n > 0 {
		m.received.Add(uint64(n))
		m.reads.Add(1)
	}
	return n, err
}

// Write implements net.Conn.
func (m *Meter) Write(b []byte) (int, error) {
	n, err := m.data.Write(b)
	if n > 0 {
		m.sent.Add(uint64(n))
		m.writes.Add(1)
	}
	return n, err
}

// WriteParts writes parts one after the other, with one system call where the connection can do that.
func (m *Meter) WriteParts(parts net.Buffers) (err error) {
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

func (m *Meter) traffic() Traffic {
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

// Data is the connection through which the meter reads and writes.
func (m *Meter) Data() net.Conn { return m.data }

// ResetOnClose has the connection end with a reset instead of the end of its stream.
func (m *Meter) ResetOnClose() {
	control(m.Conn, func(fd int) {
		_ = syscall.SetsockoptLinger(fd, syscall.SOL_SOCKET, syscall.SO_LINGER, &syscall.Linger{Onoff: 1}) // it ends either way
	})
}

// layer is a connection on top of another one, such as TLS or a WebSocket.
type layer interface{ NetConn() net.Conn }

// control calls f with the connection's file descriptor, unless it has none or is closed.
func control(nc net.Conn, f func(fd int)) {
	for upper, ok := nc.(layer); ok; upper, ok = nc.(layer) {
		nc = upper.NetConn()
	}
	sc, ok := nc.(syscall.Conn)
	if !ok {
		return
	}
	if raw, err := sc.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) { f(int(fd)) }) // an error: it is closed
	}
}
