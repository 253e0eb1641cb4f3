//go:build !linux

package link

import (
	"net"

	"warren/dataplane/link/fair"
)

// setUnsentLimit limits the bytes that the kernel accepts and has not sent yet. On this system, the limit also covers the bytes in flight.
func setUnsentLimit(c *net.TCPConn, bytes int) error { return c.SetWriteBuffer(bytes) }

// deliveryRate returns 0, because this system does not report the rate.
func deliveryRate(*net.TCPConn) uint64 { return 0 }

// tcpStats has no figures on this system. The write buffer limits the bytes in flight instead.
func tcpStats(*net.TCPConn) (s fair.TCPStats, known bool) { return s, false }

// restartBBR does nothing, because only Linux tells how fast TCP paces a connection.
func restartBBR(*net.TCPConn) error { return nil }
