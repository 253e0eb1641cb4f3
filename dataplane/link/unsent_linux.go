package link

import (
	"errors"
	"net"

	"golang.org/x/sys/unix"

	"warren/dataplane/link/fair"
)

// setUnsentLimit limits the bytes that the kernel takes and has not sent yet.
func setUnsentLimit(c *net.TCPConn, bytes int) error {
	raw, err := c.SyscallConn()
	if err != nil {
		return err
	}
	var set error
	if err := raw.Control(func(fd uintptr) {
		set = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_NOTSENT_LOWAT, bytes)
	}); err != nil {
		return err
	}
	return set
}

// deliveryRate returns the recent rate at which data reached the other computer, in bytes per second, or 0 if the kernel does not say. It
// does not depend on how fast the process there reads.
func deliveryRate(c *net.TCPConn) (rate uint64) {
	raw, err := c.SyscallConn()
	if err != nil {
		return 0
	}
	if raw.Control(func(fd uintptr) {
		if info, err := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO); err == nil {
			rate = info.Delivery_rate
		}
	}) != nil {
		return 0
	}
	return rate
}

// tcpStats returns the kernel's figures for a connection, such as its bytes in flight and its lost packets.
func tcpStats(c *net.TCPConn) (s fair.TCPStats, known bool) {
	raw, err := c.SyscallConn()
	if err != nil {
		return s, false
	}
	err = raw.Control(func(fd uintptr) {
		info, err := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO)
		if err != nil {
			return
		}
		// The kernel gives round trips in microseconds. A retransmission that the peer reports as a duplicate (DSACK) was no loss.
		s = fair.TCPStats{RoundTrip: int64(min(info.Min_rtt, info.Rtt)) * 1e3, Segment: int(info.Snd_mss)}
		s.Packets, s.Lost, s.Arrived = info.Data_segs_out, info.Total_retrans-info.Dsack_dups, info.Bytes_acked
		s.PacingRate = info.Pacing_rate
		s.Unacknowledged, err = unix.IoctlGetInt(int(fd), unix.SIOCOUTQ)
		known = err == nil
	})
	return s, known && err == nil
}

// restartBBR makes a connection's congestion control forget its measurements if it is BBR, and leaves any other algorithm alone. The kernel
// does that when the algorithm changes, and every process may choose Reno and the system's default. If the process may not choose BBR, the
// connection keeps Reno.
func restartBBR(c *net.TCPConn) error {
	raw, err := c.SyscallConn()
	if err != nil {
		return err
	}
	var failed error
	err = raw.Control(func(fd uintptr) {
		var algorithm string
		if algorithm, failed = unix.GetsockoptString(int(fd), unix.IPPROTO_TCP, unix.TCP_CONGESTION); algorithm != "bbr" {
			return
		}
		if failed = unix.SetsockoptString(int(fd), unix.IPPROTO_TCP, unix.TCP_CONGESTION, "reno"); failed == nil {
			failed = unix.SetsockoptString(int(fd), unix.IPPROTO_TCP, unix.TCP_CONGESTION, algorithm)
		}
	})
	return errors.Join(err, failed)
}
