package door

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"warren/dataplane/incoming"
	"warren/dataplane/outgoing"
	"warren/dataplane/reissue"
	"warren/metadata/clock"
)

// ErrGone is the cause of a client's Context when its connection is gone or failing.
var ErrGone = errors.New("the connection is gone")

// MechanismExternal is the mechanism of a login by certificate.
const MechanismExternal = "EXTERNAL"

// MechanismAnonymous is that of a login as the user whom the configuration names.
const MechanismAnonymous = "ANONYMOUS"

// ParsePlain reads a PLAIN response (RFC 4616); an authorisation identity is ignored, as RabbitMQ does.
func ParsePlain(b []byte) (user, password string, err error) {
	parts := bytes.Split(b, []byte{0})
	if len(parts) != 3 {
		return "", "", Errorf(SyntaxError, "response of mechanism PLAIN invalid")
	}
	return string(parts[1]), string(parts[2]), nil
}

// Client is the door's side of one connection. Its protocol calls, in this order, Handshake, LogIn, Open, Established,
// OpenChannel, and in the end Close. Unless a method says otherwise, it is called on the goroutine of Conn.Serve.
type Client struct {
	Socket *Meter
	// Held counts the messages that the protocol holds for the client, from their arrival until they are written.
	Held *outgoing.Account
	// Bodies has the messages that the client has begun to send, until they are published.
	Bodies *incoming.Account
	Log    *slog.Logger
	// Info is completed by the protocol and by the methods here. It does not change after Open.
	Info ConnectionInfo
	// Local is the user of a connection from within this process; see Door.Enter.
	Local *User
	// Context ends with Cancel.
	Context context.Context
	// Ticket and Session are set by Open. A connection that is passed through has no session.
	Ticket  Ticket
	Session Session

	door         *Door
	conn         Conn
	cancel       context.CancelCauseFunc
	returnTicket func()
	connected    clock.Real
	open         atomic.Bool
	passed       atomic.Bool  // it is logged in, and another cluster serves it
	waiting      atomic.Int64 // before the login: since when the client has been silent, ms since 1970; 0: it is the node's turn
	crowdedOut   atomic.Bool  // closed by lobby.evict
	held         atomic.Bool  // it is not read, as it publishes while memory or disk are short
	unread       unread
	sealedOut    bool // its login has failed in a sealed cluster

	mu       sync.Mutex
	channels map[*Channel]struct{}
}

func newClient(d *Door, nc net.Conn, local *User) *Client {
	id := d.nextID.Add(1)
	c := &Client{
		Socket: newMeter(nc), Log: d.cfg.Logger.With("connection", id, "remote", nc.RemoteAddr().String()),
		Info: ConnectionInfo{ID: id, Remote: nc.RemoteAddr(), Local: nc.LocalAddr()}, Local: local,
		door: d, connected: clock.Read(d.cfg.Clock).Real, returnTicket: func() {},
	}
	c.Held = d.cfg.Memory.Pager.Open(c.Socket.backlog)
	c.Context, c.cancel = context.WithCancelCause(context.Background())
	c.Bodies = d.intake.Open(c.Context, publisher{c})
	return c
}

// Limits is Door.Limits.
func (c *Client) Limits() *Config { return &c.door.cfg }

// Cancel ends Context. Like Cut, it may be called from any goroutine.
func (c *Client) Cancel() { c.cancel(ErrGone) }

// Cut ends the connection without a word.
func (c *Client) Cut() { _ = c.Socket.Close() } // both directions fail from now on, which is the point

// CrowdedOut reports whether the connection was cut in favour of another. The door has logged that.
func (c *Client) CrowdedOut() bool { return c.crowdedOut.Load() }

// Read reads the socket. Until the login, it notes for how long the client is silent.
func (c *Client) Read(b []byte) (int, error) {
	if !c.open.Load() {
		c.waiting.Store(time.Now().UnixMilli())
		defer c.waiting.Store(0)
	}
	n, err := c.Socket.Read(b)
	if await := c.door.cfg.AwaitAwake; await != nil && n > 0 {
		await(c.Context)
	}
	return n, err
}

// upgrader is a connection that begins with the request for a WebSocket.
type upgrader interface{ Upgrade() error }

// Handshake runs the handshakes below the protocol, as far as the listener has them: that of TLS, and that of a WebSocket.
func (c *Client) Handshake() error {
	c.waiting.Store(time.Now().UnixMilli())
	defer c.waiting.Store(0)
	web, ok := c.Socket.Conn.(upgrader)
	if err := c.handshakeTLS(); err != nil || !ok {
		return err
	}
	if err := c.Socket.SetDeadline(time.Now().Add(c.door.cfg.HandshakeTimeout)); err != nil {
		return fmt.Errorf("set the handshake deadline: %w", err)
	}
	if err := web.Upgrade(); err != nil {
		return fmt.Errorf("open a WebSocket: %w", err)
	}
	return c.Socket.SetDeadline(time.Time{})
}

