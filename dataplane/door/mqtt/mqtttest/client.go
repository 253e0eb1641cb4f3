// Package mqtttest is a client of MQTT for tests. It sends nothing by itself, so a test decides about every packet.
package mqtttest

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"

	"warren/dataplane/door/mqtt/packet"
)

// backlog is how many packets of each kind the client reads ahead of its test.
const backlog = 4096

// ErrClosed reports that the connection has ended.
var ErrClosed = errors.New("the connection is closed")

// Client is one connection. Send may be called from any goroutine.
type Client struct {
	// Messages has the broker's PUBLISH packets, and Answers all others. Both are closed when the connection ends.
	Messages, Answers chan *packet.Packet

	conn    net.Conn
	version packet.Version
	closed  chan struct{}
	once    sync.Once
	reading sync.WaitGroup
	sending sync.Mutex
	lastID  uint16
}

// New returns a client that reads from conn until Close.
func New(conn net.Conn, v packet.Version) *Client {
	c := &Client{
		Messages: make(chan *packet.Packet, backlog), Answers: make(chan *packet.Packet, backlog),
		conn: conn, version: v, closed: make(chan struct{}),
	}
	c.reading.Go(c.read)
	return c
}

// ReadPacket reads one packet.
func ReadPacket(in *bufio.Reader, v packet.Version) (*packet.Packet, error) {
	head, err := packet.ReadHead(in)
	if err != nil {
		return nil, err
	}
	body := make([]byte, head.Size)
	if _, err := io.ReadFull(in, body); err != nil {
		return nil, err
	}
	p, err := packet.Decode(head, body, v)
	return &p, err
}

func (c *Client) read() {
	defer close(c.Messages)
	defer close(c.Answers)
	for in := bufio.NewReader(c.conn); ; {
		p, err := ReadPacket(in, c.version)
		if err != nil {
			return
		}
		to := c.Answers
		if p.Type == packet.Publish {
			to = c.Messages
		}
		select {
		case to <- p:
		case <-c.closed:
			return
		}
	}
}

// Close ends the connection without a DISCONNECT.
func (c *Client) Close() {
	c.once.Do(func() { close(c.closed) })
	_ = c.conn.Close() // it may have ended already
	c.reading.Wait()
}

// Send writes a packet. If the packet needs an identifier and has none, Send assigns the next one.
func (c *Client) Send(p *packet.Packet) error {
	c.sending.Lock()
	defer c.sending.Unlock()
	if p.ID == 0 && (p.QoS > 0 || len(p.Filters) > 0) {
		c.lastID = c.lastID%0xFFFF + 1
		p.ID = c.lastID
	}
	_, err := c.conn.Write(packet.Append(nil, p, c.version))
	return err
}

// Answer waits for a packet other than PUBLISH. A refusal is returned as a *packet.Error, together with its packet.
func (c *Client) Answer(ctx context.Context, want packet.Type) (*packet.Packet, error) {
	select {
	case p, open := <-c.Answers:
		switch {
		case !open:
			return nil, ErrClosed
		case refusal(p) != nil:
			return p, refusal(p)
		case p.Type != want:
			return p, fmt.Errorf("got %v, want %v", p.Type, want)
		}
		return p, nil
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
}

func refusal(p *packet.Packet) error {
	reason := p.Reason
	for _, r := range p.Reasons {
		reason = max(reason, r)
	}
	if !reason.Failed() && (p.Type != packet.ConnAck || reason == packet.Success) {
		return nil
	}
	why, _ := p.Properties.Find(packet.ReasonString)
	return packet.Errorf(reason, "%v: refused with 0x%02X %s", p.Type, byte(reason), why.Text)
}

// Ask is Send and Answer.
func (c *Client) Ask(ctx context.Context, p *packet.Packet, want packet.Type) (*packet.Packet, error) {
	if err := c.Send(p); err != nil {
		return nil, err
	}
	return c.Answer(ctx, want)
}

// Publish sends a message, and returns when its QoS handshake is complete.
func (c *Client) Publish(ctx context.Context, p *packet.Packet) (err error) {
	p.Type = packet.Publish
	switch p.QoS {
	case 0:
		return c.Send(p)
	case 1:
		_, err = c.Ask(ctx, p, packet.PubAck)
		return err
	}
	if _, err = c.Ask(ctx, p, packet.PubRec); err == nil {
		_, err = c.Ask(ctx, &packet.Packet{Type: packet.PubRel, ID: p.ID}, packet.PubComp)
	}
	return err
}

// Acknowledge completes the QoS handshake of a message that the client has received.
func (c *Client) Acknowledge(ctx context.Context, m *packet.Packet) error {
	switch m.QoS {
	case 0:
		return nil
	case 1:
		return c.Send(&packet.Packet{Type: packet.PubAck, ID: m.ID})
	}
	if _, err := c.Ask(ctx, &packet.Packet{Type: packet.PubRec, ID: m.ID}, packet.PubRel); err != nil {
		return err
	}
	return c.Send(&packet.Packet{Type: packet.PubComp, ID: m.ID})
}
