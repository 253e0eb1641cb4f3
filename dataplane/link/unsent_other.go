//go:build !linux

package link

import (
	"net"

	"warren/dataplane/link/fair"
)

// setUnsentLimit limits the bytes that the kernel takes and has not sent yet, and here also those on their way.
func setUnsentLimit(c *net.TCPConn, bytes int) error { return c.SetWriteBuffer(bytes) }

// deliveryRate is not known here.
func deliveryRate(*net.TCPConn) uint64 { return 0 }

// tcpStats knows nothing here; the write buffer limits what is on its way.
func tcpStats(*net.TCPConn) (s fair.TCPStats, known bool) { return s, false }

// restartBBR does nothing, because only Linux tells how fast TCP paces a connection.
func restartBBR(*net.TCPConn) error { return nil }
