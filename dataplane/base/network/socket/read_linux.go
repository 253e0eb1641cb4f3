package socket

import (
	"io"
	"sync"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// aheadBuffer holds the bytes that a connection has read beyond its caller's buffer. A connection borrows one only while it has such
// bytes, so an idle connection takes no memory for reading ahead.
type aheadBuffer [16 << 10]byte

var aheadBuffers = sync.Pool{New: func() any { return new(aheadBuffer) }}

// gatherBytes is how much may arrive during a pause before the kernel tells Go's poller of it.
const gatherBytes = 64 << 10

// Gather makes Read call pause whenever all input has been read, and sleep for the returned time, which may be 0. Input accumulates
// meanwhile, without a thread being woken for each packet. Only the connection's reader may call Gather.
func (c *Conn) Gather(pause func() time.Duration) { c.pause = pause }

// Read implements net.Conn.
func (c *Conn) Read(b []byte) (int, error) {
	if len(b) == 0 {
		return 0, nil
	}
	if len(c.ahead) > 0 {
		n := copy(b, c.ahead)
		c.keepAhead(c.ahead[n:])
		return n, nil
	}
	if c.drained && c.pause != nil {
		c.sleep(c.pause())
	}
	t := &c.in
	t.b, t.n, t.errno = b, 0, 0
	err := c.raw.Read(t.try)
	t.b = nil
	switch {
	case err != nil:
		return 0, err
	case t.errno != 0:
		return 0, c.opError("read", t.errno)
	case t.n == 0:
		return 0, io.EOF
	}
	return t.n, nil
}

// keepAhead keeps the given part of the borrowed buffer for the next Read. If that part is empty, the buffer goes back to the pool.
func (c *Conn) keepAhead(rest []byte) {
	c.ahead = rest
	if len(rest) == 0 {
		aheadBuffers.Put(c.borrowed)
		c.ahead, c.borrowed = nil, nil
	}
}

func (c *Conn) sleep(d time.Duration) {
	if d > 0 {
		c.setReadableAt(gatherBytes)
		time.Sleep(d)
		c.setReadableAt(1)
	}
}

// setReadableAt sets how many bytes make the connection readable. That fails only if it is closed, which the next Read reports.
func (c *Conn) setReadableAt(bytes int32) {
	_ = c.raw.Control(func(fd uintptr) { setLowWater(fd, bytes) })
}

func setLowWater(fd uintptr, bytes int32) {
	_, _, _ = unix.RawSyscall6(unix.SYS_SETSOCKOPT, fd, unix.SOL_SOCKET, unix.SO_RCVLOWAT, uintptr(unsafe.Pointer(&bytes)), unsafe.Sizeof(bytes), 0)
}

// read reads into c.in, and what does not fit there into c.ahead. It returns false if no data are there, so that the poller calls it again.
func (c *Conn) read(fd uintptr) bool {
	t := &c.in
	var extra []byte
	if c.readsAhead {
		c.borrowed = aheadBuffers.Get().(*aheadBuffer)
		extra = c.borrowed[:]
	}
	n, errno := readInto(fd, t.b, extra)
	t.n, c.drained = min(n, len(t.b)), n < len(t.b)+len(extra)
	if c.readsAhead {
		c.keepAhead(extra[:n-t.n])
	}
	if errno == unix.EAGAIN {
		return false
	}
	t.errno = errno
	return true
}

// readInto fills first and then second, which may be empty, with one system call. It returns 0 with an error.
func readInto(fd uintptr, first, second []byte) (int, unix.Errno) {
	vecs := [2]unix.Iovec{{Base: unsafe.SliceData(first)}, {Base: unsafe.SliceData(second)}}
	vecs[0].SetLen(len(first))
	vecs[1].SetLen(len(second))
	for {
		n, _, errno := unix.RawSyscall(unix.SYS_READV, fd, uintptr(unsafe.Pointer(&vecs)), uintptr(len(vecs)))
		if errno == 0 {
			return int(n), 0
		}
		if errno != unix.EINTR {
			return 0, errno
		}
	}
}
