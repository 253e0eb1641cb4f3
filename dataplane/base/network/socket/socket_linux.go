package socket

import (
	"io"
	"net"
	"syscall"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// most is how many buffers the kernel takes at a time.
const most = 1024

// Conn is a net.Conn. One goroutine may read while another writes; further ones may not.
type Conn struct {
	net.Conn
	raw  syscall.RawConn
	in   transfer
	out  transfer
	one  [1][]byte // for Write
	vecs []unix.Iovec
	left []unix.Iovec // of vecs

	tryOnce func(fd uintptr)
	drained bool
}

// transfer is one direction. The function that makes the calls is made once, since each new one would be allocated.
type transfer struct {
	b     []byte // what is read into, or left to write
	n     int
	errno syscall.Errno
	try   func(fd uintptr) (done bool)
}

// Wrap returns a faster net.Conn for a TCP connection, and any other one as it is.
func Wrap(c net.Conn) net.Conn {
	tcp, ok := c.(*net.TCPConn)
	if !ok {
		return c // TLS does its work in larger steps
	}
	raw, err := tcp.SyscallConn()
	if err != nil {
		return c // it is closed, and will say so
	}
	s := &Conn{Conn: c, raw: raw}
	s.in.try, s.out.try = s.read, s.write
	return s
}

// NetConn is the connection that was wrapped.
func (c *Conn) NetConn() net.Conn { return c.Conn }

// Read implements net.Conn.
func (c *Conn) Read(b []byte) (int, error) {
	if len(b) == 0 {
		return 0, nil
	}
	t := &c.in
	t.b, t.n, t.errno = b, 0, 0
	err := c.raw.Read(t.try)
	t.b, c.drained = nil, t.n < len(b)
	switch {
	case err != nil:
		return 0, err
	case t.errno != 0:
		return 0, c.failed("read", t.errno)
	case t.n == 0:
		return 0, io.EOF
	}
	return t.n, nil
}

// Drained says whether the last Read has taken all that there was.
func (c *Conn) Drained() bool { return c.drained }

// gatherBytes is how much may arrive during Gather before the kernel tells Go's poller of it.
const gatherBytes = 64 << 10

// Gather is for the reader: it sleeps while input gathers, without a thread being woken for each packet.
func (c *Conn) Gather(d time.Duration) {
	c.wakeAt(gatherBytes)
	time.Sleep(d)
	c.wakeAt(1)
}

// wakeAt sets how many bytes make the connection readable. That fails only if it is closed, which the next Read reports.
func (c *Conn) wakeAt(bytes int32) {
	_ = c.raw.Control(func(fd uintptr) { setLowWater(fd, bytes) })
}

func setLowWater(fd uintptr, bytes int32) {
	_, _, _ = unix.RawSyscall6(unix.SYS_SETSOCKOPT, fd, unix.SOL_SOCKET, unix.SO_RCVLOWAT, uintptr(unsafe.Pointer(&bytes)), unsafe.Sizeof(bytes), 0)
}

func (c *Conn) read(fd uintptr) bool {
	t := &c.in
	for {
		n, _, errno := unix.RawSyscall(unix.SYS_READ, fd, uintptr(unsafe.Pointer(&t.b[0])), uintptr(len(t.b)))
		switch errno {
		case unix.EINTR:
			continue
		case unix.EAGAIN:
			return false
		case 0:
			t.n = int(n)
		}
		t.errno = errno
		return true
	}
}

// Write implements net.Conn.
func (c *Conn) Write(b []byte) (int, error) {
	c.one[0] = b
	bufs := net.Buffers(c.one[:])
	n, err := c.WriteBuffers(&bufs)
	c.one[0] = nil
	return int(n), err
}

// TryWrite writes as much of b as the kernel takes at once, whatever the deadline. It leaves an error for the next Write to meet.
func (c *Conn) TryWrite(b []byte) int {
	if c.tryOnce == nil {
		c.tryOnce = c.writeOnce
	}
	c.out.b, c.out.n = b, 0
	_ = c.raw.Control(c.tryOnce) // that fails only if the connection is closed
	c.out.b = nil
	return c.out.n
}

func (c *Conn) writeOnce(fd uintptr) {
	t := &c.out
	if n, _, errno := unix.RawSyscall(unix.SYS_WRITE, fd, uintptr(unsafe.Pointer(unsafe.SliceData(t.b))), uintptr(len(t.b))); errno == 0 {
		t.n = int(n)
	}
}

// WriteBuffers writes all of bufs and takes out what has left, like net.Buffers.WriteTo.
func (c *Conn) WriteBuffers(bufs *net.Buffers) (written int64, err error) {
	for len(*bufs) > 0 && err == nil {
		c.vecs = c.vecs[:0]
		for _, b := range (*bufs)[:min(len(*bufs), most)] {
			if len(b) > 0 {
				v := unix.Iovec{Base: &b[0]}
				v.SetLen(len(b))
				c.vecs = append(c.vecs, v)
			}
		}
		t := &c.out
		t.n, t.errno, c.left = 0, 0, c.vecs
		if err = c.raw.Write(t.try); err == nil && t.errno != 0 {
			err = c.failed("write", t.errno)
		}
		written += int64(t.n)
		consume(bufs, t.n)
		clear(c.vecs)
	}
	return written, err
}

// consume takes n bytes out of bufs, and the empty ones that follow.
func consume(bufs *net.Buffers, n int) {
	for len(*bufs) > 0 && len((*bufs)[0]) <= n {
		n -= len((*bufs)[0])
		(*bufs)[0] = nil
		*bufs = (*bufs)[1:]
	}
	if n > 0 {
		(*bufs)[0] = (*bufs)[0][n:]
	}
}

// write goes on until everything is written.
func (c *Conn) write(fd uintptr) bool {
	t := &c.out
	for len(c.left) > 0 {
		n, _, errno := unix.RawSyscall(unix.SYS_WRITEV, fd, uintptr(unsafe.Pointer(&c.left[0])), uintptr(len(c.left)))
		switch errno {
		case unix.EINTR:
			continue
		case unix.EAGAIN:
			return false
		case 0:
			t.n += int(n)
			c.skip(int(n))
		default:
			t.errno = errno
			return true
		}
	}
	return true
}

// skip takes n bytes off what is left to write.
func (c *Conn) skip(n int) {
	for n > 0 {
		v := &c.left[0]
		if size := int(v.Len); n < size {
			v.Base = (*byte)(unsafe.Add(unsafe.Pointer(v.Base), n))
			v.SetLen(size - n)
			return
		}
		n -= int(v.Len)
		c.left = c.left[1:]
	}
}

func (c *Conn) failed(op string, errno syscall.Errno) error {
	return &net.OpError{Op: op, Net: "tcp", Source: c.LocalAddr(), Addr: c.RemoteAddr(), Err: errno}
}

func peerClosed(raw syscall.RawConn) (closed bool) {
	_ = raw.Control(func(fd uintptr) { // that fails only if this end is closed, which the next Read reports
		fds := []unix.PollFd{{Fd: int32(fd), Events: unix.POLLRDHUP}}
		n, err := unix.Poll(fds, 0)
		for err == unix.EINTR {
			n, err = unix.Poll(fds, 0)
		}
		closed = err == nil && n > 0
	})
	return closed
}
