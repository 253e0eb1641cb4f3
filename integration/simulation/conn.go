package simulation

import (
	"errors"
	"io"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"warren/dataplane/link/fair"
)

// window is how many bytes are on their way, or wait to be read, before a writer waits.
const window = 1 << 20

// pipe is one direction of a connection. network.mu guards it.
type pipe struct {
	number int
	net    *network
	path   *path
	ack    *path // the other direction, which the acknowledgements take
	back   *pipe
	reader *Machine
	writer *Machine

	ready chan struct{} // wakes the reader
	room  chan struct{} // wakes the writer

	packets []packet
	last    time.Time // when the newest packet arrives
	unacked int       // bytes on their way, and those that were read while the acknowledgements were cut off
	read    int       // of these, bytes that were read
	gone    bool      // nobody reads any more
	over    error     // nothing more can be written
	// readerStopped: the reader is busy, and its socket takes only busySocketBuffer.
	readerStopped bool

	sent, lost uint32 // packets so far
	bytes      uint64
}

type packet struct {
	at   time.Time
	data []byte
	end  error // instead of data: the writer has closed, or is gone
	full bool  // it was sent while the path dropped packets of its size
}

// newPipe is called with mu held.
func (n *network) newPipe(from, to *Machine) *pipe {
	n.made++
	p := &pipe{
		number: n.made, net: n, path: n.path(from.Name, to.Name), ack: n.path(to.Name, from.Name), reader: to, writer: from,
		ready: make(chan struct{}, 1), room: make(chan struct{}, 1),
	}
	p.path.pipes[p] = struct{}{}
	return p
}

