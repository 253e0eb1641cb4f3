package amqp

import (
	"bufio"
	"context"
	"errors"
	"io"
	"log/slog"
	"os"
	"sync"
	"time"

	"warren/dataplane/amqp/codec"
	"warren/dataplane/door"
	"warren/dataplane/message/field"
)

// The reader's buffer has quietReadSize until the client fills it, since there may be very many connections that say
// little, and readSize from then on.
const (
	quietReadSize = 512
	readSize      = 8 << 10
)

// errClosed: the client sent connection.close.
var errClosed = errors.New("closed by the client")

// conn is one connection. Its goroutine, Serve, waits for the handshake and then reads.
type conn struct {
	srv    *Server
	client *door.Client
	// These are the client's.
	nc     *door.Meter
	log    *slog.Logger
	info   *door.ConnectionInfo
	ctx    context.Context
	limits *door.Config

	fr    codec.FrameReader
	names field.Interner
	caps  capabilities
	w     *writer
	ended chan struct{}           // signalled when a channel's goroutine ends
	login codec.ConnectionStartOk // until the vhost is open
	far   *far                    // if the connection is passed through

	// Of Serve alone.
	channels  map[uint16]*slot
	running   []*channel // whose goroutine may still run
	reapAt    int        // how long running may become before it is cleaned up
	channelID uint64
	timeout   time.Duration // for a read, 0: none
	gathering gathering
	refused   bool   // its login was refused
	filled    bool   // the last read took all the room that it had
	unread    []byte // what the small buffer held when it was replaced

	mu        sync.Mutex
	successor door.Conn     // another protocol has the connection
	passing   bool          // pass has the connection
	answered  bool          // close-ok is sent, and only the socket is left
	failure   *door.Error   // why we close it
	stopping  chan struct{} // closed with failure
	linger    *time.Timer   // cuts the connection if close-ok does not come
}

// slot is what the reader knows of a channel number.
type slot struct {
	ch  *channel
	asm assembly
}

// capabilities that the client announced and that matter here.
type capabilities struct {
	consumerCancelNotify  bool
	connectionBlocked     bool
	authenticationFailure bool
}

func newConn(s *Server, client *door.Client) *conn {
	return &conn{
		srv: s, client: client, nc: client.Socket, log: client.Log, info: &client.Info, ctx: client.Context,
		limits: client.Limits(), channels: make(map[uint16]*slot), stopping: make(chan struct{}), ended: make(chan struct{}, 1),
	}
}

var errMissedHeartbeats = errors.New("the client has missed its heartbeats")

// Read feeds the frame reader; it limits the wait for the peer, but not the time in which the reader is held back.
func (c *conn) Read(b []byte) (int, error) {
	if len(c.unread) > 0 {
		n := copy(b, c.unread)
		c.unread = c.unread[n:]
		return n, nil
	}
	c.gather()
	if c.timeout > 0 {
		if err := c.nc.SetReadDeadline(time.Now().Add(c.timeout)); err != nil {
			return 0, err
		}
	}
	n, err := c.client.Read(b)
	c.filled = n == len(b)
	if c.timeout > 0 && errors.Is(err, os.ErrDeadlineExceeded) && !c.Closing() {
		c.client.NoteSilence(c.timeout)
		err = errMissedHeartbeats
	}
	return n, err
}

// enlargeBuffer gives the reader its full buffer, unless it has that.
func (c *conn) enlargeBuffer() {
	if small := c.fr.In; small.Size() < readSize {
		c.unread, _ = small.Peek(small.Buffered()) // cannot fail: it reads nothing
		c.fr.In = bufio.NewReaderSize(c, readSize)
	}
}

// handshakeAside spares the reader, which lives as long as the connection, the large stack that a login needs.
func (c *conn) handshakeAside() (err error) {
	var shaking sync.WaitGroup
	shaking.Go(func() { err = c.handshake() })
	shaking.Wait()
	return err
}

