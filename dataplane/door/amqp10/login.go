package amqp10

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"warren/dataplane/door"
	"warren/dataplane/door/amqp10/convert"
	"warren/dataplane/message/amqp10wire"
	"warren/metadata/base/bounds"
)

// announcedVersion is the RabbitMQ release that these connections behave like. RabbitMQ's clients choose their features by it.
const announcedVersion = "4.2.5"

// shortestIdleTimeout keeps a client from having the node send empty frames without pause.
const shortestIdleTimeout = 100 * time.Millisecond

// logIn runs the handshake from the first protocol header to the broker's open frame, under the socket's existing deadline.
func (c *conn) logIn() error {
	header, err := c.in.header()
	switch {
	case err != nil:
	case header == amqp10wire.HeaderSASL:
		if err = c.negotiateSASL(); err == nil {
			header, err = c.in.header()
		}
	case c.cfg.Anonymous.Username == "":
		c.out.sendHeader(amqp10wire.HeaderSASL)
		err = errors.New("the client does not use SASL: give it a user and a password")
	default:
		err = c.client.LogIn(c.cfg.Anonymous)
	}
	if err != nil {
		return err
	}
	c.out.sendHeader(amqp10wire.HeaderAMQP)
	if header != amqp10wire.HeaderAMQP {
		return fmt.Errorf("not AMQP 1.0: the client went on with %q", header)
	}
	open, err := expect[*amqp10wire.Open](c)
	if err == nil {
		err = c.open(open)
	}
	if err == nil {
		c.sendOpen()
	}
	return err
}

// expect reads the next frame, which must be a P.
func expect[P amqp10wire.Performative](c *conn) (P, error) {
	f, err := c.in.next()
	p, ok := f.Performative.(P)
	if err == nil && !ok {
		err = amqp10wire.Errorf(amqp10wire.IllegalState, "%s is out of place during the login", amqp10wire.Name(f.Performative))
	}
	return p, err
}

// mechanisms returns the SASL mechanisms offered to this client: PLAIN if it is configured, EXTERNAL if it is configured and the connection
// has TLS, and ANONYMOUS if there is an anonymous user.
func (c *conn) mechanisms() (offered []amqp10wire.Symbol) {
	for _, m := range c.cfg.Mechanisms {
		if m == "PLAIN" || m == door.MechanismExternal && c.client.Info.TLS != nil {
			offered = append(offered, amqp10wire.Symbol(m))
		}
	}
	if c.cfg.Anonymous.Username != "" {
		offered = append(offered, door.MechanismAnonymous)
	}
	return offered
}

// negotiateSASL runs the SASL exchange, and logs the client in.
func (c *conn) negotiateSASL() error {
	c.out.sendHeader(amqp10wire.HeaderSASL)
	c.out.send(amqp10wire.KindSASLMechanisms.With(amqp10wire.ArrayOf(c.mechanisms()...)))
	init, err := expect[*amqp10wire.SASLInit](c)
	if err != nil {
		return fmt.Errorf("the client has chosen none of the mechanisms %v: %w", c.mechanisms(), err)
	}
	cred, err := c.credentials(init)
	if err == nil {
		err = c.client.LogIn(cred)
	}
	outcome := amqp10wire.SASLOK
	if err != nil {
		c.client.Log.Warn("login refused", "user", bounds.ClipLoginName(cred.Username), "mechanism", cred.Mechanism,
			"error", err)
		outcome = amqp10wire.SASLRefused
		if endsConnection(err) { // the node is at fault, not the credentials
			outcome = amqp10wire.SASLTransient
		}
	}
	c.out.send(amqp10wire.KindSASLOutcome.With(outcome))
	return err
}

