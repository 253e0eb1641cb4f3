package receivebuffer

import (
	"time"

	"golang.org/x/sys/unix"
)

// Descriptor is the Socket of a TCP connection. It calls f with the connection's file descriptor, unless there is none or it is closed.
// Its methods ignore errors, which mean that the connection is closed or not TCP.
type Descriptor func(f func(fd int))

// TakeOver implements Socket. It needs Linux 5.14.
func (d Descriptor) TakeOver() (taken bool) {
	d(func(fd int) { taken = setLocked(fd, true) })
	return taken
}

// HandBack implements Socket.
func (d Descriptor) HandBack() {
	d(func(fd int) { setLocked(fd, false) })
}

// setLocked sets whether the size is locked against the kernel's changes, and reports whether the call has changed that.
func setLocked(fd int, locked bool) bool {
	before, err := unix.GetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_BUF_LOCK)
	locks := before &^ unix.SOCK_RCVBUF_LOCK
	if locked {
		locks |= unix.SOCK_RCVBUF_LOCK
	}
	return err == nil && locks != before && unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_BUF_LOCK, locks) == nil
}

// Size implements Socket.
func (d Descriptor) Size() (bytes int64) {
	d(func(fd int) {
		if size, err := unix.GetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVBUF); err == nil {
			bytes = int64(size)
		}
	})
	return bytes
}

// Traffic implements Socket.
func (d Descriptor) Traffic() (perRoundTrip int64, roundTrip time.Duration) {
	d(func(fd int) {
		if about, err := unix.GetsockoptTCPInfo(fd, unix.IPPROTO_TCP, unix.TCP_INFO); err == nil {
			unread, _ := unix.IoctlGetInt(fd, unix.SIOCINQ)
			perRoundTrip, roundTrip = max(int64(about.Rcv_space), int64(unread)), time.Duration(about.Min_rtt)*time.Microsecond
		}
	})
	return perRoundTrip, roundTrip
}

// Enlarge implements Socket. SO_RCVBUF cannot exceed net.core.rmem_max, which is often only 208 KiB. But while the size is not locked, the
// kernel makes room for the bytes that SO_RCVLOWAT asks for, within net.ipv4.tcp_rmem, and keeps that room.
func (d Descriptor) Enlarge(window int64) {
	d(func(fd int) {
		setLocked(fd, false)
		_ = unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVLOWAT, int(window))
		_ = unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVLOWAT, 1)
		setLocked(fd, true)
	})
}
