//go:build ci || compare

package integration

import (
	"context"
	"net"
	"testing"
	"time"

	"warren/dataplane/mqtt/mqtttest"
	"warren/dataplane/mqtt/packet"
)

// gadget is a client of MQTT with a session of an hour.
type gadget struct {
	*mqtttest.Client
	t       *testing.T
	present bool
}

func tryGadget(t *testing.T, address string, login packet.Login) (*gadget, error) {
	nc, err := net.Dial("tcp", address)
	if err != nil {
		return nil, err
	}
	g := &gadget{Client: mqtttest.New(nc, login.Version), t: t}
	t.Cleanup(g.Close)
	granted, err := g.Ask(g.patience(), &packet.Packet{
		Type: packet.Connect, Properties: packet.Properties{{ID: packet.SessionExpiry, Number: 3600}},
		Login: &login,
	}, packet.ConnAck)
	g.present = err == nil && granted.SessionPresent
	return g, err
}

func gadgetAt(t *testing.T, address, id string, v packet.Version, will *packet.Packet) *gadget {
	t.Helper()
	g, err := tryGadget(t, address, packet.Login{Version: v, ClientID: id, Will: will})
	if err != nil {
		t.Fatalf("connect %s: %v", id, err)
	}
	return g
}

// cleanGadget has a session that ends with its connection.
func cleanGadget(t *testing.T, address, id string) *gadget {
	t.Helper()
	g, err := tryGadget(t, address, packet.Login{Version: packet.V311, ClientID: id, Clean: true})
	if err != nil {
		t.Fatalf("connect %s: %v", id, err)
	}
	return g
}

func (g *gadget) patience() context.Context {
	ctx, cancel := context.WithTimeout(context.Background(), hang)
	g.t.Cleanup(cancel)
	return ctx
}

func (g *gadget) did(err error) *gadget {
	g.t.Helper()
	if err != nil {
		g.t.Fatal(err)
	}
	return g
}

func (g *gadget) ask(p *packet.Packet, want packet.Type) *gadget {
	g.t.Helper()
	_, err := g.Ask(g.patience(), p, want)
	return g.did(err)
}

func (g *gadget) on(f packet.Filter, more ...packet.Property) *gadget {
	g.t.Helper()
	return g.ask(&packet.Packet{Type: packet.Subscribe, Filters: []packet.Filter{f}, Properties: more}, packet.SubAck)
}

func (g *gadget) put(topic, body string, qos byte, retain bool) *gadget {
	g.t.Helper()
	return g.did(g.Publish(g.patience(), &packet.Packet{Topic: topic, Payload: []byte(body), QoS: qos, Retain: retain}))
}

func (g *gadget) resumed() *gadget {
	g.t.Helper()
	if !g.present {
		g.t.Fatal("the session is not present")
	}
	return g
}

// take waits for a message, and does not acknowledge it.
func (g *gadget) take() (m *packet.Packet) {
	g.t.Helper()
	select {
	case m = <-g.Messages:
	case <-time.After(hang):
	}
	if m == nil {
		g.t.Fatal("no message comes")
	}
	return m
}

// next takes a message that must have a body.
func (g *gadget) next(body string) *packet.Packet {
	g.t.Helper()
	m := g.take()
	if string(m.Payload) != body {
		g.t.Fatalf("got %q from %s, want %q", m.Payload, m.Topic, body)
	}
	return m
}

// gets acknowledges messages in their order, and returns the last.
func (g *gadget) gets(bodies ...string) (m *packet.Packet) {
	g.t.Helper()
	for _, body := range bodies {
		m = g.next(body)
		g.did(g.Acknowledge(g.patience(), m))
	}
	return m
}

// leave returns when the broker has closed the connection.
func (g *gadget) leave() {
	g.t.Helper()
	g.did(g.Send(&packet.Packet{Type: packet.Disconnect}))
	if p, err := g.Answer(g.patience(), packet.Disconnect); err != mqtttest.ErrClosed {
		g.t.Fatalf("after DISCONNECT: %+v, %v", p, err)
	}
}
