package bridge

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/url"
	"strings"
	"sync"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"warren/metadata/parameter"
)

const (
	connectTimeout = 10 * time.Second
	heartbeat      = 10 * time.Second
	frameSize      = 131072
)

// Dialer connects to brokers.
type Dialer struct {
	// Local opens a connection to this node for a user, or without one for the broker itself.
	Local func(ctx context.Context, user, password string) (net.Conn, error)
	// Product and Version are what the other broker is told.
	Product, Version string
	// Properties are further client properties.
	Properties map[string]any
}

// Dial connects to a broker and logs in; vhost is the virtual host where the address names none. name is shown in the other broker's list of
// connections. The connection is cut a while after ctx has ended, if it is not closed by then. No error holds a password.
func (d Dialer) Dial(ctx context.Context, to parameter.URI, vhost, name string) (*Connection, error) {
	cfg := amqp.Config{
		Heartbeat: heartbeat, FrameSize: frameSize, Vhost: vhost, Locale: "en_US",
		Properties: amqp.Table{"product": d.Product, "version": d.Version, "connection_name": name,
			"capabilities": amqp.Table{"connection.blocked": true, "consumer_cancel_notify": true, "basic.nack": true,
				"publisher_confirms": true, "exchange_exchange_bindings": true, "authentication_failure_close": true}},
	}
	maps.Copy(cfg.Properties, d.Properties)
	if to.HasVHost {
		cfg.Vhost = to.VHost
	}
	c := &Connection{URI: to}
	var err error
	if to.Local {
		err = c.open(ctx, d, cfg)
	} else {
		cfg.Dial = func(network, address string) (nc net.Conn, err error) {
			limited, cancel := context.WithTimeout(ctx, connectTimeout)
			defer cancel()
			if nc, err = (&net.Dialer{}).DialContext(limited, network, address); err != nil {
				return nil, err
			}
			c.cutAfter(ctx, nc)
			return nc, nc.SetDeadline(time.Now().Add(connectTimeout)) // the client removes it after the handshake
		}
		c.Connection, err = amqp.DialConfig(to.Secret(), cfg)
	}
	if err != nil {
		c.release()
		return nil, fmt.Errorf("connect to %s: %w", to.Redacted(), explain(err, to))
	}
	return c, nil
}

// Connection is a connection to a broker. Close it.
type Connection struct {
	*amqp.Connection
	URI parameter.URI

	mu    sync.Mutex
	stop  func() bool // of the wait for the end of the context
	timer *time.Timer
}

// cutAfter keeps an end that hangs from holding up its owner.
func (c *Connection) cutAfter(ctx context.Context, nc net.Conn) {
	c.stop = context.AfterFunc(ctx, func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.timer = time.AfterFunc(finishTimeout+time.Second, func() { _ = nc.Close() })
	})
}

func (c *Connection) open(ctx context.Context, d Dialer, cfg amqp.Config) error {
	nc, err := d.Local(ctx, c.URI.User, c.URI.Password())
	if err != nil {
		return err
	}
	c.cutAfter(ctx, nc)
	cfg.SASL = []amqp.Authentication{&amqp.ExternalAuth{}}
	c.Connection, err = amqp.Open(nc, cfg)
	if err != nil {
		return errors.Join(err, nc.Close())
	}
	return nil
}

func (c *Connection) release() {
	if c.stop != nil {
		c.stop()
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.timer != nil {
		c.timer.Stop()
	}
}

// Close closes the connection in order: the other broker has read all that was sent when it returns, unless the connection was cut.
func (c *Connection) Close() {
	_ = c.Connection.CloseDeadline(time.Now().Add(finishTimeout)) // whatever is lost with it is delivered again
	c.release()
}

// explain hides the password in an error, and says what to do where the protocol's text does not.
func explain(err error, to parameter.URI) error {
	text := err.Error()
	for _, secret := range []string{to.Secret(), to.Password(), url.QueryEscape(to.Password())} {
		if secret != "" && strings.Contains(text, secret) {
			text = strings.ReplaceAll(text, secret, "…")
			err = errors.New(text)
		}
	}
	var refused *amqp.Error
	switch {
	case errors.As(err, &refused) && refused.Code == amqp.AccessRefused:
		return fmt.Errorf("the user or the password in the URI is refused: %w", err)
	case errors.As(err, &refused) && refused.Code == amqp.NotAllowed:
		return fmt.Errorf("the virtual host does not exist, or the user has no access to it: %w", err)
	}
	return err
}
