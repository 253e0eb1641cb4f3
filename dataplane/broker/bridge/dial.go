package bridge

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/url"
	"regexp"
	"strings"
	"sync"
	"time"

	"warren/dataplane/door"
	"warren/dataplane/door/amqp/amqpclient"
	"warren/metadata/parameter"
)

// callTimeout is how long another broker may take to answer a request, for which it may have to declare a queue.
const callTimeout = time.Minute

// Dialer connects to brokers.
type Dialer struct {
	// Local opens a connection to this node for a user, or without one for the broker itself.
	Local func(ctx context.Context, user, password string) (net.Conn, error)
	// Network opens the connections to other brokers.
	Network Network
	// Product and Version are what the other broker is told.
	Product, Version string
	// Properties are further client properties.
	Properties map[string]any
	// CallTimeout is how long a channel waits for an answer. With 0, another broker has a minute, and this node no limit.
	CallTimeout time.Duration
	// Budget, if not nil, limits the memory of the messages in flight on all connections.
	Budget *amqpclient.Budget
	// CatchUp, if not nil, returns when this node knows of every change of the metadata before the call.
	CatchUp func(context.Context) error
	// Opened, if not nil, may wrap each connection to another broker before the handshake.
	Opened func(net.Conn) net.Conn
}

// Dial connects to a broker and logs in; vhost is the virtual host where the address names none. name is shown in the other broker's list of
// connections. The connection is cut a while after ctx has ended, if it is not closed by then. No error holds a password.
func (d Dialer) Dial(ctx context.Context, to parameter.URI, vhost, name string) (*Connection, error) {
	c := &Connection{URI: to, VHost: vhostOf(to, vhost), budget: d.Budget}
	if err := c.open(ctx, d, name); err != nil {
		c.release()
		return nil, fmt.Errorf("connect to %s: %w", to.Redacted(), explainDialError(err, to))
	}
	return c, nil
}

// DialAny connects to the first of several addresses that answers, beginning with number first.
func (d Dialer) DialAny(ctx context.Context, all []parameter.URI, first int, vhost, name string) (*Connection, error) {
	return DialFirst(all, first, func(u parameter.URI) (*Connection, error) { return d.Dial(ctx, u, vhost, name) })
}

// DialFirst is DialAny for any kind of connection.
func DialFirst[C any](all []parameter.URI, first int, dial func(parameter.URI) (C, error)) (c C, err error) {
	for i := range all {
		if c, err = dial(all[(first+i)%len(all)]); err == nil {
			break
		}
	}
	return c, err
}

// vhostOf is the virtual host that Dial opens.
func vhostOf(to parameter.URI, otherwise string) string {
	if to.HasVHost {
		return cmp.Or(to.VHost, "/")
	}
	return otherwise
}

// Connection is a connection of AMQP 0-9-1 to a broker. The caller must close it.
type Connection struct {
	*amqpclient.Conn
	URI   parameter.URI
	VHost string

	budget *amqpclient.Budget
	guard  func() error // see Dialer.Guard; may be nil
	delayedCloser
}

// delayedCloser closes a socket a while after its context has ended.
type delayedCloser struct {
	mu    sync.Mutex
	stop  func() bool // cancels the wait for the end of the context
	timer *time.Timer
}

// closeAfter closes the socket some seconds after ctx has ended, so that a broker that hangs cannot hold up the connection's
// owner.
func (c *delayedCloser) closeAfter(ctx context.Context, nc net.Conn) {
	c.stop = context.AfterFunc(ctx, func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.timer = time.AfterFunc(finishTimeout+time.Second, func() { _ = nc.Close() })
	})
}

// open connects to this node or to another broker, and performs the handshake of AMQP 0-9-1.
func (c *Connection) open(ctx context.Context, d Dialer, name string) (err error) {
	o := c.URI.Options()
	login := amqpclient.Login{
		VHost: c.VHost, Mechanisms: o.Mechanisms, Heartbeat: o.Heartbeat, FrameMax: uint32(o.FrameMax), ChannelMax: uint16(o.ChannelMax),
		Properties: door.Table{"product": d.Product, "version": d.Version, "connection_name": name, door.ResendsProperty: true}, CallTimeout: d.CallTimeout,
		Budget: d.Budget,
	}
	maps.Copy(login.Properties, d.Properties)
	var nc net.Conn
	// A local URI names no host, and means this node, which is reached without a socket.
	if c.URI.IsLocal {
		login.Local, login.Mechanisms = true, []string{"EXTERNAL"}
		nc, err = d.Local(ctx, c.URI.User, c.URI.Password())
	} else if nc, err = d.Network.Connect(ctx, c.URI.Unredacted()); err == nil {
		login.User, login.Password = c.URI.Credentials()
		login.CallTimeout = cmp.Or(d.CallTimeout, callTimeout)
		if d.Opened != nil {
			nc = d.Opened(nc)
		}
		_ = nc.SetDeadline(time.Now().Add(o.ConnectTimeout)) // it fails only on a closed connection, and so does the handshake
	}
	if err != nil {
		return err
	}
	c.closeAfter(ctx, nc)
	c.Conn, err = amqpclient.Connect(nc, login)
	return err
}

// release cancels closeAfter.
func (c *delayedCloser) release() {
	if c.stop != nil {
		c.stop()
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.timer != nil {
		c.timer.Stop()
	}
}

// Close closes the connection cleanly. When it returns, the other broker has read everything that was sent, unless the connection was cut.
func (c *Connection) Close() {
	c.Conn.Close(finishTimeout) // any message that is lost with the connection is delivered again
	c.release()
}

// BudgetShare is how many bytes each of several concurrent runs may hold: an equal part of the node's budget, but no more than
// most.
func (c *Connection) BudgetShare(runs, most int) int {
	if c.budget == nil {
		return most
	}
	return int(min(int64(most), c.budget.Limit()/int64(runs)))
}

// Cluster is the name that the broker gives its cluster.
func (c *Connection) Cluster() string {
	name, _ := c.ServerProperties["cluster_name"].(string)
	return name
}

// Site returns the name, with a tag, that distinguishes the other broker's cluster from others of the same name (state.OwnSite). It is ""
// unless that broker is a Warren whose cluster is named after its first node.
func (c *Connection) Site() string {
	site, _ := c.ServerProperties[door.SiteProperty].(string)
	return site
}

// shortWord matches a secret so short that ordinary words may contain it. Masking it inside those words would give it away.
var shortWord = regexp.MustCompile(`^\w{1,7}$`)

// maskSecret replaces a secret in a text with an ellipsis. A short secret is replaced only where it is a whole word.
func maskSecret(text, secret string) string {
	switch {
	case secret == "":
		return text
	case shortWord.MatchString(secret):
		return regexp.MustCompile(`\b`+secret+`\b`).ReplaceAllString(text, "…")
	}
	return strings.ReplaceAll(text, secret, "…")
}

// explainDialError hides the password in an error, and says what to do where the protocol's text does not.
func explainDialError(err error, to parameter.URI) error {
	text, cause := err.Error(), err
	for _, secret := range []string{to.Unredacted(), to.Password(), url.QueryEscape(to.Password())} {
		if shown := maskSecret(text, secret); shown != text {
			text, err = shown, errors.New(shown)
		}
	}
	switch {
	case amqpclient.HasReplyCode(cause, door.AccessRefused):
		return fmt.Errorf("the user or the password in the URI is refused: %w", err)
	case amqpclient.HasReplyCode(cause, door.NotAllowed):
		return fmt.Errorf("the virtual host does not exist, or the user has no access to it: %w", err)
	}
	return err
}
