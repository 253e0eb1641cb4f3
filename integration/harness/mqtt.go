package harness

import (
	"context"
	"net"
	"testing"
	"time"

	"warren/dataplane/door/mqtt/mqtttest"
	"warren/dataplane/door/mqtt/packet"
)

// Gadget is a client of MQTT with a session of an hour.
type Gadget struct {
	*mqtttest.Client
	t       *testing.T
	present bool
}

func TryGadget(t *testing.T, address string, login packet.Login) (*Gadget, error) {
	nc, err := net.Dial("tcp", address)
	if err != nil {
		return nil, err
	}
	g := &Gadget{Client: mqtttest.New(nc, login.Version), t: t}
	t.Cleanup(g.Close)
	granted, err := g.Client.Ask(g.Context(), &packet.Packet{
		Type: packet.Connect, Properties: packet.Properties{{ID: packet.SessionExpiry, Number: 3600}},
		Login: &login,
	}, packet.ConnAck)
	g.present = err == nil && granted.SessionPresent
	return g, err
}

func GadgetAt(t *testing.T, address, id string, v packet.Version, will *packet.Packet) *Gadget {
	t.Helper()
	g, err := TryGadget(t, address, packet.Login{Version: v, ClientID: id, Will: will})
	if err != nil {
		t.Fatalf("connect %s: %v", id, err)
	}
	return g
}

// CleanGadget has a session that ends with its connection.
func CleanGadget(t *testing.T, address, id string) *Gadget {
	t.Helper()
	g, err := TryGadget(t, address, packet.Login{Version: packet.V311, ClientID: id, Clean: true})
	if err != nil {
		t.Fatalf("connect %s: %v", id, err)
	}
	return g
}

// Context bounds one request, so that a hang fails the test.
func (g *Gadget) Context() context.Context {
	ctx, cancel := context.WithTimeout(context.Background(), Hang)
	g.t.Cleanup(cancel)
	return ctx
}

func (g *Gadget) Did(err error) *Gadget {
	g.t.Helper()
	if err != nil {
		g.t.Fatal(err)
	}
	return g
}

func (g *Gadget) Ask(p *packet.Packet, want packet.Type) *Gadget {
	g.t.Helper()
	_, err := g.Client.Ask(g.Context(), p, want)
	return g.Did(err)
}

func (g *Gadget) On(f packet.Filter, more ...packet.Property) *Gadget {
	g.t.Helper()
	return g.Ask(&packet.Packet{Type: packet.Subscribe, Filters: []packet.Filter{f}, Properties: more}, packet.SubAck)
}

func (g *Gadget) Put(topic, body string, qos byte, retain bool) *Gadget {
	g.t.Helper()
	return g.Did(g.Publish(g.Context(), &packet.Packet{Topic: topic, Payload: []byte(body), QoS: qos, Retain: retain}))
}

func (g *Gadget) Resumed() *Gadget {
	g.t.Helper()
	if !g.present {
		g.t.Fatal("the session is not present")
	}
	return g
}

// Take waits for a message, and does not acknowledge it.
func (g *Gadget) Take() (m *packet.Packet) {
	g.t.Helper()
	select {
	case m = <-g.Messages:
	case <-time.After(Hang):
	}
	if m == nil {
		g.t.Fatal("no message comes")
	}
	return m
}

// Next takes a message that must have a body.
func (g *Gadget) Next(body string) *packet.Packet {
	g.t.Helper()
	m := g.Take()
	if string(m.Payload) != body {
		g.t.Fatalf("got %q from %s, want %q", m.Payload, m.Topic, body)
	}
	return m
}

// Gets acknowledges messages in their order, and returns the last.
func (g *Gadget) Gets(bodies ...string) (m *packet.Packet) {
	g.t.Helper()
	for _, body := range bodies {
		m = g.Next(body)
		g.Did(g.Acknowledge(g.Context(), m))
	}
	return m
}

// Leave returns when the broker has closed the connection.
func (g *Gadget) Leave() {
	g.t.Helper()
	g.Did(g.Send(&packet.Packet{Type: packet.Disconnect}))
	if p, err := g.Answer(g.Context(), packet.Disconnect); err != mqtttest.ErrClosed {
		g.t.Fatalf("after DISCONNECT: %+v, %v", p, err)
	}
}

func (g *Gadget) GetsAs(body, topic string, qos byte, retain bool, id uint32) *packet.Packet {
	g.t.Helper()
	m := g.Gets(body)
	if m.Topic != topic || m.QoS != qos || m.Retain != retain || m.Properties.Number(packet.SubscriptionID, 0) != id {
		g.t.Errorf("got %+v, want it from %s with QoS %d, retain %v and identifier %d", m, topic, qos, retain, id)
	}
	return m
}