func wake(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

func (p *pipe) isCut() bool { return p.path.Cut || p.ack.Cut || !p.reader.on }

func (p *pipe) drops(q packet) bool { return q.full && p.path.SmallOnly }

// resume has what was lost sent again after a pause, when the way is open again or the machine is back.
func (p *pipe) resume(pause time.Duration) {
	again := time.Now().Add(pause)
	switch {
	case p.isCut():
		return
	case p.gone && p.unacked > 0:
		p.refuse(again)
	}
	for i := range p.packets {
		if q := &p.packets[i]; q.at.After(p.path.cutAt) && q.at.Before(again) {
			q.at, p.sent, p.lost = again, p.sent+1, p.lost+1
		}
	}
	if p.last.Before(again) && len(p.packets) > 0 {
		p.last = again
	}
	wake(p.ready)
	wake(p.room)
}

// refuse answers what arrives for a reader that does not exist.
func (p *pipe) refuse(at time.Time) {
	if p.over == nil {
		p.over = syscall.EPIPE
		p.back.put(packet{at: at, end: syscall.ECONNRESET})
	}
	p.forget()
}

// reset ends the pipe for both ends, as a reset in their name does.
func (p *pipe) reset() {
	p.packets, p.last = nil, time.Time{}
	p.put(packet{at: time.Now(), end: syscall.ECONNRESET})
	p.over = syscall.ECONNRESET
	p.forget()
	wake(p.room)
}

func (p *pipe) put(q packet) {
	if q.at.Before(p.last) {
		q.at = p.last
	}
	p.last = q.at
	p.packets = append(p.packets, q)
	p.unacked += len(q.data)
	wake(p.ready)
}

// forget ends the pipe's part in the network once neither end needs it.
func (p *pipe) forget() {
	if p.gone && p.over != nil {
		delete(p.path.pipes, p)
	}
}

// send puts a packet on its way; false: there is no room.
func (p *pipe) send(data []byte, end error) (ok bool, err error) {
	p.net.mu.Lock()
	defer p.net.mu.Unlock()
	if p.over != nil {
		return false, p.over
	}
	if !p.ack.Cut {
		p.unacked, p.read = p.unacked-p.read, 0
	}
	room := window
	if p.readerStopped {
		room = busySocketBuffer
	}
	if end == nil && p.unacked > 0 && p.unacked+len(data) > room {
		return false, nil
	}
	if p.net.tap != nil {
		p.net.tap(data)
	}
	at, lost := p.net.arrival(p.path, len(data)+60)
	if (p.number+1)/2%2 == 0 { // a connection has two pipes
		at = at.Add(p.path.Uneven)
	}
	p.sent, p.lost, p.bytes = p.sent+1+lost, p.lost+lost, p.bytes+uint64(len(data))
	p.writer.sent += int64(len(data))
	switch {
	case !p.gone:
		p.put(packet{at: at, data: data, end: end, full: p.path.SmallOnly && len(data) > mtu})
	case p.isCut():
		p.unacked += len(data)
	default:
		p.refuse(at.Add(p.ack.Latency))
	}
	if end != nil {
		p.over = net.ErrClosed
		p.forget()
	}
	return true, nil
}

// receive takes what has arrived; otherwise wait says when something will, 0: nobody knows.
func (p *pipe) receive(b []byte) (n int, wait time.Duration, err error) {
	p.net.mu.Lock()
	defer p.net.mu.Unlock()
	if p.path.Held || p.readerStopped {
		return 0, 0, nil
	}
	now := time.Now()
	for len(p.packets) > 0 && n < len(b) {
		q := &p.packets[0]
		if q.at.After(now) || p.drops(*q) || p.path.Cut && q.at.After(p.path.cutAt) {
			break
		}
		if q.end != nil {
			if n == 0 {
				return 0, 0, q.end
			}
			break
		}
		m := copy(b[n:], q.data)
		n, q.data = n+m, q.data[m:]
		if len(q.data) == 0 {
			p.packets[0] = packet{}
			p.packets = p.packets[1:]
		}
	}
	if n > 0 {
		p.read += n
		wake(p.room)
		return n, 0, nil
	}
	if len(p.packets) > 0 && !p.path.Cut && !p.drops(p.packets[0]) {
		wait = p.packets[0].at.Sub(now)
	}
	return 0, wait, nil
}

// conn is one end of a connection.
type conn struct {
	of            *process
	in, out       *pipe
	local, remote address

	reading, writing chan struct{} // one at a time each; channels, so that a wait for them does not stop the time
	readBy, writeBy  deadline
	arrives          *time.Timer // the reader's, for the next packet
	closed           chan struct{}
	once             sync.Once
	abrupt           atomic.Bool
}

func newConn(of *process, in, out *pipe, local, remote address) *conn {
	return &conn{
		of: of, in: in, out: out, local: local, remote: remote,
		readBy: deadline{wakes: in.ready}, writeBy: deadline{wakes: out.room}, arrives: time.NewTimer(0),
		reading: make(chan struct{}, 1), writing: make(chan struct{}, 1), closed: make(chan struct{}),
	}
}

func (c *conn) wrap(op string, err error) error {
	if errors.Is(err, io.EOF) {
		return io.EOF
	}
	return &net.OpError{Op: op, Net: "tcp", Source: c.local, Addr: c.remote, Err: err}
}

// Read implements net.Conn.
func (c *conn) Read(b []byte) (int, error) {
	c.reading <- struct{}{}
	defer func() { <-c.reading }()
	if len(b) == 0 {
		return 0, nil
	}
	for {
		if isDone(c.closed) {
			return 0, c.wrap("read", net.ErrClosed)
		}
		if c.readBy.over() {
			return 0, c.wrap("read", os.ErrDeadlineExceeded)
		}
		n, wait, err := c.in.receive(b)
		if err != nil {
			return 0, c.wrap("read", err)
		}
		if n > 0 {
			return n, nil
		}
		if wait == 0 {
			<-c.in.ready
			continue
		}
		c.arrives.Reset(wait)
		select {
		case <-c.in.ready:
		case <-c.arrives.C:
		}
	}
}

func isDone(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

// packetSize bounds what is sent at once.
const packetSize = 64 << 10

// Write implements net.Conn.
func (c *conn) Write(b []byte) (written int, err error) {
	c.writing <- struct{}{}
	defer func() { <-c.writing }()
	for len(b) > 0 {
		if isDone(c.closed) {
			return written, c.wrap("write", net.ErrClosed)
		}
		if c.writeBy.over() {
			return written, c.wrap("write", os.ErrDeadlineExceeded)
		}
		part := b[:min(len(b), packetSize)]
		ok, err := c.out.send(append([]byte(nil), part...), nil)
		switch {
		case err != nil:
			return written, c.wrap("write", err)
		case ok:
			recording.carry(len(part))
			written, b = written+len(part), b[len(part):]
			continue
		}
		<-c.out.room
	}
	return written, nil
}

// TryWrite is that of a socket.Conn. It sends one packet, if there is room.
func (c *conn) TryWrite(b []byte) int {
	part := b[:min(len(b), packetSize)]
	if isDone(c.closed) {
		return 0
	}
	if ok, err := c.out.send(append([]byte(nil), part...), nil); !ok || err != nil {
		return 0
	}
	recording.carry(len(part))
	return len(part)
}

// Close implements net.Conn.
func (c *conn) Close() error {
	err := error(net.ErrClosed)
	c.once.Do(func() {
		if c.abrupt.Load() {
			c.end(syscall.ECONNRESET)
		} else {
			c.end(io.EOF)
		}
		c.of.forget(c)
		err = nil
	})
	return err
}

// end tells the other end why this one is gone; nil: it is not told.
func (c *conn) end(why error) {
	close(c.closed)
	wake(c.in.ready)
	wake(c.out.room)
	c.readBy.set(time.Time{})
	c.writeBy.set(time.Time{})
	if why != nil {
		_, _ = c.out.send(nil, why)
	}
	c.in.net.mu.Lock()
	defer c.in.net.mu.Unlock()
	if c.out.over == nil {
		c.out.over = net.ErrClosed
	}
	c.in.gone, c.in.packets = true, nil
	wake(c.in.room)
	c.in.forget()
	c.out.forget()
}

// closeReason is what the system tells the other end when this one's process has ended: a reset if something waits to be read.
func (c *conn) closeReason() error {
	c.in.net.mu.Lock()
	defer c.in.net.mu.Unlock()
	if q := c.in.packets; len(q) > 0 && q[0].end == nil && !q[0].at.After(time.Now()) {
		return syscall.ECONNRESET
	}
	return io.EOF
}

// SetLinger has Close reset the connection, as that of a *net.TCPConn with 0 seconds does.
func (c *conn) SetLinger(seconds int) error {
	c.abrupt.Store(seconds == 0)
	return nil
}

// TCPStats tells a link what the kernel would: how much has not reached the other machine.
func (c *conn) TCPStats() (s fair.TCPStats, known bool) {
	p := c.out
	p.net.mu.Lock()
	defer p.net.mu.Unlock()
	s.RoundTrip = (p.path.Latency + p.ack.Latency).Nanoseconds()
	s.Packets, s.Lost = p.sent, p.lost
	defer func() { s.Arrived = p.bytes - uint64(s.Unacknowledged) }()
	if p.isCut() || len(p.packets) > 0 && p.drops(p.packets[0]) {
		s.Unacknowledged = p.unacked
		return s, true
	}
	now := time.Now()
	for i := len(p.packets) - 1; i >= 0 && p.packets[i].at.After(now); i-- {
		s.Unacknowledged += len(p.packets[i].data)
	}
	return s, true
}

// drop is the end of a connection without a word to the other side.
func (c *conn) drop() { c.once.Do(func() { c.end(nil) }) }

// LocalAddr implements net.Conn.
func (c *conn) LocalAddr() net.Addr { return c.local }

// RemoteAddr implements net.Conn.
func (c *conn) RemoteAddr() net.Addr { return c.remote }

// SetDeadline implements net.Conn.
func (c *conn) SetDeadline(t time.Time) error {
	return errors.Join(c.SetReadDeadline(t), c.SetWriteDeadline(t))
}

// SetReadDeadline implements net.Conn.
func (c *conn) SetReadDeadline(t time.Time) error { return c.setDeadline(&c.readBy, t) }

// SetWriteDeadline implements net.Conn.
func (c *conn) SetWriteDeadline(t time.Time) error { return c.setDeadline(&c.writeBy, t) }

func (c *conn) setDeadline(d *deadline, t time.Time) error {
	if isDone(c.closed) {
		return c.wrap("set", net.ErrClosed)
	}
	d.set(t)
	return nil
}

// deadline is a time limit that may change while somebody waits for it. Raft moves it for every message, so that allocates nothing.
type deadline struct {
	wakes chan struct{} // whoever waits

	mu    sync.Mutex
	at    time.Time // zero: there is none
	timer *time.Timer
}

func (d *deadline) set(t time.Time) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.at = t
	switch {
	case d.timer == nil && t.IsZero():
	case d.timer == nil:
		d.timer = time.AfterFunc(time.Until(t), func() { wake(d.wakes) })
	case t.IsZero():
		d.timer.Stop()
	default:
		d.timer.Reset(time.Until(t))
	}
}

func (d *deadline) over() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return !d.at.IsZero() && !time.Now().Before(d.at)
}
