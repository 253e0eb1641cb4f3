package socket

import (
	"net"
	"syscall"
)

// PeerClosed reports whether the other end has closed the connection beneath c, so that no read can block any more. There may still be
// bytes to read. It does not block, and returns false if it cannot find out.
func PeerClosed(c net.Conn) bool {
	for {
		switch layer := c.(type) {
		case interface{ PeerClosed() bool }:
			return layer.PeerClosed()
		case interface{ NetConn() net.Conn }:
			c = layer.NetConn()
		case syscall.Conn:
			raw, err := layer.SyscallConn()
			return err == nil && peerClosed(raw)
		default:
			return false
		}
	}
}
