package clients

import (
	"context"
	"math"
	"net"
	"sync/atomic"
	"time"

	"warren/dataplane/base/info"
	"warren/dataplane/broker/auth/accounts"
	"warren/dataplane/broker/auth/rights"
	"warren/dataplane/broker/clients/mqttsession"
	"warren/dataplane/broker/clients/session"
	"warren/dataplane/broker/cluster/events"
	"warren/dataplane/door"
	"warren/metadata/base/bounds"
)

// backend implements door.Backend: it authenticates the clients of all protocols and opens their virtual hosts.
type backend struct{ s *Server }

// Authenticate implements door.Backend.
func (b backend) Authenticate(ctx context.Context, c door.Credentials) (door.User, error) {
	sealed := b.s.cfg.Sealed != nil && b.s.cfg.Sealed()
	user, err := b.authenticate(ctx, c)
	if err != nil && sealed { // a sealed cluster that is still being filled may not have its users yet
		return door.User{}, door.ErrSealed
	}
	b.s.cfg.Cluster.Logins.count(c, err)
	name := "user.authentication.success"
	if err != nil {
		name = "user.authentication.failure"
	}
	b.s.cfg.Node.Event(name, func() []any {
		return []any{"name", bounds.ClipForLog(c.Username, bounds.Name), "peer", addressText(c.Remote)}
	})
	return user, err
}

// authenticate checks the credentials, by certificate or by password, and then the rule that some users may connect only from this machine.
func (b backend) authenticate(ctx context.Context, c door.Credentials) (door.User, error) {
	var user *accounts.Account
	// A user whom a client's certificate names, or the configured anonymous user if that user has no password, is looked up by name alone.
	if c.Mechanism == door.MechanismExternal || c.Mechanism == door.MechanismAnonymous && c.Password == "" {
		user = b.s.cfg.Accounts.LogInByCertificate(ctx, c.Username)
	} else {
		user = b.s.cfg.Accounts.LogInFrom(ctx, c.Username, c.Password, accounts.Device{ClientID: c.ClientID, VHost: c.VHost})
	}
	if user == nil {
		return door.User{}, door.Errorf(door.AccessRefused, "user '%s' is not known or the password is wrong", bounds.ClipLoginName(c.Username))
	}
	login := user.User()
	login.Address = ipOf(c.Remote)
	loopback := rights.Loopback{Users: b.s.cfg.LoopbackUsers, PrivateGuest: b.s.cfg.PrivateGuest, Password: b.s.cfg.LoopbackPassword}
	err := loopback.Check(rights.Login{
		IsUser: user.HasName, Password: c.Password, Address: login.Address, Proxy: ipOf(c.Proxy),
		ForeignOrigin: c.ForeignOrigin, OriginsKey: c.OriginsKey,
	})
	if err != nil {
		return door.User{}, door.Errorf(door.AccessRefused, "%v", err)
	}
	return login, nil
}

// ipOf returns the IP address of a TCP address, and "" for any other kind.
func ipOf(a net.Addr) string {
	if tcp, ok := a.(*net.TCPAddr); ok {
		return tcp.IP.String()
	}
	return ""
}

func addressText(a net.Addr) string {
	if a == nil {
		return ""
	}
	return a.String()
}

// Open implements door.Backend.
func (b backend) Open(ctx context.Context, info door.ConnectionInfo) (door.Session, error) {
	s, err := b.s.cfg.Sessions.Open(info)
	if err != nil {
		return nil, err
	}
	c := &connection{Session: s, server: b.s}
	if err := b.s.admitConnection(ctx, c); err != nil {
		s.Close(ctx)
		return nil, limitReached(err)
	}
	// This check follows admitConnection, which registers the connection. An operator who ends the login later finds the connection there.
	if info.User.Ended() { // an operator has ended the login
		b.s.open.remove(c)
		s.Close(ctx)
		return nil, door.Errorf(door.NotAllowed, "the login of user '%s' was ended by an operator; log in again", info.User.Name)
	}
	accounts.OnPermissionLoss(info.User, c.permissionLost)
	c.event("connection.created")
	// A Credential is a login that expires, such as an access token.
	if pass := info.User.Credential; pass != nil {
		c.expiryTimer = time.AfterFunc(math.MaxInt64, c.expire) // expire reads c.expiryTimer, so the field is set before the timer can fire
		c.expiryTimer.Reset(time.Until(pass.Expires()))
	}
	return c, nil
}

