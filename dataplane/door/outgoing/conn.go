package outgoing

import (
	"errors"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"warren/dataplane/base/deque"
	"warren/dataplane/base/files/spool"
	"warren/dataplane/base/network/socket"
)

// Conn is a connection whose output can be diverted to the spool on disk, so that a slow peer does not keep messages in memory. While it is
// diverted, writes append to its backlog in the spool and return at once, and a goroutine sends the backlog as fast as the peer reads.
// Otherwise a write waits until the backlog is sent, as it would for a full socket.
//
// Conn lies beneath TLS and WebSockets, because those do not survive an interrupted write. It allows one writer at a time.
type Conn struct {
	net.Conn
	writing  atomic.Bool    // a write is under way
	slowPath atomic.Bool    // the connection is or was diverted, so a write has to take the slow path
	spooled  atomic.Int64   // the bytes of backlog
	sending  sync.WaitGroup // the goroutine of sendBacklog

	mu          sync.Mutex
	pager       *Pager // owns the spool that receives the diverted writes
	diverted    bool
	interrupted bool      // the socket's deadline was set in the past, to end a blocked write
	deadline    time.Time // the write deadline that the user has set
	backlog     deque.Deque[spool.Extent]
	err         error         // why nothing more can be sent
	changed     chan struct{} // see nextChange; nil unless somebody waits
	whenSent    func()
}

// Wrap makes a Conn.
func Wrap(nc net.Conn) *Conn { return &Conn{Conn: nc} }

type listener struct{ net.Listener }

// NewListener wraps the connections of a listener that lies beneath TLS or WebSockets.
func NewListener(inner net.Listener) net.Listener { return listener{inner} }

// Accept implements net.Listener.
func (l listener) Accept() (net.Conn, error) {
	nc, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return Wrap(socket.WrapBelowLayer(nc)), nil
}

// NetConn is the connection that was wrapped.
func (c *Conn) NetConn() net.Conn { return c.Conn }

// Write implements net.Conn. It writes straight to the socket, unless the connection has been diverted. The rest of a write that a
// diversion interrupts goes to the spool.
func (c *Conn) Write(b []byte) (n int, err error) {
	c.writing.Store(true)
	defer c.writing.Store(false)
	if !c.slowPath.Load() {
		if n, err = c.Conn.Write(b); !c.wasInterrupted(err) {
			return n, err
		}
	}
	rest, err := c.writeSlowPath(&net.Buffers{b[n:]})
	return n + int(rest), err
}

// WriteBuffers is Write for several slices. It removes what it has written from parts, like net.Buffers.WriteTo.
func (c *Conn) WriteBuffers(parts *net.Buffers) (n int64, err error) {
	c.writing.Store(true)
	defer c.writing.Store(false)
	if !c.slowPath.Load() {
		if n, err = c.send(parts); !c.wasInterrupted(err) {
			return n, err
		}
	}
	rest, err := c.writeSlowPath(parts)
	return n + rest, err
}

// send writes parts to the socket, with one system call where the socket can do that.
func (c *Conn) send(parts *net.Buffers) (int64, error) {
	if gathering, ok := c.Conn.(interface {
		WriteBuffers(*net.Buffers) (int64, error)
	}); ok {
		return gathering.WriteBuffers(parts)
	}
	return parts.WriteTo(c.Conn)
}

