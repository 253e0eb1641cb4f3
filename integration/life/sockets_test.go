//go:build soak

package life

import (
	"errors"
	"net"
	"time"

	"warren/integration/harness"
)

// dialer opens a client's socket.
type dialer func(address string) (net.Conn, error)

func dialPlain(address string) (net.Conn, error) {
	return net.DialTimeout("tcp", address, harness.Hang)
}

// A busy worker reads its socket for readingTime, and then not for busyTime, which is below its heartbeat timeout.
const (
	readingTime = 2 * time.Second
	busyTime    = 8 * time.Second
)

// busySocket is the socket of a worker whose library reads nothing during a job. The Go client alone would always read at once.
type busySocket struct {
	net.Conn
	nextJob time.Time
}

// dialBusy gives the socket a small buffer, so that unread deliveries pile up in the broker and not in the client's kernel.
func dialBusy(address string) (net.Conn, error) {
	socket, err := dialPlain(address)
	if err != nil {
		return nil, err
	}
	if err := socket.(*net.TCPConn).SetReadBuffer(64 << 10); err != nil {
		return nil, errors.Join(err, socket.Close())
	}
	return &busySocket{Conn: socket, nextJob: time.Now().Add(readingTime)}, nil
}

func (s *busySocket) Read(p []byte) (int, error) {
	if time.Now().After(s.nextJob) {
		time.Sleep(busyTime)
		s.nextJob = time.Now().Add(readingTime)
	}
	return s.Conn.Read(p)
}
