package broker

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"warren/dataplane/door/mqtt/mqtttest"
	"warren/dataplane/door/mqtt/packet"
	"warren/metadata/base/must"
	"warren/metadata/state"
)

// device is a client of MQTT.
type device struct {
	*mqtttest.Client
	t       *testing.T
	granted *packet.Packet
}

// hello is a CONNECT of guest with MQTT 5, and what changes it.
type hello struct {
	id             string
	resume, web    bool
	version        packet.Version
	expiry         uint32
	user, password string
	keepAlive      uint16
	will           *packet.Packet
	more           packet.Properties
}

// lasting resumes a session of an hour.
func lasting(id string) hello { return hello{id: id, resume: true, expiry: 3600} }

func withMQTT(t *testing.T, nodes int, conf string, test func(t *testing.T, n []*member)) {
	t.Helper()
	inCluster(t, nodes, allPorts+conf, test)
}

func timeoutContext() (context.Context, context.CancelFunc) {
	return context.WithTimeoutCause(context.Background(), timeout, errNothing)
}

func (m *member) tryDevice(h hello) (*device, error) {
	address := m.name + map[bool]string{false: ":1883", true: ":15675"}[h.web]
	nc, err := m.Dial(m.t.Context(), "tcp", address)
	if err != nil {
		return nil, err
	}
	nc = (socket{nc})
	if h.web {
		if nc, err = mqtttest.Upgrade(context.Background(), nc, "ws://"+address+"/ws"); err != nil {
			return nil, err
		}
	}
	if h.version == 0 {
		h.version = packet.V5
	}
	if h.user == "" && h.password == "" {
		h.user, h.password = "guest", "guest"
	}
	d := &device{Client: mqtttest.New(nc, h.version), t: m.t}
	m.t.Cleanup(d.Close)
	d.granted, err = d.ask(&packet.Packet{
		Type: packet.Connect, Properties: append(h.more, packet.Property{ID: packet.SessionExpiry, Number: h.expiry}),
		Login: &packet.Login{
			Version: h.version, ClientID: h.id, Clean: !h.resume, KeepAlive: h.keepAlive, Will: h.will,
			User: h.user, Password: h.password, HasUser: true, HasPassword: true,
		},
	}, packet.ConnAck)
	return d, err
}

func (m *member) device(h hello) *device {
	m.t.Helper()
	d, err := m.tryDevice(h)
	must.Succeed(m.t, err)
	return d
}

// comeBack connects as devices do: again, until the cluster takes them.
func (m *member) comeBack(h hello) (d *device) {
	m.t.Helper()
	until(m.t, h.id+" is let in", func() bool {
		var err error
		d, err = m.tryDevice(h)
		return err == nil
	})
	return d
}

func (d *device) ask(p *packet.Packet, want packet.Type) (*packet.Packet, error) {
	ctx, cancel := timeoutContext()
	defer cancel()
	return d.Ask(ctx, p, want)
}

func (d *device) must(p *packet.Packet, want packet.Type) *packet.Packet {
	d.t.Helper()
	answer, err := d.ask(p, want)
	must.Succeed(d.t, err)
	return answer
}

func (d *device) isPresent(want bool) *device {
	d.t.Helper()
	if d.granted.SessionPresent != want {
		d.t.Fatalf("the session is present: %v", !want)
	}
	return d
}

func (d *device) trySubscribe(f packet.Filter, more ...packet.Property) error {
	_, err := d.ask(&packet.Packet{Type: packet.Subscribe, Filters: []packet.Filter{f}, Properties: more}, packet.SubAck)
	return err
}

func (d *device) on(filter string, qos byte) *device {
	d.t.Helper()
	must.Succeed(d.t, d.trySubscribe(packet.Filter{Text: filter, QoS: qos}))
	return d
}

func (d *device) off(filter string) packet.Reason {
	d.t.Helper()
	return d.must(&packet.Packet{Type: packet.Unsubscribe, Filters: []packet.Filter{{Text: filter}}}, packet.UnsubAck).Reasons[0]
}

func note(topic, body string, qos byte) *packet.Packet {
	return &packet.Packet{Type: packet.Publish, Topic: topic, Payload: []byte(body), QoS: qos}
}

func retained(topic, body string, qos byte) *packet.Packet {
	p := note(topic, body, qos)
	p.Retain = true
	return p
}

