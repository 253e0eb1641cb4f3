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

	"warren/dataplane/base/network/certhint"
	"warren/dataplane/base/network/receivebuffer"
	"warren/dataplane/door/incoming"
	"warren/dataplane/door/outgoing"
	"warren/metadata/base/clock"
)

// ErrGone is the cause of a client's Context when its connection is gone or failing.
var ErrGone = errors.New("the connection is gone")

// MechanismExternal is the mechanism of a login by certificate.
const MechanismExternal = "EXTERNAL"

// MechanismAnonymous is the mechanism of a login without credentials, as the user that the configuration names.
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
	// Bodies accounts for the messages that the client has begun to send, until they are published.
	Bodies *incoming.Account
	Log    *slog.Logger
	// Info is completed by the protocol and by the methods here. It does not change after Open.
	Info ConnectionInfo
	// LocalUser is the user of a connection from within this process, and nil for any other; see Acceptor.ServeConn.
	LocalUser *User
	// Context ends with Cancel.
	Context context.Context
	// Open sets Ticket and Session. The ticket says whether an adoption passes the connection through to the old cluster; such a connection
	// has no session.
	Ticket  Ticket
	Session Session

	door                *Acceptor
	conn                Conn // the protocol's side of the connection
	cancel              context.CancelCauseFunc
	returnTicket        func()          // see ReturnTicket
	open                atomic.Bool     // the connection has a session, and is listed
	passedThrough       atomic.Bool     // it is logged in, and another cluster serves it
	waiting             atomic.Int64    // before the login: since when the node waits for input, in ms since 1970; 0: it does not wait
	evicted             atomic.Bool     // closed by pendingLogins.evict
	blocked             atomic.Bool     // the connection is blocked: it publishes while memory or disk space is short
	postponedDrains     postponedDrains // the consumer windows to reopen when the client has read its spooled output
	loggedInWhileSealed bool            // the login came while the cluster was sealed, so Open refuses the client

	mu       sync.Mutex
	channels map[*Channel]struct{}
}

func newClient(d *Acceptor, nc net.Conn, local *User) *Client {
	id := d.nextID.Add(1)
	c := &Client{
		Socket: newMeter(nc, d.cfg.Sockets), Log: d.cfg.Logger.With("connection", id, "remote", nc.RemoteAddr().String()),
		Info: ConnectionInfo{
			ID: id, Remote: nc.RemoteAddr(), Local: nc.LocalAddr(), Connected: clock.Read(d.cfg.Clock).Real, Direct: local != nil,
		},
		door: d, LocalUser: local, returnTicket: func() {},
	}
	c.Socket.buffer = d.receiveBuffers.Open(receivebuffer.Descriptor(func(f func(int)) { withDescriptor(nc, f) }))
	// The account tracks the socket's spooled output as well as the messages that the protocol holds.
	c.Held = d.cfg.Memory.Pager.Open(c.Socket.spoolConn)
	c.Context, c.cancel = context.WithCancelCause(context.Background())
	c.Bodies = d.intake.Open(c.Context, publisher{c})
	return c
}

// Limits returns the door's configuration; see Acceptor.Limits.
func (c *Client) Limits() *Config { return &c.door.cfg }

// Cancel ends Context. Like Abort, it may be called from any goroutine.
func (c *Client) Cancel() { c.cancel(ErrGone) }

// Abort closes the socket without telling the client why.
func (c *Client) Abort() { _ = c.Socket.Close() } // an error does not matter: reads and writes fail from now on

// WasEvicted reports whether the connection was cut in favour of another. The door has logged that.
func (c *Client) WasEvicted() bool { return c.evicted.Load() }

// Read reads from the socket. Before the login, it records since when the client has been silent. After a read, it calls Config.AwaitAwake,
// which holds the input back if the node has just resumed from a stall.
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
type upgrader interface {
	Upgrade() error
	ForeignOrigin() (origin, originsKey string)
	FromOtherHost() bool
}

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

// handshakeTLS completes the TLS handshake within Config.TLSTimeout, and sets Info.TLS. It does nothing on a connection without
// TLS. TLS may lie beneath a WebSocket.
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
		return fmt.Errorf("TLS handshake: %w", certhint.Explain(err))
	}
	state := tc.ConnectionState()
	c.Info.TLS = &state
	return nil
}