func (c *Client) handshakeTLS() error {
	nc := c.Socket.Conn
	tc, secure := nc.(*tls.Conn)
	if upper, ok := nc.(layer); ok && !secure {
		tc, secure = upper.NetConn().(*tls.Conn)
	}
	if !secure {
		return nil
	}
	ctx, cancel := context.WithTimeout(c.Context, c.door.cfg.TLSTimeout)
	defer cancel()
	err := tc.HandshakeContext(ctx)
	var plainText tls.RecordHeaderError
	switch {
	case errors.As(err, &plainText):
		return fmt.Errorf("the client does not speak TLS, and this listener (%v) does: %w", c.Info.Local, err)
	case ctx.Err() != nil:
		return fmt.Errorf("TLS handshake: timed out after %v", c.door.cfg.TLSTimeout)
	case err != nil:
		return fmt.Errorf("TLS handshake: %w", reissue.Explain(err))
	}
	state := tc.ConnectionState()
	c.Info.TLS = &state
	return nil
}

// Certified is the user that the client's certificate stands for. The error is an *Error.
func (c *Client) Certified() (string, error) {
	if c.Local != nil {
		return c.Local.Name, nil
	}
	if c.Info.TLS == nil || len(c.Info.TLS.PeerCertificates) == 0 || c.door.cfg.CertUser == nil {
		return "", Errorf(AccessRefused, "connection peer presented no TLS (x.509) certificate")
	}
	name, err := c.door.cfg.CertUser(c.Info.TLS.PeerCertificates[0])
	if err != nil {
		return "", Errorf(AccessRefused, "the client's certificate names no user: %v", err)
	}
	return name, nil
}

// LogIn is Backend.Authenticate. After a refusal the protocol keeps the connection for Config.RefusalDelay.
func (c *Client) LogIn(cred Credentials) (err error) {
	cred.Remote, c.Info.Mechanism = c.Info.Remote, cred.Mechanism
	if c.Local != nil {
		c.Info.User = *c.Local
		return nil
	}
	c.Info.User, err = c.door.backend.Authenticate(c.Context, cred)
	if errors.Is(err, ErrSealed) { // Open refuses it: client libraries take any end of the login for a wrong password, and may give up
		c.Info.User, c.sealedOut = User{}, true
		return nil
	}
	if err != nil {
		return err
	}
	c.Info.User.ClientID = cred.ClientID
	return c.checkCertificate()
}

// checkCertificate refuses a certificate that was revoked since the TLS handshake. Until the login the connection was
// nobody's, so an operator who has closed its user's connections has missed it.
func (c *Client) checkCertificate() error {
	check, secure := c.door.cfg.CheckCertificate, c.Info.TLS
	if check == nil || secure == nil || len(secure.PeerCertificates) == 0 {
		return nil
	}
	if err := check(secure, c.Info.Protocol); err != nil {
		return Errorf(AccessRefused, "the client's certificate is refused: %v", err)
	}
	return nil
}

// Open begins the use of a virtual host. If another cluster serves that, it calls passThrough; a protocol that cannot be
// passed through gives nil.
func (c *Client) Open(vhost string, passThrough func() error) *Error {
	c.Info.VHost = vhost
	if c.sealedOut { // also if the seal has gone since
		return Errorf(ConnectionForced, "%v", ErrSealed)
	}
	if refusal := c.afford("connection", connectionCost, ResourceError); refusal != nil {
		return refusal
	}
	c.lookUpHosts()
	err := c.takeTicket()
	switch _, again := c.Info.ClientProperties[ViaProperty]; {
	case err != nil:
	case again && c.Ticket.Adopted: // a client would go round in a circle, and a mover would move each queue into itself
		err = Errorf(NotAllowed,
			"the address of the old cluster of vhost '%s' leads back to Warren: name its own nodes with warren adopt start", vhost)
	case len(c.Ticket.Elsewhere) == 0:
		c.Session, err = c.door.backend.Open(c.Context, c.Info)
	case passThrough == nil:
		err = Errorf(NotAllowed, "vhost '%s' is served by the old cluster until warren adopt switch, and only AMQP 0-9-1 is "+
			"passed through to it: connect to the old cluster", vhost)
	default:
		err = passThrough()
	}
	if err == nil {
		return nil
	}
	e, internal := AsError(err)
	if internal {
		c.Log.Error("cannot open the vhost", "vhost", vhost, "error", err)
	}
	return e
}

