package clients

import (
	"time"

	"golang.org/x/sys/unix"
)

// setSendTimeout makes the kernel close the connection when written data have stayed unacknowledged for that long.
func setSendTimeout(fd int, timeout time.Duration) error {
	return unix.SetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, int(timeout.Milliseconds()))
}