// credentials determines the user for the SASL mechanism that the client has chosen. PLAIN without an initial response needs a challenge.
func (c *conn) credentials(init *amqp10wire.SASLInit) (cred door.Credentials, err error) {
	if !slices.Contains(c.mechanisms(), init.Mechanism) {
		return cred, door.Errorf(door.AccessRefused, "the mechanism %.40q is not offered", init.Mechanism)
	}
	cred.Mechanism = string(init.Mechanism)
	switch cred.Mechanism {
	case door.MechanismAnonymous:
		return c.cfg.Anonymous, nil
	case door.MechanismExternal:
		cred.Username, err = c.client.CertificateUser()
		return cred, err
	}
	if len(init.Response) == 0 {
		c.out.send(amqp10wire.KindSASLChallenge.With([]byte{}))
		if init, err = expect[*amqp10wire.SASLInit](c); err != nil {
			return cred, err
		}
	}
	cred.Username, cred.Password, err = door.ParsePlain(init.Response)
	return cred, err
}

// open handles the client's open frame: it negotiates the limits, and opens the virtual host.
func (c *conn) open(o *amqp10wire.Open) error {
	idle := time.Duration(o.IdleTimeout) * time.Millisecond
	switch {
	case o.MaxFrameSize < amqp10wire.MinFrameSize:
		return amqp10wire.Errorf(amqp10wire.InvalidField, "max-frame-size must be at least %d", amqp10wire.MinFrameSize)
	case idle > 0 && idle < shortestIdleTimeout:
		return amqp10wire.Errorf(amqp10wire.NotAllowed, "idle-time-out must be at least %v", shortestIdleTimeout)
	}
	properties, err := argumentsOf(o.Properties)
	if err != nil {
		return amqp10wire.Errorf(amqp10wire.InvalidField, "the properties of the connection: %v", err)
	}
	delete(properties, door.ResendsProperty) // it changes the meaning of refusals, which only the node's own client understands
	about := &c.client.Info
	about.ClientProperties, about.Details = properties, door.Table{"container_id": o.ContainerID}
	about.FrameMax = min(o.MaxFrameSize, c.cfg.FrameMax)
	// AMQP 1.0's channel-max is the highest channel number, counted from 0, whereas the ChannelMax of cfg and Info is a number of channels.
	about.ChannelMax = min(o.ChannelMax, c.cfg.ChannelMax-1) + 1
	about.HeartbeatSeconds = uint16(min(max(c.cfg.Heartbeat, 0)/time.Second, math.MaxUint16))
	vhost, named := strings.CutPrefix(o.Hostname, "vhost:")
	if !named {
		vhost = c.cfg.DefaultVHost
	}
	if refusal := c.client.Open(vhost, nil); refusal != nil {
		return refusal
	}
	c.maxPayload = int(about.FrameMax) - amqp10wire.MaxTransferHead
	c.in.maxFrame, c.in.timeout = c.cfg.FrameMax, door.MissedHeartbeats*c.cfg.Heartbeat
	c.out.keepAlive(idle / 2)
	c.client.Established()
	return c.client.Socket.SetDeadline(time.Time{})
}

// sendOpen sends the broker's open frame, but only to a client that is admitted. The standard also requires an open before the close of a
// refusal, but RabbitMQ's clients treat any open as success, and would reconnect for ever.
func (c *conn) sendOpen() {
	properties := door.Table{
		"product": "RabbitMQ", "version": announcedVersion, "platform": c.cfg.Platform, "node": c.cfg.Node,
		"cluster_name": c.cfg.ClusterName(),
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.opened = true
	c.out.send(&amqp10wire.Open{
		ContainerID: c.cfg.Node, MaxFrameSize: c.cfg.FrameMax, ChannelMax: c.client.Info.ChannelMax - 1,
		IdleTimeout:         1000 * uint32(c.client.Info.HeartbeatSeconds),
		OfferedCapabilities: amqp10wire.ArrayOf[amqp10wire.Symbol]("LINK_PAIR_V1_0", "ANONYMOUS-RELAY"),
		Properties:          convert.Map[amqp10wire.Symbol](properties),
	})
}
