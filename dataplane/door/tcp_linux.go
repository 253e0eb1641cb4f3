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

// broken reports whether a TCP connection was reset, or has timed out. One that the peer has only closed is not.
func broken(fd int) bool {
	about, err := unix.GetsockoptTCPInfo(fd, unix.IPPROTO_TCP, unix.TCP_INFO)
	return err == nil && about.State == unix.BPF_TCP_CLOSE
}

// limitUnsent bounds what waits in a socket for the peer's window. What is under way does not count, so a distant
// client is no slower for it.
func limitUnsent(fd, bytes int) {
	_ = unix.SetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_NOTSENT_LOWAT, bytes) // not every socket is TCP
}
