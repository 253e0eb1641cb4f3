// Package slowclients gives tests a crowd of clients that subscribe and then stop reading, in every protocol and for every source of
// messages.
package slowclients

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"sync"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"
)

// Port is one of a node's listeners.
type Port int

// These are the ports. Crowd.Dial completes the TLS handshake, but not that of a WebSocket.
const (
	AMQP Port = iota
	STOMP
	WebSTOMP
	MQTT
	WebMQTT
	AMQPS
)

// Crowd is the clients of one test. The caller sets the exported fields.
type Crowd struct {
	// Name distinguishes the crowd's queues and topics from those of other crowds.
	Name string
	// Each is the number of clients of each kind. Body is the message body that each client expects.
	Each int
	Body []byte
	// Home is the channel that declares and publishes. It must be in confirm mode.
	Home *rabbit.Channel
	// Dial connects to the node under test. It must wrap the raw socket with below, which stalls the reads.
	Dial func(p Port, below func(net.Conn) net.Conn) (net.Conn, error)

	members []*member
}

// member is one client.
type member struct {
	*Crowd
	topic  string // the topic of its kind, which is also the name of that kind's queue
	number int
	valve  *valve
	// receive waits for the client's messages.
	receive func(context.Context) error
}

// Body makes a pseudo-random text, so that no part of it repeats.
func Body(size int) []byte {
	body := make([]byte, size)
	_, _ = rand.NewChaCha8([32]byte{}).Read(body) // it does not fail
	for i := range body {
		body[i] = 'a' + body[i]%16
	}
	return body
}

// Gather prepares the sources of messages, and connects and subscribes the clients of the given kinds.
func (c *Crowd) Gather(ctx context.Context, kinds []Kind) error {
	for _, k := range kinds {
		if err := k.before(c, ctx, c.Name+k.Name); err != nil {
			return fmt.Errorf("prepare %s: %w", k.Name, err)
		}
	}
	for _, k := range kinds {
		for i := range c.Each {
			m := &member{Crowd: c, topic: c.Name + k.Name, number: i}
			c.members = append(c.members, m)
			if err := k.join(m, ctx); err != nil {
				return fmt.Errorf("client %d of %s: %w", i, k.Name, err)
			}
		}
		if k.live {
			if err := c.publish(ctx, "amq.topic", c.Name+k.Name, 1); err != nil {
				return fmt.Errorf("publish to %s: %w", k.Name, err)
			}
		}
	}
	return nil
}

// Read lets one client after the other read, and fails unless each gets its messages unaltered and not redelivered. With together, all read
// at once.
func (c *Crowd) Read(ctx context.Context, together bool) error {
	if together {
		for _, m := range c.members {
			m.valve.open()
		}
	}
	for _, m := range c.members {
		m.valve.open()
		if err := m.receive(ctx); err != nil {
			return fmt.Errorf("client %d of %s: %w", m.number, m.topic, err)
		}
		m.receive = nil
	}
	return nil
}

// Leave closes all sockets, without the protocols' closing handshakes.
func (c *Crowd) Leave() {
	for _, m := range c.members {
		if m.valve != nil {
			_ = m.valve.Close() // it may have ended already
		}
	}
}

func (c *Crowd) publish(ctx context.Context, exchange, key string, count int) error {
	for range count {
		confirm, err := c.Home.PublishWithDeferredConfirm(exchange, key, false, false,
			rabbit.Publishing{Body: c.Body, DeliveryMode: rabbit.Persistent})
		if err != nil {
			return err
		}
		if ok, err := confirm.WaitContext(ctx); !ok {
			return errors.Join(errors.New("the message is not confirmed"), err)
		}
	}
	return nil
}

func (m *member) dial(p Port) (net.Conn, error) {
	return m.Dial(p, func(nc net.Conn) net.Conn {
		m.valve = &valve{Conn: nc, opened: make(chan struct{})}
		return m.valve
	})
}

func (m *member) check(body []byte, redelivered bool) error {
	if redelivered || !bytes.Equal(body, m.Body) {
		return fmt.Errorf("got %d bytes; as published: %t, redelivered: %t", len(body), bytes.Equal(body, m.Body), redelivered)
	}
	return nil
}

func await[T any](ctx context.Context, from <-chan T) (v T, err error) {
	select {
	case v, open := <-from:
		if !open {
			return v, errors.New("the connection was closed")
		}
		return v, nil
	case <-ctx.Done():
		return v, fmt.Errorf("no message has come: %w", ctx.Err())
	}
}

// loginBytes is enough for a client's handshakes and subscriptions.
const loginBytes = 8 << 10

// valve is a connection that stops reading after loginBytes, until it is opened.
type valve struct {
	net.Conn
	read   int
	once   sync.Once
	opened chan struct{}
}

func (v *valve) open() { v.once.Do(func() { close(v.opened) }) }

// Read implements net.Conn.
func (v *valve) Read(b []byte) (int, error) {
	if v.read < loginBytes {
		b = b[:min(len(b), loginBytes-v.read)]
	} else {
		<-v.opened
	}
	n, err := v.Conn.Read(b)
	v.read += n
	return n, err
}

// SetReadDeadline does nothing, because the client would otherwise time out during its own stall.
func (v *valve) SetReadDeadline(time.Time) error { return nil }

// Close implements net.Conn.
func (v *valve) Close() error {
	defer v.open()
	return v.Conn.Close()
}
