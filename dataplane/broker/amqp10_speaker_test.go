package broker

import (
	"cmp"
	"context"
	"errors"
	"net"
	"testing"
	"time"

	azure "github.com/Azure/go-amqp"

	"warren/metadata/base/must"
)

// linkClient is a connection of AMQP 1.0 with one session.
type linkClient struct {
	*azure.Session
	t        *testing.T
	conn     *azure.Conn
	credit   int32
	receiver *azure.Receiver // the last one
}

func (m *member) dialAMQP() (net.Conn, error) {
	nc, err := m.Dial(m.t.Context(), "tcp", m.name+":5672")
	if err == nil {
		m.t.Cleanup(func() { _ = nc.Close() })
	}
	return socket{nc}, err
}

func (m *member) tryLinks(options *azure.ConnOptions) (*linkClient, error) {
	nc, err := m.dialAMQP()
	if err != nil {
		return nil, err
	}
	c := &linkClient{t: m.t, credit: cmp.Or(int32(m.cfg.Config.Prefetch), 100)}
	if c.conn, err = azure.NewConn(c.ctx(), nc, options); err == nil {
		c.Session, err = c.conn.NewSession(c.ctx(), nil)
	}
	return c, err
}

func speakAMQP10(m *member, l login) (speaker, error) {
	return m.tryLinks(&azure.ConnOptions{SASLType: azure.SASLTypePlain(l.user, l.password), HostName: "vhost:" + l.vhost})
}

func (m *member) linkClient() *linkClient {
	m.t.Helper()
	c, err := m.tryLinks(&azure.ConnOptions{SASLType: azure.SASLTypePlain("guest", "guest")})
	must.Succeed(m.t, err)
	return c
}

func (c *linkClient) ctx() context.Context {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	c.t.Cleanup(cancel)
	return ctx
}

func orNothing(err error) error {
	if errors.Is(err, context.DeadlineExceeded) {
		return errNothing
	}
	return err
}

func (c *linkClient) declare(queue string) error { return c.read("/queue/" + queue) }
func (c *linkClient) consume(queue string) error { return c.read("/queues/" + queue) }
func (c *linkClient) subscribe(key string) error { return c.read("/topic/" + key) }

func (c *linkClient) read(address string) (err error) {
	c.receiver, err = c.NewReceiver(c.ctx(), address, &azure.ReceiverOptions{Credit: c.credit})
	return err
}

func (c *linkClient) send(l letter) error {
	s, err := c.NewSender(c.ctx(), map[string]string{"": "/queues/", "amq.topic": "/topic/"}[l.exchange]+l.key, nil)
	if err != nil {
		return err
	}
	m := azure.NewMessage([]byte(l.body))
	ttl, _ := time.ParseDuration(l.expiration + "ms")
	m.Header, m.Properties = &azure.MessageHeader{TTL: ttl}, &azure.MessageProperties{UserID: []byte(l.user)}
	return orNothing(s.Send(c.ctx(), m, nil))
}

func (c *linkClient) receive() (string, error) {
	m, err := c.receiver.Receive(c.ctx(), nil)
	if err != nil {
		return "", orNothing(err)
	}
	return string(m.GetData()), nil
}

func (c *linkClient) ended() error {
	if c.receiver != nil {
		_, err := c.receive()
		return err
	}
	select {
	case <-c.conn.Done():
		return c.conn.Err()
	case <-time.After(timeout):
		return errNothing
	}
}

func (c *linkClient) to(address string) *azure.Sender {
	c.t.Helper()
	s, err := c.NewSender(c.ctx(), address, nil)
	must.Succeed(c.t, err)
	return s
}

func (c *linkClient) from(address string, options azure.ReceiverOptions) *azure.Receiver {
	c.t.Helper()
	r, err := c.NewReceiver(c.ctx(), address, &options)
	must.Succeed(c.t, err)
	return r
}

func durable(body string) *azure.Message {
	return &azure.Message{Header: &azure.MessageHeader{Durable: true}, Data: [][]byte{[]byte(body)}}
}

func (c *linkClient) put(s *azure.Sender, bodies ...string) {
	c.t.Helper()
	for _, body := range bodies {
		must.Succeed(c.t, s.Send(c.ctx(), durable(body), nil))
	}
}

// gets receives these messages, and returns the last one. It settles none.
func (c *linkClient) gets(r *azure.Receiver, bodies ...string) (m *azure.Message) {
	c.t.Helper()
	for _, body := range bodies {
		var err error
		if m, err = r.Receive(c.ctx(), nil); err != nil || string(m.GetData()) != body {
			c.t.Fatalf("got %.200v, %v; want %.20q", m, err, body)
		}
	}
	return m
}