// lookUpHosts finds the names of both ends, if the door shows names.
func (c *Client) lookUpHosts() {
	name := c.door.cfg.HostName
	if name == nil || c.Local != nil {
		return
	}
	peer, _ := hostPort(c.Info.Remote)
	own, _ := hostPort(c.Info.Local)
	c.Info.RemoteName, c.Info.LocalName = name(c.Context, peer), name(c.Context, own)
}

// Established ends the login. From now on a connection with a session is listed.
func (c *Client) Established() {
	c.door.lobby.leave(c)
	if c.Session == nil {
		c.passed.Store(true)
		return
	}
	c.open.Store(true)
	about := []any{"user", c.Info.User.Name, "vhost", c.Info.VHost}
	if c.Info.RemoteName != "" {
		about = append(about, "host", c.Info.RemoteName)
	}
	if c.Info.Protocol != "" {
		about = append(about, "protocol", c.Info.Protocol)
	}
	c.Note("connection opened", about...)
}

// Close ends the session that Open has begun, once all channels are closed.
func (c *Client) Close() {
	ctx, cancel := context.WithTimeout(context.Background(), c.door.cfg.CloseTimeout)
	defer cancel()
	c.Session.Close(ctx)
	c.open.Store(false)
}

// ReturnTicket says that the connection can do nothing to any queue any more. The end of Conn.Serve says so, too.
func (c *Client) ReturnTicket() { c.returnTicket() }

// Note logs what is usual.
func (c *Client) Note(text string, args ...any) {
	level := slog.LevelInfo
	if c.Local != nil {
		level = slog.LevelDebug
	}
	c.Log.Log(c.Context, level, text, args...)
}

// LogEnd logs why an established connection has ended: for a failure, else for the reader's error; with neither, the
// client has said goodbye.
func (c *Client) LogEnd(failure *Error, err error) {
	c.door.logTurn.Lock()
	defer c.door.logTurn.Unlock()
	switch {
	case failure != nil && failure.Code == ConnectionForced:
		c.Note("connection closed by the server", "reason", failure.Error())
	case failure != nil:
		c.Log.Warn("connection closed by the server", "error", failure)
	case err == nil:
		c.Note("connection closed")
	case errors.Is(err, io.EOF):
		c.Log.Warn("client closed the connection unexpectedly")
	default:
		c.Log.Warn("connection lost", "error", err)
	}
}

// AwaitAlarm holds the reader of a publish while publishers are blocked.
func (c *Client) AwaitAlarm() { c.AwaitAlarmWithin(c.Context) }

// AwaitAdmission is AwaitAlarm for a reader that has the message at hand. It fails if the connection ends while the virtual host is over
// its quota, which may last for good: clients that give up and connect again would get a message past it each time. An alarm drops
// nothing, as in RabbitMQ.
func (c *Client) AwaitAdmission() error {
	c.AwaitAlarm()
	if c.Context.Err() != nil && c.door.blockedVHosts()[c.Info.VHost] != nil {
		return ErrGone
	}
	return nil
}

// Alarmed reports whether AwaitAlarm would wait. It may be called from any goroutine.
func (c *Client) Alarmed() bool { return c.alarm() != nil }

// AwaitAlarmWithin is AwaitAlarm for a part of the connection that ends with ctx. It may be called from any goroutine
// on which Conn.Blocked may.
func (c *Client) AwaitAlarmWithin(ctx context.Context) {
	for a := c.alarm(); a != nil && ctx.Err() == nil; {
		c.block(a.reason)
		select {
		case <-a.over:
		case <-ctx.Done():
			c.held.Store(false)
		}
		a = c.alarm() // read once, or an alarm could end between this test and that of the loop
		if a == nil {
			c.block("")
		}
	}
}

// endIfBroken ends a blocked connection whose client is gone. Nobody reads its socket, so nobody else would notice, and
// its open transaction could keep the memory alarm on for good. It may be called from any goroutine.
func (c *Client) endIfBroken() {
	gone := false
	if c.held.Load() {
		control(c.Socket.Conn, func(fd int) { gone = broken(fd) })
	}
	if gone {
		c.conn.Fail(Errorf(ConnectionForced, "the client went away while it was blocked"))
	}
}

// alarm is nil unless one holds for this client. No quota holds for a mover, since the consumers that would make room wait for it.
func (c *Client) alarm() *alarm {
	if a := c.door.alarm.Load(); a != nil && !(a.spares && c.Local != nil && c.Info.Resends()) {
		return a
	}
	if a := c.door.blockedVHosts()[c.Info.VHost]; a != nil && !c.Info.Mover() {
		return a
	}
	return nil
}

// block notes why the client is not read; "": it is read again.
func (c *Client) block(reason string) {
	c.held.Store(reason != "")
	c.conn.Blocked(reason)
}
