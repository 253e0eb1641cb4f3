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

	"warren/dataplane/door"
	"warren/dataplane/door/amqp/codec"
	"warren/dataplane/message/field"
)

// A connection's read buffer has initialReadSize bytes at first, because there may be very many connections that send little.
// Once a read fills the buffer, it grows to readSize.
const (
	initialReadSize = 512
	readSize        = 8 << 10
)

// errClosed ends the reader when the client has sent connection.close.
var errClosed = errors.New("closed by the client")

// conn is one client connection. The goroutine that calls Serve waits for the handshake, and then is the connection's reader.
type conn struct {
	srv    *Server
	client *door.Client
	// These fields are shortcuts to those of client.
	nc     *door.Meter
	log    *slog.Logger
	info   *door.ConnectionInfo
	ctx    context.Context
	limits *door.Config

	fr       codec.FrameReader
	names    field.Interner // saves allocations for the names that the client repeats
	caps     capabilities
	w        *writer
	ended    chan struct{}           // signalled when a channel's goroutine ends
	login    codec.ConnectionStartOk // kept until the vhost is open, to log in at the old cluster with it
	upstream *upstreamConn           // nil unless the connection is passed through to the old cluster of an adoption

	// Only the goroutine of Serve uses these fields.
	channels         map[uint16]*slot
	running          []*channel    // the channels whose goroutines may still run, including closed ones
	reapAt           int           // the length of running at which removeEndedChannels removes the ended channels
	channelID        uint64        // the last door.ChannelInfo.ID that was given out
	timeout          time.Duration // how long a read may wait for the client; 0: no limit
	coalescer        readCoalescer // decides when the reader pauses to let input gather
	refused          bool          // the client's login was refused
	readFilledBuffer bool          // the last read filled the buffer that it was given
	unread           []byte        // the bytes that were left in the small buffer when it was replaced

	mu            sync.Mutex
	successor     door.Conn     // the protocol that has taken the connection over, such as AMQP 1.0
	passedThrough bool          // the connection is being passed through to the old cluster
	answered      bool          // close-ok is sent, and only the socket remains to be closed
	failure       *door.Error   // why the server closes the connection; nil while it does not
	stopping      chan struct{} // closed when failure is set
	linger        *time.Timer   // cuts the connection if close-ok does not come
}

// slot is the reader's state for one open channel number: the channel, and the command that is being assembled from frames.
type slot struct {
	ch  *channel
	asm assembly
}

// capabilities are the protocol extensions that the client has announced, as far as the server acts on them.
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

// Read fills the frame reader's buffer. It fails with errMissedHeartbeats if the client stays silent for c.timeout. The deadline is set
// anew for each read, so time during which the server does not read is not held against the client.
func (c *conn) Read(b []byte) (int, error) {
	if len(c.unread) > 0 {
		n := copy(b, c.unread)
		c.unread = c.unread[n:]
		return n, nil
	}
	if c.timeout > 0 {
		if err := c.nc.SetReadDeadline(time.Now().Add(c.timeout)); err != nil {
			return 0, err
		}
	}
	n, err := c.client.Read(b)
	c.readFilledBuffer = n == len(b)
	if c.timeout > 0 && errors.Is(err, os.ErrDeadlineExceeded) && !c.Closing() {
		c.client.ReportMissedHeartbeats(c.timeout)
		err = errMissedHeartbeats
	}
	return n, err
}

// enlargeBuffer replaces the small read buffer by one of readSize. Read returns the bytes that were left in the small buffer
// first.
func (c *conn) enlargeBuffer() {
	if small := c.fr.In; small.Size() < readSize {
		c.unread, _ = small.Peek(small.Buffered()) // cannot fail: it reads nothing
		c.fr.In = bufio.NewReaderSize(c, readSize)
	}
}

// handshakeOnFreshStack runs the handshake on a goroutine of its own and waits for it. A login needs a large stack, which the reader's
// goroutine would otherwise keep for as long as the connection lives.
func (c *conn) handshakeOnFreshStack() (err error) {
	var shaking sync.WaitGroup
	shaking.Go(func() { err = c.handshake() })
	shaking.Wait()
	return err
}

