package receivebuffer

import (
	"math"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// Descriptor is the Socket of a TCP connection. It calls f with the connection's file descriptor, unless there is none or it is closed.
// Its methods ignore errors, which mean that the connection is closed or not TCP.
type Descriptor func(f func(fd int))

// Size implements Socket.
func (d Descriptor) Size() (bytes int64) {
	d(func(fd int) {
		if size, err := unix.GetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVBUF); err == nil {
			bytes = int64(size)
		}
	})
	return bytes
}

// RoundTrip implements Socket.
func (d Descriptor) RoundTrip() (shortest time.Duration) {
	d(func(fd int) {
		if about, err := unix.GetsockoptTCPInfo(fd, unix.IPPROTO_TCP, unix.TCP_INFO); err == nil {
			shortest = time.Duration(about.Min_rtt) * time.Microsecond
		}
	})
	return shortest
}

// Shrink implements Socket. The kernel doubles the value of SO_RCVBUF, after it has lowered the value to net.core.rmem_max.
//
// The kernel drops what arrives within the advertised window and does not fit the buffer. During an alarm, the sender would repeat that
// data at ever longer intervals, and so stay silent for up to two minutes after the alarm. So the window shrinks first.
func (d Descriptor) Shrink(bytes int64) bool {
	bytes = min(bytes, largestSetting())
	size, fits := d.Size(), true
	d(func(fd int) {
		needed := roomForWindow(fd)
		fits = needed <= bytes
		switch {
		case fits:
			setOption(fd, unix.SO_RCVBUF, bytes/2)
			limitWindow(fd, bytes)
			return
		case needed <= min(size, largestSetting()):
			setOption(fd, unix.SO_RCVBUF, needed/2)
		default:
			if locks, err := unix.GetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_BUF_LOCK); err == nil {
				setOption(fd, unix.SO_BUF_LOCK, int64(locks|unix.SOCK_RCVBUF_LOCK))
			}
		}
		limitWindow(fd, bytes/4)
	})
	return fits
}

// largestSetting returns the largest size that SO_RCVBUF can set. It asks a socket, since a container may not see net.core.rmem_max.
var largestSetting = sync.OnceValue(func() int64 {
	fd, err := unix.Socket(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return math.MaxInt32
	}
	defer unix.Close(fd)
	setOption(fd, unix.SO_RCVBUF, math.MaxInt32)
	return Descriptor(func(f func(int)) { f(fd) }).Size()
})

// roomForWindow returns the size that a buffer needs for all that the sender may still send. Linux before 6.2 reports no window.
func roomForWindow(fd int) int64 {
	about, err := unix.GetsockoptTCPInfo(fd, unix.IPPROTO_TCP, unix.TCP_INFO)
	if err != nil || about.Rcv_wnd == 0 {
		return 0
	}
	unread, _ := unix.IoctlGetInt(fd, unix.SIOCINQ)
	return 2 * (int64(unread) + int64(about.Rcv_wnd))
}

// limitWindow bounds the windows that the kernel advertises from now on.
func limitWindow(fd int, bytes int64) {
	_ = unix.SetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_WINDOW_CLAMP, int(bytes))
}

// Enlarge implements Socket. SO_RCVBUF cannot exceed net.core.rmem_max, which is often only 208 KiB. But while the size is not locked, the
// kernel makes room for the bytes that SO_RCVLOWAT asks for, and keeps that room. Payload takes at least about half of a buffer. Linux
// before 5.14 cannot unlock the size, so SO_RCVBUF alone acts there.
func (d Descriptor) Enlarge(bytes int64, free bool) {
	d(func(fd int) {
		// The kernel may have lowered its limit on the window while the buffer was small.
		defer limitWindow(fd, bytes)
		setOption(fd, unix.SO_RCVBUF, bytes/2)
		locks, err := unix.GetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_BUF_LOCK)
		if err != nil {
			return
		}
		setOption(fd, unix.SO_BUF_LOCK, int64(locks&^unix.SOCK_RCVBUF_LOCK))
		setOption(fd, unix.SO_RCVLOWAT, bytes/2)
		setOption(fd, unix.SO_RCVLOWAT, 1)
		if !free {
			setOption(fd, unix.SO_BUF_LOCK, int64(locks))
		}
	})
}

func setOption(fd, option int, value int64) {
	_ = unix.SetsockoptInt(fd, unix.SOL_SOCKET, option, int(value))
}
