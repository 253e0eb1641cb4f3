package stomp

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"warren/dataplane/base/info"
	"warren/dataplane/door"
	"warren/metadata/base/bounds"
)

const supportedVersions = "1.0,1.1,1.2"

// Subprotocols returns the names of STOMP in a WebSocket's handshake, in order of preference.
func Subprotocols() []string { return []string{"v12.stomp", "v11.stomp", "v10.stomp"} }

func (c *conn) protocol() string {
	if c.web != nil {
		return info.ProtocolWebSTOMP
	}
	return info.ProtocolSTOMP
}

func (c *conn) connect(f *frame) error {
	connected, err := c.logIn(f)
	if err != nil {
		return err
	}
	c.out.send(connected)
	return c.sendReceipt(f, nil)
}

// logIn opens the session and its channel, and returns the frame CONNECTED.
func (c *conn) logIn(f *frame) (*frame, error) {
	c.version = bestVersion(f.text("accept-version", "1.0"))
	if c.version == "" {
		return nil, softErrorf("Version mismatch", "Supported versions are %s\n", supportedVersions)
	}
	if c.version == "1.0" {
		f.trim()
	}
	send, receive, err := heartBeats(f.text("heart-beat", "0,0"))
	if err != nil {
		return nil, err
	}
	about := &c.client.Info
	about.Protocol, about.ChannelMax = c.protocol()+" "+c.version, 1
	vhost := strings.Clone(f.text("host", c.cfg.DefaultVHost))
	source, err := c.authenticate(f, vhost)
	if err != nil {
		return nil, err
	}
	c.session = "session-" + door.RandomName()
	about.HeartbeatSeconds = uint16(min(receive/time.Second, math.MaxUint16))
	about.ClientProperties = door.Table{"product": "STOMP client"}
	about.Details = door.Table{"session_id": c.session, "auth_mechanism": source, "implicit_connect": c.cfg.ImplicitConnect}
	if err := c.open(vhost); err != nil {
		return nil, err
	}
	c.timeout = door.MissedHeartbeats * receive
	c.out.setHeartBeat(send / 2)
	connected := &frame{command: "CONNECTED", headers: []header{
		{"session", c.session}, {"heart-beat", fmt.Sprintf("%d,%d", send.Milliseconds(), receive.Milliseconds())}, {"version", c.version},
	}}
	if c.cfg.Server != "" {
		connected.headers = slices.Insert(connected.headers, 0, header{"server", c.cfg.Server})
	}
	return connected, nil
}

// bestVersion returns the highest version that both sides support, or "" if there is none. RabbitMQ ignores a version with a space beside
// it, so such versions are considered last.
func bestVersion(accepted string) string {
	for _, text := range [...]string{accepted, strings.ReplaceAll(accepted, " ", "")} {
		for _, version := range slices.Backward(strings.Split(supportedVersions, ",")) {
			if slices.Contains(strings.Split(text, ","), version) {
				return version
			}
		}
	}
	return ""
}

// heartBeats derives the broker's intervals from the client's heart-beat header. As in RabbitMQ, they are whole seconds.
func heartBeats(offer string) (send, receive time.Duration, err error) {
	interval := func(text string) time.Duration {
		ms, invalid := parseClamped("", text, 0, math.MaxInt32)
		if invalid != nil {
			err = invalidHeader("heart-beat", offer, "two numbers of milliseconds, such as 10000,10000")
		}
		if ms == 0 {
			return 0
		}
		return time.Duration(max(1, ms/1000)) * time.Second
	}
	sends, wants, _ := strings.Cut(offer, ",")
	// The header says how often the client sends and how often it wants to receive, so the broker's intervals are the other way round.
	send, receive = interval(wants), interval(sends)
	return send, receive, err
}

// authenticate logs the client in. source is RabbitMQ's name for where the user name came from.
func (c *conn) authenticate(f *frame, vhost string) (source string, err error) {
	login, named := f.header("login")
	cred := door.Credentials{Mechanism: "PLAIN", Username: c.cfg.DefaultUser, Password: f.text("passcode", c.cfg.DefaultPassword)}
	if validName(vhost) { // open refuses an invalid name later
		cred.VHost = vhost
	}
	source = "config"
	switch state := c.client.Info.TLS; {
	case c.web != nil && c.cfg.HTTPLogin:
		cred.Password = c.cfg.DefaultPassword
		if user, password, ok := c.web.BasicAuth(); ok {
			cred.Username, cred.Password, cred.FromHTTP = user, password, true
		}
	case named:
		cred.Username, source = strings.Clone(login), "stomp_headers"
	case c.cfg.CertLogin && state != nil && len(state.PeerCertificates) > 0:
		cred, source = door.Credentials{Mechanism: door.MechanismExternal}, "ssl"
		cred.Username, err = c.client.CertificateUser()
	}
	if err == nil {
		err = c.client.LogIn(cred)
	}
	if err != nil {
		c.client.Log.Warn("login refused", "user", bounds.ClipLoginName(cred.Username), "mechanism", cred.Mechanism, "error", err)
		return "", softErrorf("Bad CONNECT", "Access refused for user '%.255s'", cred.Username)
	}
	return source, nil
}

// open opens the virtual host and the connection's only channel, which completes the login.
func (c *conn) open(vhost string) error {
	if !validName(vhost) {
		return invalidHeader("host", vhost, "the name of a virtual host")
	}
	if e := c.client.Open(vhost, nil); e != nil && e.Code == door.ResourceError {
		return softErrorf("Bad CONNECT", "%v", e)
	} else if e != nil {
		return &softError{"Bad CONNECT", fmt.Sprintf("Virtual host '%s' access denied", vhost), e.Error()}
	}
	channel, err := c.client.OpenChannel(c.ctx, door.ChannelInfo{Connection: c.client.Info.ID, Number: 1, ID: 1}, front{&c.out, c})
	if err != nil {
		e, _ := door.AsError(err)
		return softErrorf("Bad CONNECT", "%v", e)
	}
	c.channel = channel
	if c.prefetch, _, err = channel.DefaultQos(c.ctx); err != nil {
		return err
	}
	c.out.updateStats(func(stats *info.Channel) { stats.Prefetch = c.prefetch })
	c.loginTimer.Stop()
	c.client.Established()
	return nil
}

// front receives the callbacks of the broker's channel for a connection; see door.ChannelFrontend.
type front struct {
	*outbox
	conn *conn
}

// Fail implements door.Sink.
func (f front) Fail(err error) { f.conn.failWith(err) }
