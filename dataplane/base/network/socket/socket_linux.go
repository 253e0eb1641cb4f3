package socket

import (
	"net"
	"syscall"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// maxBuffers is the largest number of buffers that the kernel accepts in one call.
const maxBuffers = 1024

// Conn is a net.Conn that uses raw system calls. It allows one reader and one writer at a time.
type Conn struct {
	net.Conn
	raw       syscall.RawConn
	in        transfer
	out       transfer
	one       [1][]byte // the single buffer of Write, kept here to avoid an allocation
	vecs      []unix.Iovec
	unwritten []unix.Iovec // the part of vecs that is not written yet

	tryOnce func(fd uintptr) // writeOnce, stored so that TryWrite does not allocate

	drained bool                 // the last read has emptied the socket's receive buffer
	pause   func() time.Duration // see Gather; may be nil

	readsAhead bool         // see WrapBelowLayer
	ahead      []byte       // what was read ahead, and not yet returned by Read
	borrowed   *aheadBuffer // holds ahead; nil if ahead is empty
}

// transfer is the state of the current read or write. try is stored once, because creating the function value for each call would allocate.
type transfer struct {
	b     []byte // the buffer to read into, or the bytes left to write
	n     int
	errno syscall.Errno
	try   func(fd uintptr) (done bool)
}

// Wrap returns a faster net.Conn for a TCP connection, and any other one as it is.
func Wrap(c net.Conn) net.Conn {
	tcp, ok := c.(*net.TCPConn)
	if !ok {
		return c
	}
	raw, err := tcp.SyscallConn()
	if err != nil {
		return c // the connection is closed, which its next use reports
	}
	s := &Conn{Conn: c, raw: raw}
	s.in.try, s.out.try = s.read, s.write
	return s
}

// WrapBelowLayer is Wrap for a connection below TLS or a WebSocket. Such a layer reads one record at a time, so the connection reads ahead.
func WrapBelowLayer(c net.Conn) net.Conn {
	c = Wrap(c)
	if s, ok := c.(*Conn); ok {
		s.readsAhead = true
	}
	return c
}

// NetConn is the connection that was wrapped.
func (c *Conn) NetConn() net.Conn { return c.Conn }

// Write implements net.Conn.
func (c *Conn) Write(b []byte) (int, error) {
	c.one[0] = b
	bufs := net.Buffers(c.one[:])
	n, err := c.WriteBuffers(&bufs)
	c.one[0] = nil
	return int(n), err
}

// TryWrite writes as much of b as the kernel accepts without blocking, regardless of the deadline, and returns that count. It ignores
// errors, which the next Write will report.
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

// WriteBuffers writes all of bufs and removes the written bytes from it, like net.Buffers.WriteTo.
func (c *Conn) WriteBuffers(bufs *net.Buffers) (written int64, err error) {
	for len(*bufs) > 0 && err == nil {
		c.vecs = c.vecs[:0]
		for _, b := range (*bufs)[:min(len(*bufs), maxBuffers)] {
			if len(b) > 0 {
				v := unix.Iovec{Base: &b[0]}
				v.SetLen(len(b))
				c.vecs = append(c.vecs, v)
			}
		}
		t := &c.out
		t.n, t.errno, c.unwritten = 0, 0, c.vecs
		if err = c.raw.Write(t.try); err == nil && t.errno != 0 {
			err = c.opError("write", t.errno)
		}
		written += int64(t.n)
		consume(bufs, t.n)
		clear(c.vecs)
	}
	return written, err
}

// consume removes the first n bytes from bufs, and any empty buffers that follow them.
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

// write writes c.unwritten. It returns false if the socket is full, so that the poller calls it again.
func (c *Conn) write(fd uintptr) bool {
	t := &c.out
	for len(c.unwritten) > 0 {
		n, _, errno := unix.RawSyscall(unix.SYS_WRITEV, fd, uintptr(unsafe.Pointer(&c.unwritten[0])), uintptr(len(c.unwritten)))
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
		v := &c.unwritten[0]
		if size := int(v.Len); n < size {
			v.Base = (*byte)(unsafe.Add(unsafe.Pointer(v.Base), n))
			v.SetLen(size - n)
			return
		}
		n -= int(v.Len)
		c.unwritten = c.unwritten[1:]
	}
}

func (c *Conn) opError(op string, errno syscall.Errno) error {
	return &net.OpError{Op: op, Net: "tcp", Source: c.LocalAddr(), Addr: c.RemoteAddr(), Err: errno}
}

// peerClosed reports, without blocking, whether the other end has closed the connection. There may still be bytes to read.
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
