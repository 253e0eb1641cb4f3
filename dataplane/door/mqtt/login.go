package mqtt

import (
	"context"
	"errors"
	"io"
	"math"
	"net"
	"strconv"
	"strings"
	"time"

	"warren/dataplane/base/info"
	"warren/dataplane/door"
	"warren/dataplane/door/mqtt/packet"
	"warren/dataplane/door/websocket"
	"warren/metadata/base/bounds"
	"warren/metadata/base/retry"
)

// The global parameters that choose a client's virtual host.
const (
	portMapping        = "mqtt_port_to_vhost_mapping"
	certificateMapping = "mqtt_default_vhosts"
)

var versionNames = map[packet.Version]string{packet.V31: "3-1", packet.V311: "3-1-1", packet.V5: "5-0"}

func (c *conn) protocol() string {
	if _, web := c.client.Socket.Conn.(*websocket.Conn); web {
		return info.ProtocolWebMQTT
	}
	return info.ProtocolMQTT
}

// connect handles the CONNECT packet: it logs the client in, and opens its session. malformed is the error from decoding the packet.
func (c *conn) connect(p *packet.Packet, malformed error) error {
	var unread *packet.Error
	errors.As(malformed, &unread)
	if l := p.Login; l != nil && versionNames[l.Version] != "" {
		c.version = l.Version
	}
	c.maxSize = int(min(p.Properties.Number(packet.MaximumPacketSize, math.MaxUint32), packet.MaxSize))
	if unread != nil {
		if unread.Reason == packet.UnsupportedVersion || c.version == packet.V5 { // earlier versions have no CONNACK code for other errors
			c.out.expectConnAck() // from now on, a failure is reported in a CONNACK
		}
		return unread
	}
	c.out.expectConnAck()
	if err := c.identify(p); err != nil {
		return err
	}
	if err := c.logIn(p.Login); err != nil {
		return err
	}
	if err := c.openVHost(p); err != nil {
		return err
	}
	if c.closedAfterConnect() {
		if p.Login.Clean { // answer a health check that has closed only its sending side
			c.out.accept(&packet.Packet{Type: packet.ConnAck})
		}
		return errors.Join(errHungUp, io.EOF) // logged like any client that leaves before its login
	}
	present, err := c.beginSession(p.Login.Clean, p.Login.Will != nil)
	if err != nil {
		return err
	}
	if err := c.storeWill(p.Login.Will); err != nil {
		return err
	}
	return c.accept(p, present)
}

// closedAfterConnect reports whether the client has closed its socket without sending anything after its CONNECT. It may be connected to another
// node by now, and claiming its identifier here would close that connection.
func (c *conn) closedAfterConnect() bool {
	if !c.client.Socket.PeerClosed() {
		return false
	}
	_, err := c.in.Peek(1)
	return err != nil
}

// identify sets the client identifier and the session's expiry from the CONNECT.
func (c *conn) identify(p *packet.Packet) error {
	l := p.Login
	if method, asked := p.Properties.Find(packet.AuthMethod); asked {
		return packet.Errorf(packet.BadAuthMethod, "there is no authentication method %.40q: send a name and a password", method.Text)
	}
	c.id, c.bridge = brokerClientID(l.ClientID), l.Bridge
	switch {
	case c.id == "" && !l.Clean && c.version < packet.V5:
		return packet.Errorf(packet.InvalidClientID, "a session that is not clean needs a client identifier")
	case c.id == "":
		c.id = door.RandomName()
	}
	switch {
	case c.version == packet.V5:
		c.session.expiry = min(p.Properties.Number(packet.SessionExpiry, 0), c.cfg.MaxSessionExpiry)
	case !l.Clean:
		c.session.expiry = c.cfg.SessionExpiry
	}
	return nil
}

// logIn authenticates the client. A refusal is delayed, and its cause goes only to the log.
func (c *conn) logIn(l *packet.Login) error {
	c.client.Info.Protocol = c.protocol() + " " + versionNames[c.version]
	cred, err := c.credentials(l)
	if err == nil {
		err = c.client.LogIn(cred)
	}
	if err == nil {
		c.client.Info.VHost = cred.VHost
		return nil
	}
	c.client.Log.Warn("login refused", "user", bounds.ClipLoginName(cred.Username), "mechanism", cred.Mechanism, "error", err)
	retry.Sleep(c.ctx, c.client.Limits().RefusalDelay)
	return packet.Errorf(packet.BadCredentials, "the login was refused; the broker's log says why")
}