// wasInterrupted reports whether a write has failed with err only because divert has set a deadline in the past.
func (c *Conn) wasInterrupted(err error) bool {
	if err == nil || !errors.Is(err, os.ErrDeadlineExceeded) {
		return false
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.interrupted
}

// writeSlowPath is the slow path of a write. It puts parts into the spool while the connection is diverted, and otherwise writes
// them to the socket once the backlog is sent.
func (c *Conn) writeSlowPath(parts *net.Buffers) (written int64, err error) {
	for len(*parts) > 0 {
		pager, err := c.awaitWritable()
		if err != nil {
			return written, err
		}
		if pager == nil {
			n, err := c.send(parts)
			written += n
			if !c.wasInterrupted(err) {
				return written, err
			}
		} else if first := (*parts)[0]; len(first) == 0 || c.spool(pager, first) {
			written, *parts = written+int64(len(first)), (*parts)[1:]
		}
	}
	return written, nil
}

// awaitWritable waits until the writer may go on. It returns the pager if the write has to go to the spool, and nil if the backlog is
// empty and the write may go to the socket. It also restores the user's deadline after an interruption.
func (c *Conn) awaitWritable() (*Pager, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for c.err == nil && !c.diverted && c.backlog.Len() > 0 {
		changed := c.nextChange()
		c.mu.Unlock()
		<-changed // no timeout needed: the backlog is sent under the same deadline
		c.mu.Lock()
	}
	if c.interrupted {
		c.interrupted = false
		_ = c.Conn.SetWriteDeadline(c.deadline) // on a closed connection the write fails too
	}
	if c.err != nil || c.diverted {
		return c.pager, c.err
	}
	c.slowPath.Store(false)
	return nil, nil
}

// nextChange returns a channel that the next notifyWaiters closes. The caller holds mu.
func (c *Conn) nextChange() <-chan struct{} {
	if c.changed == nil {
		c.changed = make(chan struct{})
	}
	return c.changed
}

// notifyWaiters wakes the goroutines that wait for the backlog, after it has been sent, or the connection is diverted or has failed. The caller
// holds mu.
func (c *Conn) notifyWaiters() {
	if c.changed != nil {
		close(c.changed)
		c.changed = nil
	}
}

// spool appends b to the backlog, and starts sendBacklog if the backlog was empty. If the disk does not take b, spool ends the
// diversion and returns false, so the writer waits for the socket.
func (c *Conn) spool(pager *Pager, b []byte) bool {
	e, err := pager.put(b)
	c.mu.Lock()
	defer c.mu.Unlock()
	if err != nil {
		c.diverted = false
		return false
	}
	c.spooled.Add(e.Size())
	c.backlog.Push(e)
	if c.backlog.Len() == 1 {
		if c.interrupted { // a second diversion came while b was being spooled
			c.interrupted = false
			_ = c.Conn.SetWriteDeadline(c.deadline) // on a closed connection the write fails too
		}
		c.sending.Go(func() { c.sendBacklog(pager, e) })
	}
	return true
}

// sendBacklog is the goroutine that sends the backlog, which begins with e, until it is empty. It then ends the diversion and
// calls the function of WhenSent. After an error it only frees the extents.
func (c *Conn) sendBacklog(pager *Pager, e spool.Extent) {
	buffer := make([]byte, spool.PieceSize)
	var err error
	var sent func()
	for more := true; more; {
		if err == nil {
			if err = c.sendExtent(pager, &e, buffer); err != nil {
				c.fail(err)
			}
		}
		pager.spool.Free(e)
		c.mu.Lock()
		c.spooled.Add(-c.backlog.Pop().Size())
		more = c.backlog.Len() > 0
		if more {
			e = *c.backlog.At(0)
		} else {
			c.backlog, c.diverted = deque.Deque[spool.Extent]{}, false
			sent, c.whenSent = c.whenSent, nil
			c.notifyWaiters()
		}
		c.mu.Unlock()
	}
	if sent != nil && err == nil {
		sent()
	}
}

// sendExtent copies one extent from the spool to the socket, a piece at a time through buffer.
func (c *Conn) sendExtent(pager *Pager, e *spool.Extent, buffer []byte) error {
	for i := range e.Pieces() {
		piece, err := e.Read(i, buffer)
		if err != nil {
			pager.log.Error("connection closed: what waited for its client is unreadable",
				"remote", c.RemoteAddr().String(), "error", err)
			return err
		}
		if _, err := c.Conn.Write(piece); err != nil {
			return err
		}
	}
	return nil
}

// fail makes all later writes fail with err, and closes the connection, so that its reader notices.
func (c *Conn) fail(err error) {
	c.mu.Lock()
	if c.err == nil {
		c.err = err
	}
	c.notifyWaiters()
	c.mu.Unlock()
	_ = c.Conn.Close() // err says what has happened
}

// divert makes the write that is under way, and the following ones, go to the spool. It interrupts a blocked write with a deadline
// in the past. It does nothing if no write is under way.
func (c *Conn) divert(pager *Pager) {
	if !c.writing.Load() {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.diverted {
		return
	}
	c.pager, c.diverted = pager, true
	c.slowPath.Store(true)
	if c.backlog.Len() == 0 {
		c.interrupted = true
		_ = c.Conn.SetWriteDeadline(time.Unix(1, 0)) // on a closed connection the write has already ended
	}
	c.notifyWaiters()
}

// endDiversion lets later writes go to the socket again, behind the backlog. It is called when the connection holds no more
// messages.
func (c *Conn) endDiversion() {
	if c.slowPath.Load() {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.diverted = false
	}
}

// SetWriteDeadline implements net.Conn. During an interruption the deadline is only recorded, and applied when the writer goes on.
func (c *Conn) SetWriteDeadline(t time.Time) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.deadline = t
	if c.interrupted {
		return nil
	}
	return c.Conn.SetWriteDeadline(t)
}

// SetDeadline implements net.Conn.
func (c *Conn) SetDeadline(t time.Time) error {
	return errors.Join(c.SetReadDeadline(t), c.SetWriteDeadline(t))
}

// Spooled is how many bytes wait in the spool.
func (c *Conn) Spooled() int64 { return c.spooled.Load() }

// Sent returns nil if nothing waits in the spool. Otherwise it returns a channel that is closed when the backlog may have been
// sent; the caller then asks again.
func (c *Conn) Sent() <-chan struct{} {
	if c.Spooled() == 0 {
		return nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.backlog.Len() == 0 {
		return nil
	}
	return c.nextChange()
}

// WhenSent registers f to be called once the backlog is sent, replacing any earlier function. If there is no backlog, it registers nothing
// and returns false.
func (c *Conn) WhenSent(f func()) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.backlog.Len() == 0 {
		return false
	}
	c.whenSent = f
	return true
}

// Wait returns when the backlog is sent or given up. The last write must have returned.
func (c *Conn) Wait() { c.sending.Wait() }