// CertificateUser returns the name of the user that the client's certificate identifies. The error is an *Error.
func (c *Client) CertificateUser() (string, error) {
	if c.LocalUser != nil {
		return c.LocalUser.Name, nil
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

// LogIn authenticates the client with Backend.Authenticate, and sets Info.User. A local connection has its user already. After a
// refusal, the protocol keeps the connection open for Config.RefusalDelay.
func (c *Client) LogIn(cred Credentials) (err error) {
	cred.Remote, c.Info.Mechanism = c.Info.Remote, cred.Mechanism
	if c.LocalUser != nil {
		c.Info.User = *c.LocalUser
		return nil
	}
	cred.Proxy = proxyOf(c.Socket.Conn)
	if web, ok := c.Socket.Conn.(upgrader); ok {
		cred.ForeignOrigin, cred.OriginsKey = web.ForeignOrigin()
		// A browser presents its certificate and its saved HTTP login for any page, so they do not show that the user trusts this one.
		if web.FromOtherHost() && (cred.Mechanism == MechanismExternal || cred.FromHTTP) {
			return Errorf(AccessRefused, "a web page of another site cannot log in with the browser's certificate or HTTP authentication; "+
				"to trust that site, set %s.1 = %.200s", cred.OriginsKey, cred.ForeignOrigin)
		}
	}
	c.Info.User, err = c.door.backend.Authenticate(c.Context, cred)
	// In a sealed cluster the login succeeds and Open refuses the client, because client libraries take any failed login for a wrong
	// password, and may give up.
	if errors.Is(err, ErrSealed) {
		c.Info.User, c.loggedInWhileSealed = User{}, true
		return nil
	}
	if err != nil {
		return err
	}
	c.Info.User.ClientID = cred.ClientID
	return c.checkCertificate()
}

// checkCertificate refuses a client certificate that was revoked since the TLS handshake. Before the login the connection belonged to no
// user, so closing the user's connections after the revocation has missed it.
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

// Open begins the use of a virtual host: it takes the connection's ticket, and opens a session with the backend. If the old cluster of an
// adoption still serves the virtual host, Open calls passThrough instead. A protocol that cannot be passed through passes nil, and its
// client is then refused.
func (c *Client) Open(vhost string, passThrough func() error) *Error {
	c.Info.VHost = vhost
	if c.loggedInWhileSealed { // even if the cluster has been unsealed since
		return Errorf(ConnectionForced, "%v", ErrSealed)
	}
	if refusal := c.checkMemory("connection", connectionCost, ResourceError); refusal != nil {
		return refusal
	}
	c.lookUpHosts()
	err := c.takeTicket()
	switch _, again := c.Info.ClientProperties[ViaProperty]; {
	case err != nil:
	// Warren sets ViaProperty on its connections to the old cluster, so here the old cluster's address has led back to Warren. A client
	// would be passed through in a loop, and a mover would move each queue into itself.
	case again && c.Ticket.Adopted:
		err = Errorf(NotAllowed,
			"the address of the old cluster of vhost '%s' leads back to Warren: name its own nodes with warren adopt start", vhost)
	case len(c.Ticket.ProxyDialers) == 0: // no other cluster serves the virtual host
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

// lookUpHosts resolves the host names of both ends of the connection, if Config.HostName is set.
func (c *Client) lookUpHosts() {
	name := c.door.cfg.HostName
	if name == nil || c.LocalUser != nil {
		return
	}
	peer, _ := hostPort(c.Info.Remote)
	own, _ := hostPort(c.Info.Local)
	c.Info.RemoteName, c.Info.LocalName = name(c.Context, peer), name(c.Context, own)
}

// Established marks the end of the login. From now on, a connection with a session appears in lists.
func (c *Client) Established() {
	c.door.pendingLogins.leave(c)
	if c.Session == nil {
		c.passedThrough.Store(true)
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
	c.LogEvent("connection opened", about...)
}

// Close ends the session that Open has begun, once all channels are closed.
func (c *Client) Close() {
	ctx, cancel := context.WithTimeout(context.Background(), c.door.cfg.CloseTimeout)
	defer cancel()
	c.Session.Close(ctx)
	c.open.Store(false)
}

// ReturnTicket tells an adoption or a seal that the connection can no longer affect any queue. Both wait for that before they move on. The
// door also calls it when Conn.Serve returns.
func (c *Client) ReturnTicket() { c.returnTicket() }

// LogEvent logs an ordinary event of the connection: at the level info, or debug for a local connection.
func (c *Client) LogEvent(text string, args ...any) {
	level := slog.LevelInfo
	if c.LocalUser != nil {
		level = slog.LevelDebug
	}
	c.Log.Log(c.Context, level, text, args...)
}

// LogEnd logs why an established connection has ended. failure is the error with which the server closed it, and err that of the
// reader. If both are nil, the client has closed the connection in an orderly way.
func (c *Client) LogEnd(failure *Error, err error) {
	c.door.logEndMu.Lock()
	defer c.door.logEndMu.Unlock()
	switch {
	case failure != nil && failure.Code == ConnectionForced:
		c.LogEvent("connection closed by the server", "reason", failure.Error())
	case failure != nil:
		c.Log.Warn("connection closed by the server", "error", failure)
	case err == nil:
		c.LogEvent("connection closed")
	case errors.Is(err, io.EOF):
		c.Log.Warn("client closed the connection unexpectedly")
	default:
		c.Log.Warn("connection lost", "error", err)
	}
}

// AwaitAlarm blocks the reader of a publish until no alarm blocks this client, or the connection ends.
func (c *Client) AwaitAlarm() { c.AwaitAlarmWithin(c.Context) }

// AwaitAdmission is like AwaitAlarm, for a reader that has already read the whole message. It returns ErrGone if the connection ends while
// the virtual host is over its quota, and the caller then drops the message. A quota may stay exceeded indefinitely, and a client that
// gives up and reconnects would otherwise get one more message in each time. An alarm drops nothing, as in RabbitMQ.
func (c *Client) AwaitAdmission() error {
	c.AwaitAlarm()
	if c.Context.Err() != nil && c.door.blockedVHosts()[c.Info.VHost] != nil {
		return ErrGone
	}
	return nil
}

// IsBlockedByAlarm reports whether AwaitAlarm would wait. It may be called from any goroutine.
func (c *Client) IsBlockedByAlarm() bool { return c.alarm() != nil }

// AwaitAlarmWithin is like AwaitAlarm, for a part of the connection that ends with ctx. It may be called from any goroutine that may call
// Conn.Blocked.
func (c *Client) AwaitAlarmWithin(ctx context.Context) {
	for a := c.alarm(); a != nil && ctx.Err() == nil; {
		c.setBlocked(a.reason)
		select {
		case <-a.over:
		case <-ctx.Done():
			c.blocked.Store(false)
		}
		a = c.alarm() // read once, or an alarm could end between this test and that of the loop
		if a == nil {
			c.setBlocked("")
		}
	}
}

// failIfBlockedAndGone ends a blocked connection whose client is gone. Nobody reads its socket, so nobody else would notice, and
// its open transaction could keep the memory alarm on for good. It may be called from any goroutine.
func (c *Client) failIfBlockedAndGone() {
	gone := false
	if c.blocked.Load() {
		withDescriptor(c.Socket.Conn, func(fd int) { gone = broken(fd) })
	}
	if gone {
		c.conn.Fail(Errorf(ConnectionForced, "the client went away while it was blocked"))
	}
}

// alarm returns the alarm that blocks this client, or nil. An alarm of the node comes first, unless it exempts local shovels and similar
// jobs. The quota of a virtual host never blocks the mover of an adoption, because the consumers that would make room wait for the mover.
func (c *Client) alarm() *alarm {
	// A local job is a connection from within this process that keeps refused messages and publishes them again (HasResendsProperty).
	if a := c.door.alarm.Load(); a != nil && !(a.exemptsJobs && c.LocalUser != nil && c.Info.HasResendsProperty()) {
		return a
	}
	if a := c.door.blockedVHosts()[c.Info.VHost]; a != nil && !c.Info.IsMover() {
		return a
	}
	return nil
}

// setBlocked marks the connection as blocked for a reason, or as unblocked for "", and has the protocol tell the client.
func (c *Client) setBlocked(reason string) {
	c.Socket.buffer.SetPaused(reason != "")
	c.blocked.Store(reason != "")
	c.conn.Blocked(reason)
}
