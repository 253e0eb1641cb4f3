package door

import "golang.org/x/sys/unix"

// unacknowledged is what a TCP socket was given and the peer has not acknowledged, in bytes.
func unacknowledged(fd int) uint64 {
	n, err := unix.IoctlGetInt(fd, unix.SIOCOUTQ)
	if err != nil {
		return 0
	}
	return uint64(max(n, 0))
}
