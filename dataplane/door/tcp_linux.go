package door

import "golang.org/x/sys/unix"

// unacknowledged returns the number of bytes written to a TCP socket that the peer has not acknowledged.
func unacknowledged(fd int) uint64 {
	n, err := unix.IoctlGetInt(fd, unix.SIOCOUTQ)
	if err != nil {
		return 0
	}
	return uint64(max(n, 0))
}

// broken reports whether a TCP connection was reset or has timed out. An orderly close by the peer does not count.
func broken(fd int) bool {
	about, err := unix.GetsockoptTCPInfo(fd, unix.IPPROTO_TCP, unix.TCP_INFO)
	return err == nil && about.State == unix.BPF_TCP_CLOSE
}

// limitUnsent limits the unsent bytes that a socket buffers. Bytes in flight do not count, so the limit does not slow down a distant
// client.
func limitUnsent(fd, bytes int) {
	_ = unix.SetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_NOTSENT_LOWAT, bytes) // not every socket is TCP
}