// credentials determines the user and the virtual host, with the same precedence as RabbitMQ. The virtual host comes from the certificate's
// mapping, then the port's mapping, then a user name of the form vhost:user, and then the default. Without a certificate, such a user name
// beats the port's mapping.
func (c *conn) credentials(l *packet.Login) (cred door.Credentials, err error) {
	cred = door.Credentials{Mechanism: "PLAIN", Username: l.User, Password: l.Password, ClientID: c.id}
	certified, noCertificate := c.client.CertificateUser()
	switch {
	case l.HasUser && l.Password != "":
	case l.HasUser || l.HasPassword:
		return cred, errors.New("the client has sent only one of name and password")
	case c.cfg.CertLogin && noCertificate == nil:
		cred.Mechanism, cred.Username = door.MechanismExternal, certified
	case c.cfg.Anonymous:
		cred.Username, cred.Password = c.cfg.DefaultUser, c.cfg.DefaultPassword
	default:
		return cred, errors.New("the client has sent no name and password, and mqtt.allow_anonymous is false")
	}
	colon := strings.LastIndexByte(cred.Username, ':')
	named := colon >= 0 && !c.cfg.IgnoreColons
	var mapped bool
	if noCertificate == nil {
		cred.VHost, mapped = c.cfg.Mapping(certificateMapping, certified)
	}
	if tcp, ok := c.client.Info.Local.(*net.TCPAddr); ok && !mapped && (noCertificate == nil || !named) {
		cred.VHost, mapped = c.cfg.Mapping(portMapping, strconv.Itoa(tcp.Port))
	}
	switch {
	case mapped:
	case named:
		cred.VHost, cred.Username = cred.Username[:colon], cred.Username[colon+1:]
	default:
		cred.VHost = c.cfg.VHost
	}
	return cred, nil
}

// openVHost opens the door's session, its channel and its device.
func (c *conn) openVHost(p *packet.Packet) error {
	about := &c.client.Info
	about.ChannelMax, about.HeartbeatSeconds = 1, c.keepAlive(p.Login)
	about.ClientProperties = door.Table{"client_id": c.id}
	if e := c.client.Open(about.VHost, nil); e != nil {
		return e
	}
	window := int(min(uint32(c.cfg.Prefetch), p.Properties.Number(packet.ReceiveMaximum, math.MaxUint16)))
	c.out.limit(window, int(min(uint32(c.cfg.TopicAliases), p.Properties.Number(packet.TopicAliasMaximum, 0))))
	c.settings = c.describeLogin(p)
	device, err := c.client.Device(front{&c.out})
	if err != nil {
		return err
	}
	c.device = device
	channel, err := c.client.OpenChannel(c.ctx, door.ChannelInfo{Connection: about.ID, Number: 1, ID: 1}, front{&c.out})
	if err == nil && c.version < packet.V5 { // earlier versions cannot be told of a refused publish
		channel.RetryRefusals(refusalRetryTime)
	}
	c.calls.Lock()
	defer c.calls.Unlock()
	c.channel = channel
	return err
}

// keepAlive returns the client's effective keep-alive interval, in seconds. Only a client of MQTT 5 can be given another interval than it
// has asked for.
func (c *conn) keepAlive(l *packet.Login) uint16 {
	if most := c.cfg.MaxKeepAlive; most > 0 && c.version == packet.V5 && (l.KeepAlive == 0 || l.KeepAlive > most) {
		return most
	}
	return l.KeepAlive
}

// accept sends the CONNACK, and lets the session's messages follow. present says that an earlier session is resumed. As MQTT prescribes, a
// client may be silent for one and a half keep-alive intervals.
func (c *conn) accept(p *packet.Packet, present bool) error {
	keepAlive := c.keepAlive(p.Login)
	granted := packet.Properties{
		{ID: packet.SessionExpiry, Number: c.session.expiry}, {ID: packet.ReceiveMaximum, Number: receiveMaximum},
		{ID: packet.TopicAliasMaximum, Number: uint32(c.cfg.TopicAliases)}, {ID: packet.MaximumPacketSize, Number: uint32(c.maxPacket())},
	}
	if p.Login.ClientID == "" {
		granted = append(granted, packet.Property{ID: packet.AssignedClientID, Text: c.id})
	}
	if keepAlive != p.Login.KeepAlive {
		granted = append(granted, packet.Property{ID: packet.ServerKeepAlive, Number: uint32(keepAlive)})
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.failure != nil {
		return c.failure
	}
	c.open, c.idleTimeout = true, time.Duration(keepAlive)*time.Second*3/2
	c.stopLoginTimeout()
	c.client.Established()
	c.out.accept(&packet.Packet{Type: packet.ConnAck, SessionPresent: present, Properties: granted})
	return nil
}

// describeLogin returns the details of the login that operators see.
func (c *conn) describeLogin(p *packet.Packet) door.Table {
	t := door.Table{"clean_sess": p.Login.Clean, "session_expiry": int64(c.session.expiry)}
	if name, err := c.client.CertificateUser(); err == nil {
		t["ssl_login_name"] = name
	}
	if p.Login.Will != nil {
		t["will_msg"] = p.Login.Will.Topic
	}
	users := door.Table{}
	for _, property := range p.Properties {
		if property.ID == packet.UserProperty {
			users[property.Text] = property.Value
		}
	}
	if len(users) > 0 {
		t["user_property"] = users
	}
	return t
}

// startLoginTimeout closes the connection unless its login completes in time. A login may have to change the metadata, so the timeout is extended
// while disks are stalled.
func (c *conn) startLoginTimeout() {
	var login context.Context
	login, c.cancelLoginTimeout = c.cfg.Stalls.WithTimeout(context.Background(), c.cfg.LoginTimeout)
	context.AfterFunc(login, func() {
		if errors.Is(login.Err(), context.DeadlineExceeded) {
			c.end(packet.Errorf(packet.Unavailable, "the login has not ended within %v", c.cfg.LoginTimeout))
		}
	})
}

func (c *conn) stopLoginTimeout() {
	if c.cancelLoginTimeout != nil {
		c.cancelLoginTimeout()
		c.cancelLoginTimeout = nil // so that an idle connection keeps no timer
	}
}
