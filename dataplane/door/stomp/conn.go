package stomp

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"strings"
	"sync"
	"time"

	"warren/dataplane/door"
	"warren/dataplane/door/websocket"
)

// Config holds a node's settings for STOMP. It implements [door.Protocol].
type Config struct {
	// DefaultUser and DefaultPassword are used if a client omits the headers login and passcode.
	DefaultUser, DefaultPassword string
	DefaultVHost                 string
	TopicExchange                string // the exchange behind /topic
	NackRequeue                  bool   // the default for the requeue header of a NACK
	ImplicitConnect              bool   // a client over TCP may leave out CONNECT
	CertLogin                    bool   // a client without the header login may log in with its certificate
	HTTPLogin                    bool   // a WebSocket client logs in with the credentials of its HTTP request
	Server                       string // the value of the header server; "": omitted
	LoginTimeout                 time.Duration
	MaxFrame                     int64 // bytes
}

// Attach implements door.Protocol.
func (cfg *Config) Attach(client *door.Client) door.Conn {
	c := &conn{cfg: cfg, client: client, ctx: client.Context, channelLock: make(chan struct{}, 1)}
	c.web, _ = client.Socket.Conn.(*websocket.Conn)
	c.out.init(client.Limits().MaxUnconfirmed, client.Held)
	return c
}

// conn is one STOMP connection. The goroutine of Serve is its reader, and carries out the client's frames on one channel of the broker.
type conn struct {
	cfg    *Config
	client *door.Client
	ctx    context.Context
	web    *websocket.Conn // nil over TCP
	out    outbox

	// These do not change after the login.
	version, session string
	channel          *door.Channel

	// channelLock is the lock for calling the channel, and guards the following fields. The reader holds it except while it waits for input. So a
	// failing connection can requeue its messages at once, whatever its client does.
	channelLock   chan struct{}
	channelClosed bool
	readErr       error
	unreported    unreportedMessages // messages being written that the channel has not been told of
	timeout       time.Duration      // the read timeout; 0: none
	loginTimer    *time.Timer

	softErrors   int // how many refused frames have left the connection open
	prefetch     uint16
	declared     map[string]*door.QueueDeclare // the /queue destinations that this connection has declared
	transactions map[string]*transaction
	uncommitted  door.TxSize
	last         struct { // caches the last parsed destination
		text string
		destination
	}

	mu            sync.Mutex
	canSendFrames bool // the TLS and WebSocket handshakes are done, so frames can be sent
	failure       *door.Error
	linger        *time.Timer // cuts the connection if the client does not close it
}

// errDisconnect ends the reader when the client has sent DISCONNECT.
var errDisconnect = errors.New("closed by the client")

// Serve implements door.Conn.
func (c *conn) Serve() {
	if err := c.client.Handshake(); err != nil {
		c.logRefusal(err)
		return
	}
	c.mu.Lock()
	c.canSendFrames = true
	c.mu.Unlock()
	c.loginTimer = time.AfterFunc(c.cfg.LoginTimeout, func() {
		c.Fail(door.Errorf(door.ConnectionForced, "the client has not logged in within %v", c.cfg.LoginTimeout))
	})
	defer c.loginTimer.Stop()
	var tasks sync.WaitGroup
	tasks.Go(c.write)
	tasks.Add(1)
	// The channel is closed as soon as the connection's context ends, even while the reader waits for input.
	context.AfterFunc(c.ctx, func() {
		defer tasks.Done()
		c.channelLock <- struct{}{}
		defer func() { <-c.channelLock }()
		c.closeChannel()
	})
	c.channelLock <- struct{}{}
	c.readErr = c.read()
	<-c.channelLock
	c.client.Cancel()
	c.stopWriter(nil)
	// Closing a socket with unread input would reset the connection, which could destroy the last frames sent.
	_, _ = io.Copy(io.Discard, c.client.Socket) // how it ends does not matter
	tasks.Wait()
	c.linger.Stop()
}

// read carries out frames until the connection ends.
func (c *conn) read() error {
	p := parser{
		in: bufio.NewReaderSize(c, readSize), maxFrame: c.cfg.MaxFrame, maxBody: c.client.Limits().MaxMessageSize, bodies: c.client.Bodies,
	}
	var f frame
	for c.ctx.Err() == nil {
		if err := c.readFrame(&p, &f); err != nil {
			return c.reportReadError(err)
		}
		if err := c.reportError(&f, c.handle(&f)); err != nil {
			return err
		}
		f.body = nil
	}
	return context.Cause(c.ctx)
}

// readFrame reads the next frame. It logs in a client that may leave out CONNECT, and waits before the body of a SEND while an alarm blocks
// publishers.
func (c *conn) readFrame(p *parser, f *frame) error {
	if err := p.readHead(f); err != nil {
		return err
	}
	if c.channel == nil && c.cfg.ImplicitConnect && c.web == nil && !isConnect(f) {
		if _, err := c.logIn(&frame{}); err != nil {
			return err
		}
	}
	if f.command == "SEND" && c.channel == nil { // no body is read before the login
		return softErrorf("Illegal command", "You must log in using CONNECT first")
	}
	if f.command == "SEND" {
		if err := c.client.AwaitAdmission(); err != nil {
			return err
		}
	}
	return p.readBody(f)
}

