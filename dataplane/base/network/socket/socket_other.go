//go:build !linux

package socket

import (
	"net"
	"syscall"
)

// Wrap returns the connection as it is.
func Wrap(c net.Conn) net.Conn { return c }

// WrapBelowLayer returns the connection as it is.
func WrapBelowLayer(c net.Conn) net.Conn { return c }

func peerClosed(syscall.RawConn) bool { return false }