// Fail closes the connection with an exception. The client gets connection.close, the channels end, and the reader discards all frames
// until close-ok. Only the first call has an effect. It may be called from any goroutine and does not block.
func (c *conn) Fail(e *door.Error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.successor != nil {
		c.successor.Fail(e)
		return
	}
	if c.answered {
		c.client.Abort()
	}
	if c.answered || c.failure != nil {
		return
	}
	c.failure = e
	close(c.stopping)
	c.linger = time.AfterFunc(c.limits.CloseTimeout, c.client.Abort)
	c.client.Cancel()
	if c.passedThrough {
		return
	}
	if c.w == nil { // the handshake is not done
		_ = c.nc.SetReadDeadline(time.Unix(1, 0)) // interrupts the handshake; fails only if the socket is closed
		return
	}
	c.w.send(closeMethod(e), true) // true: the writer drops all later methods
}

// closeMethod makes the connection.close that reports e. e.Cause holds the class of the offending method in its upper 16 bits, and the
// method in its lower.
func closeMethod(e *door.Error) *codec.ConnectionClose {
	return &codec.ConnectionClose{ReplyCode: e.Code, ReplyText: e.Error(), ClassId: uint16(e.Cause >> 16), MethodId: uint16(e.Cause)}
}

// failed returns the error with which the server is closing the connection, or nil.
func (c *conn) failed() *door.Error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.failure
}

// Closing implements door.Conn. It also asks the protocol that has taken the connection over.
func (c *conn) Closing() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.failure != nil || (c.successor != nil && c.successor.Closing())
}

// Blocked implements door.Conn. It sends connection.blocked, or connection.unblocked for an empty reason, if the client has
// announced that capability.
func (c *conn) Blocked(reason string) {
	switch {
	case !c.caps.connectionBlocked:
	case reason != "":
		c.w.send(&codec.ConnectionBlocked{Reason: reason}, false)
	default:
		c.w.send(&codec.ConnectionUnblocked{}, false)
	}
}

// Serve implements door.Conn. After the handshake, it hands the connection to another protocol, passes it through to the old
// cluster, or starts the writer and reads frames until the connection ends.
func (c *conn) Serve() {
	defer func() {
		c.mu.Lock()
		if c.linger != nil {
			c.linger.Stop()
		}
		c.mu.Unlock()
	}()
	c.fr = codec.FrameReader{In: bufio.NewReaderSize(c, initialReadSize), Max: c.srv.cfg.InitialFrameMax}
	if err := c.handshakeOnFreshStack(); err != nil {
		c.client.ReturnTicket()
		c.refuse(err)
		return
	}
	if c.successor != nil {
		c.successor.Serve()
		return
	}
	if c.upstream != nil {
		defer c.closeSession()
		c.enlargeBuffer()
		c.passThrough()
		return
	}
	var writing sync.WaitGroup
	writing.Go(func() { c.w.run(time.Duration(c.info.HeartbeatSeconds) * time.Second) })
	err := c.read()
	c.teardown(err)
	close(c.w.stop)
	_ = c.nc.SetWriteDeadline(time.Now().Add(c.limits.CloseTimeout)) // fails only if the socket is closed
	writing.Wait()
	c.client.ReturnTicket()
	if errors.Is(err, errClosed) && c.client.LocalUser == nil {
		c.awaitHangUp()
	}
}

// awaitHangUp waits for the client to close the socket after close-ok. If the server closed it first, a client that had not yet processed
// close-ok would report a failure.
func (c *conn) awaitHangUp() {
	c.mu.Lock()
	c.answered = true
	failing := c.failure != nil
	c.mu.Unlock()
	if !failing && c.nc.SetReadDeadline(time.Now().Add(c.limits.CloseTimeout)) == nil {
		_, _ = io.Copy(io.Discard, c.nc) // how it ends does not matter
	}
}

// teardown ends the channels and the session after the reader has ended with err. If the client has closed the connection in an
// orderly way, the channels get CloseTimeout to finish their commands, and close-ok is queued at the end.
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
		c.client.Abort() // the writer must not wait for a peer that is gone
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