// limitReached marks an error from admitConnection as door.LimitReached, for the protocols that have a special code for that.
func limitReached(err error) error {
	e, _ := door.AsError(err)
	return e.OfKind(door.LimitReached)
}

// connection is a client's connection that has opened a virtual host.
type connection struct {
	*session.Session
	server      *Server
	expiryTimer *time.Timer // fires when the login expires; nil if it never does
	device      atomic.Pointer[mqttsession.Device]
}

// Device implements door.DeviceSession.
func (c *connection) Device(sink door.DeviceSink) door.Device {
	d := c.server.cfg.Devices.Device(c.Session, sink)
	c.device.Store(d)
	return d
}

// CheckConsumers checks the permissions of the session's consumers again, and those of an MQTT client's subscriptions that have no queue.
func (c *connection) CheckConsumers() {
	c.Session.CheckConsumers()
	c.checkMQTTSubscriptions()
}

// permissionLost ends the consumers that needed a permission which an external authorisation service no longer grants. It checks in the
// background, because the check waits for running operations, such as the one that has just been refused.
func (c *connection) permissionLost(q door.PermissionQuery) {
	if q.Permission != rights.Read {
		return
	}
	c.server.cfg.Go(func() {
		if q.Kind != door.KindQueue { // some internal queues depend on the permissions for exchanges and topics
			c.CheckConsumers()
			return
		}
		c.CheckConsumersOf(q.Name)
		c.checkMQTTSubscriptions()
	})
}

func (c *connection) checkMQTTSubscriptions() {
	if d := c.device.Load(); d != nil {
		d.CheckListening()
	}
}

// expire closes the connection if nobody has renewed its login.
func (c *connection) expire() {
	about := c.Info()
	if left := time.Until(about.User.Credential.Expires()); left > 0 {
		c.expiryTimer.Reset(left)
		return
	}
	why := "the access token has expired; connect with a new one"
	if about.Protocol == "" { // AMQP 0-9-1
		why += ", or renew it in time with connection.update-secret"
	} else if about.Protocol == info.ProtocolAMQP10 {
		why = "credential expired: " + why + ", or renew it in time through the management link"
	}
	if v := c.server.currentServing(); v != nil {
		v.amqp.CloseConnection(about.ID, why)
	}
}

// UpdateSecret implements door.Session.
func (c *connection) UpdateSecret(ctx context.Context, secret, reason string) error {
	info := c.Info()
	if info.User.Credential == nil { // passwords do not expire
		return nil
	}
	if err := info.User.Credential.Renew(ctx, secret); err != nil {
		c.server.cfg.Log.Warn("new secret refused", "user", info.User.Name, "peer", addressText(info.Remote), "reason", reason, "error", err)
		return door.Errorf(door.NotAllowed, "New secret was refused by one of the backends")
	}
	c.expiryTimer.Reset(time.Until(info.User.Credential.Expires()))
	c.CheckConsumers() // the new token may allow less
	return nil
}

// event publishes an event that describes the connection.
func (c *connection) event(name string) {
	c.server.cfg.Node.Event(name, func() []any {
		about := c.Info()
		described := c.Complete(about.Brief())
		described.Properties = about.ClientProperties.Describe()
		return events.OfConnection(described, addressText(about.Remote), about.Direct)
	})
}

// OpenChannel implements door.Session.
func (c *connection) OpenChannel(ctx context.Context, info door.ChannelInfo, sink door.Sink) (door.ChannelBackend, error) {
	ch, err := c.Session.OpenChannel(ctx, info, sink)
	if err != nil {
		return nil, err
	}
	if err := c.server.admitChannel(ctx, c); err != nil {
		ch.Close(ctx)
		return nil, err
	}
	c.server.cfg.Node.Event("channel.created", func() []any {
		return append(events.OfChannel(c.DescribeChannel(info)), "peer", addressText(c.Info().Remote))
	})
	return ch, nil
}

// Close implements door.Session.
func (c *connection) Close(ctx context.Context) {
	if c.expiryTimer != nil {
		c.expiryTimer.Stop()
	}
	c.Session.Close(ctx)
	c.event("connection.closed")
	c.server.open.remove(c)
}
