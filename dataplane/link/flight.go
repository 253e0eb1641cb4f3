package link

import (
	"crypto/tls"
	"fmt"
	"net"
	"os"
	"time"

	"warren/dataplane/link/fair"
)

// The kernel gives no notice when bytes have arrived, so a writer that holds frames back polls. These constants bound the interval, which
// begins short and grows.
const (
	minPollInterval = 500 * time.Microsecond
	maxPollInterval = 32 * time.Millisecond
)

// flight tracks the bytes that were written to a link and have not reached the other computer. A heartbeat cannot overtake those bytes. So
// the link counts as full when there are too many, and its writer then sends only urgent frames. It feeds a fair.InFlightLimiter with the
// kernel's figures.
type flight struct {
	fair.InFlightLimiter
	tcpStats func() (fair.TCPStats, bool) // nil if the system has no such figures
	began    time.Time
	timeout  time.Duration
	moved    time.Time // when bytes last arrived, or there was room
}

func newFlight(conn net.Conn, timeout time.Duration) *flight {
	return &flight{tcpStats: tcpStatsOf(belowTLSConn(conn)), began: time.Now(), moved: time.Now(), timeout: timeout}
}

// tcpStatsOf returns a function that reads the kernel's figures for a connection, or nil if the connection has none.
func tcpStatsOf(conn net.Conn) func() (fair.TCPStats, bool) {
	switch c := conn.(type) {
	case *net.TCPConn:
		return func() (fair.TCPStats, bool) { return tcpStats(c) }
	case interface{ TCPStats() (fair.TCPStats, bool) }:
		return c.TCPStats
	}
	return nil
}

// belowTLSConn returns the connection below TLS, or conn itself if it has no TLS.
func belowTLSConn(conn net.Conn) net.Conn {
	if t, ok := conn.(*tls.Conn); ok {
		return t.NetConn()
	}
	return conn
}

// updateFlight updates the count of bytes in flight. It returns how many bytes to write at a time, and whether so many are in flight that all but urgent
// frames must wait. It fails with a timeout if the link has been full and nothing has arrived for the link's timeout.
func (f *flight) updateFlight() (write int, full bool, err error) {
	if f.tcpStats == nil {
		return fair.MaxWrite, false, nil
	}
	now, before := time.Now(), f.Arrived()
	if clock := now.Sub(f.began).Nanoseconds(); f.Due(clock) {
		s, known := f.tcpStats()
		if !known {
			f.tcpStats = nil
			return fair.MaxWrite, false, nil
		}
		f.Observe(clock, s)
	}
	if !f.Full() || f.Arrived() > before {
		f.moved = now
	}
	if now.Sub(f.moved) > f.timeout {
		err = fmt.Errorf("nothing has arrived for %v: %w", f.timeout, os.ErrDeadlineExceeded)
	}
	return f.WriteSize(), f.Full(), err
}

// pollInterval returns how long the writer of a full link waits before it calls updateFlight again. That is about as long as the time since
// bytes last arrived.
func (f *flight) pollInterval() time.Duration {
	return min(max(time.Since(f.moved), minPollInterval), maxPollInterval)
}