func (d *device) tryPut(p *packet.Packet) error {
	ctx, cancel := timeoutContext()
	defer cancel()
	return d.Publish(ctx, p)
}

func (d *device) put(all ...*packet.Packet) *device {
	d.t.Helper()
	for _, p := range all {
		must.Succeed(d.t, d.tryPut(p))
	}
	return d
}

// peek waits for a message, and does not acknowledge it.
func (d *device) peek(body string) *packet.Packet {
	d.t.Helper()
	m := next(d.t, d.Messages)
	if m == nil || string(m.Payload) != body {
		d.t.Fatalf("got %+v, want %q", m, body)
	}
	return m
}

// rest acknowledges messages until none has come for a second.
func (d *device) rest() (all []*packet.Packet) {
	d.t.Helper()
	for {
		select {
		case m, open := <-d.Messages:
			if !open {
				d.t.Fatal(d.ended())
			}
			must.Succeed(d.t, d.Acknowledge(d.t.Context(), m))
			all = append(all, m)
		case <-time.After(time.Second):
			return all
		}
	}
}

func bodiesOf(all []*packet.Packet) (bodies []string) {
	for _, m := range all {
		bodies = append(bodies, string(m.Payload))
	}
	return bodies
}

// gets takes these messages, and finds no other.
func (d *device) gets(bodies ...string) []*packet.Packet {
	d.t.Helper()
	all := d.rest()
	if !slices.Equal(bodiesOf(all), bodies) {
		d.t.Fatalf("got %.200q, want %.200q", bodiesOf(all), bodies)
	}
	return all
}

func (d *device) leave(more ...packet.Property) {
	d.t.Helper()
	must.Succeed(d.t, d.Send(&packet.Packet{Type: packet.Disconnect, Properties: more}))
	if err := d.ended(); !errors.Is(err, mqtttest.ErrClosed) {
		d.t.Fatal(err)
	}
	time.Sleep(time.Second / 2) // the node closes the socket first
}

// ended waits until the broker ends the connection, and says why.
func (d *device) ended() error {
	ctx, cancel := timeoutContext()
	defer cancel()
	_, why := d.Answer(ctx, packet.Disconnect)
	if _, err := d.Answer(ctx, 0); !errors.Is(err, mqtttest.ErrClosed) {
		return fmt.Errorf("%w: the connection stays open", errNothing)
	}
	return why
}

func refusedWith(t *testing.T, err error, want packet.Reason) {
	t.Helper()
	if e := (*packet.Error)(nil); !errors.As(err, &e) || e.Reason != want {
		t.Fatalf("got %v, want the reason 0x%02X", err, byte(want))
	}
}

// mqttQueue is the queue that stands for a name in the rules: a shared subscription is all that several clients can consume from.
func mqttQueue(name string) string { return state.SessionPrefix + "$share/rules/" + name }

// mqttSpeaker publishes to a queue by the topic of its name.
type mqttSpeaker struct{ *device }

var mqttSpeakers int

func speakMQTT(v packet.Version) func(*member, login) (speaker, error) {
	return func(m *member, l login) (speaker, error) {
		mqttSpeakers++
		d, err := m.tryDevice(hello{
			id: strconv.Itoa(mqttSpeakers), version: v, web: v == packet.V311, user: l.vhost + ":" + l.user, password: l.password,
		})
		return mqttSpeaker{d}, err
	}
}

func (s mqttSpeaker) declare(string) error { return s.subscribe("new") }

func (s mqttSpeaker) consume(queue string) error {
	return s.subscribe(strings.TrimPrefix(queue, state.SessionPrefix))
}

// subscribe tells the reason of the DISCONNECT, since a SUBACK has none.
func (s mqttSpeaker) subscribe(key string) error {
	if err := s.trySubscribe(packet.Filter{Text: key, QoS: 1}); err != nil {
		return errors.Join(err, s.ended())
	}
	return nil
}

func (s mqttSpeaker) send(m letter) error {
	return s.tryPut(note(strings.TrimPrefix(m.key, mqttQueue("")), m.body, 1))
}

func (s mqttSpeaker) receive() (string, error) {
	select {
	case m, open := <-s.Messages:
		if !open {
			return "", s.ended()
		}
		return string(m.Payload), nil
	case <-time.After(timeout):
		return "", errNothing
	}
}