// Fail closes the connection with an exception: the client is told, channels end, and the reader discards what comes until
// close-ok. The first failure counts. It may be called from any goroutine and does not wait.
func (c *conn) Fail(e *door.Error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.successor != nil {
		c.successor.Fail(e)
		return
	}
	if c.answered {
		c.client.Cut()
	}
	if c.answered || c.failure != nil {
		return
	}
	c.failure = e
	close(c.stopping)
	c.linger = time.AfterFunc(c.limits.CloseTimeout, c.client.Cut)
	c.client.Cancel()
	if c.passing {
		return
	}
	if c.w == nil { // the handshake is not done
		_ = c.nc.SetReadDeadline(time.Unix(1, 0)) // only fails if it is closed anyway
		return
	}
	c.w.send(closeMethod(e), true)
}

func closeMethod(e *door.Error) *codec.ConnectionClose {
	return &codec.ConnectionClose{ReplyCode: e.Code, ReplyText: e.Error(), ClassId: uint16(e.Cause >> 16), MethodId: uint16(e.Cause)}
}

func (c *conn) failed() *door.Error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.failure
}

// Closing implements door.Conn.
func (c *conn) Closing() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.failure != nil || c.successor != nil && c.successor.Closing()
}

// Blocked implements door.Conn: the client is told if it can take that.
func (c *conn) Blocked(reason string) {
	switch {
	case !c.caps.connectionBlocked:
	case reason != "":
		c.w.send(&codec.ConnectionBlocked{Reason: reason}, false)
	default:
		c.w.send(&codec.ConnectionUnblocked{}, false)
	}
}

// Serve implements door.Conn.
func (c *conn) Serve() {
	defer func() {
		c.mu.Lock()
		if c.linger != nil {
			c.linger.Stop()
		}
		c.mu.Unlock()
	}()
	c.fr = codec.FrameReader{In: bufio.NewReaderSize(c, quietReadSize), Max: c.srv.cfg.InitialFrameMax}
	if err := c.handshakeAside(); err != nil {
		c.client.ReturnTicket()
		c.refuse(err)
		return
	}
	if c.successor != nil {
		c.successor.Serve()
		return
	}
	if c.far != nil {
		defer c.closeSession()
		c.enlargeBuffer()
		c.pass()
		return
	}
	var writing sync.WaitGroup
	writing.Go(func() { c.w.run(time.Duration(c.info.HeartbeatSeconds) * time.Second) })
	err := c.read()
	c.teardown(err)
	close(c.w.stop)
	_ = c.nc.SetWriteDeadline(time.Now().Add(c.limits.CloseTimeout)) // only fails if it is closed anyway
	writing.Wait()
	c.client.ReturnTicket()
	if errors.Is(err, errClosed) && c.client.Local == nil {
		c.awaitHangUp()
	}
}

// awaitHangUp leaves it to the client to close the socket after close-ok. A client that saw the end of the stream
// before it has dealt with close-ok would report a failure.
func (c *conn) awaitHangUp() {
	c.mu.Lock()
	c.answered = true
	failing := c.failure != nil
	c.mu.Unlock()
	if !failing && c.nc.SetReadDeadline(time.Now().Add(c.limits.CloseTimeout)) == nil {
		_, _ = io.Copy(io.Discard, c.nc) // how it ends does not matter
	}
}

// teardown ends the channels and the session after the reader has ended with err.
func (c *conn) teardown(err error) {
	limit, stop := context.WithTimeout(context.Background(), c.limits.CloseTimeout)
	defer stop()
	failure := c.failed()
	orderly := errors.Is(err, errClosed) && failure == nil
	if orderly { // everything that came before connection.close is still carried out
		for _, ch := range c.running {
			ch.in.close()
		}
		for _, ch := range c.running {
			select {
			case <-ch.done:
			case <-limit.Done():
			}
		}
	}
	c.client.Cancel()
	if !orderly && failure == nil {
		c.client.Cut() // the writer must not wait for a peer that is gone
	}
	for _, ch := range c.running {
		<-ch.done
	}
	c.client.Close()
	if !errors.Is(err, errClosed) {
		c.client.LogEnd(failure, err)
		return
	}
	c.client.LogEnd(failure, nil)
	c.w.send(&codec.ConnectionCloseOk{}, true)
}