// Read fills the parser's buffer. Its timeout covers only the wait for the client, not the time in which the reader is blocked.
func (c *conn) Read(b []byte) (n int, err error) {
	if c.channel != nil && !c.channelClosed {
		c.channel.Flush()
	}
	if c.timeout > 0 {
		if err := c.client.Socket.SetReadDeadline(time.Now().Add(c.timeout)); err != nil {
			return 0, err
		}
	}
	<-c.channelLock
	n, err = c.client.Read(b)
	c.channelLock <- struct{}{}
	if c.ctx.Err() != nil {
		return 0, door.ErrGone
	}
	return n, err
}

// reportReadError reports a read error to the client, if it is still connected, and returns the error.
func (c *conn) reportReadError(err error) error {
	var (
		syntax  malformed
		size    tooLarge
		refusal *softError
		timeout interface{ Timeout() bool }
	)
	switch {
	case errors.As(err, &refusal):
		c.refuseLogin(refusal)
	case errors.As(err, &syntax):
		c.Fail(door.Errorf(door.FrameError, "%s", syntax))
	case errors.As(err, &size):
		c.failWith(cmp.Or[error](c.client.CheckSize(uint64(size)),
			door.Errorf(door.FrameError, "the frame is larger than stomp.max_frame_size, %d bytes", c.cfg.MaxFrame)))
	case errors.As(err, &timeout) && timeout.Timeout():
		if c.timeout > 0 && !c.Closing() {
			c.client.ReportMissedHeartbeats(c.timeout)
		}
		c.Fail(door.Errorf(door.ConnectionForced, "the client has sent no heart-beat for %v", c.timeout))
	}
	return err
}

func isConnect(f *frame) bool { return f.command == "CONNECT" || f.command == "STOMP" }

// maxID limits the length in bytes of the identifiers that the connection has to store, such as receipts and transaction names.
const maxID = 512

// handle executes one frame. SEND, ACK and NACK may stay batched in the channel; any other command flushes it first.
func (c *conn) handle(f *frame) error {
	switch {
	case c.channel == nil && isConnect(f):
		return c.connect(f)
	case c.channel == nil:
		return softErrorf("Illegal command", "You must log in using CONNECT first")
	}
	if c.version == "1.0" {
		f.trim()
	}
	for _, name := range [...]string{"receipt", "transaction"} {
		if value, _ := f.header(name); len(value) > maxID {
			return invalidHeader(name, value, fmt.Sprintf("at most %d bytes long", maxID))
		}
	}
	if err := c.await((*outbox).hasRoom, nil); err != nil {
		return err
	}
	switch f.command {
	case "SEND":
		return c.send(f)
	case "ACK", "NACK":
		return c.sendReceipt(f, c.acknowledge(f))
	}
	c.channel.Flush()
	switch f.command {
	case "SUBSCRIBE":
		return c.subscribe(f)
	case "UNSUBSCRIBE":
		return c.sendReceipt(f, c.unsubscribe(f))
	case "BEGIN":
		return c.sendReceipt(f, c.begin(f))
	case "ABORT":
		return c.sendReceipt(f, c.abort(f))
	case "COMMIT":
		return c.commit(f)
	case "DISCONNECT":
		return c.disconnect(f)
	case "CONNECT", "STOMP":
		return softErrorf("Illegal command", "You are logged in already")
	}
	return softErrorf("Bad command", "Could not interpret command %.80q\n", f.command)
}

// trim drops the spaces that clients of STOMP 1.0 write after a header's colon.
func (f *frame) trim() {
	for i, h := range f.headers {
		f.headers[i].value = strings.TrimLeft(h.value, " ")
	}
}

// sendReceipt sends the receipt that a frame asks for, unless err is set. It returns err.
func (c *conn) sendReceipt(f *frame, err error) error {
	if r := receiptOf(f); err == nil && r.wanted {
		c.channel.Flush()
		c.out.send(receiptFrame(r.id))
	}
	return err
}

// maxLoggedSoftErrors is how many ERROR frames of a connection are logged as warnings; a client must not fill the log.
const maxLoggedSoftErrors = 10

// reportError reports a frame's error to the client. A *softError only causes an ERROR frame; for any other error, the connection ends and
// it returns the error.
func (c *conn) reportError(f *frame, err error) error {
	var soft *softError
	switch {
	case err == nil || errors.Is(err, errDisconnect) || c.ctx.Err() != nil:
		return err
	case !errors.As(err, &soft):
		c.failWith(err, receiptOf(f).header()...)
		return err
	case c.channel == nil:
		c.refuseLogin(soft)
		return err
	}
	c.failTransaction(f)
	level := slog.LevelWarn
	c.softErrors++
	if c.softErrors > maxLoggedSoftErrors {
		level = slog.LevelDebug
	}
	c.client.Log.Log(c.ctx, level, "STOMP frame refused", "error", soft)
	c.out.send(errorFrame(soft.message, soft.detail, receiptOf(f).header()...))
	return nil
}

// await blocks the reader until ok returns true or late fires. ok is called under the outbox's lock whenever the outbox has changed.
func (c *conn) await(ok func(*outbox) bool, late <-chan time.Time) error {
	for !c.out.satisfies(ok) {
		c.channel.Flush()
		select {
		case <-c.out.changed:
		case <-late:
			return context.DeadlineExceeded
		case <-c.ctx.Done():
			return door.ErrGone
		}
	}
	return nil
}

// Blocked implements door.Conn. STOMP has no frame for it, so it only flushes the earlier work, which must not wait for the alarm.
func (c *conn) Blocked(string) { c.channel.Flush() }
