package clients

import (
	"time"

	"golang.org/x/sys/unix"
)

// setSendTimeout has the system end the connection when what was written has not been taken for that long.
func setSendTimeout(fd int, timeout time.Duration) error {
	return unix.SetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, int(timeout.Milliseconds()))
}
