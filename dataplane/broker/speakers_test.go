package broker

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/dataplane/door/mqtt/packet"
	"warren/dataplane/door/stomp/stomptest"
)

// allPorts has a node serve every protocol.
const allPorts = "stomp.listeners.tcp.1 = 61613\nweb_stomp.tcp.port = 15674\nmqtt.listeners.tcp.1 = 1883\nweb_mqtt.tcp.port = 15675\n"

// speaker is a client of some protocol, as far as the rules for all protocols need one. Errors have the broker's text.
type speaker interface {
	declare(queue string) error
	// send returns when the message is confirmed. Its exchange is the default one or amq.topic.
	send(m letter) error
	consume(queue string) error
	// subscribe consumes a topic.
	subscribe(key string) error
	// receive waits for a message, and does not acknowledge it.
	receive() (body string, err error)
	// ended waits until the broker ends the channel or the connection, and says why.
	ended() error
}

type letter struct {
	exchange, key, body string
	user, expiration    string
}

type login struct{ user, password, vhost string }

// timeout is how long a speaker waits for anything, in virtual time.
const timeout = 2 * time.Minute

var errNothing = errors.New("nothing has happened")

// speakers connect with each protocol, by its info.ProtocolLabel.
var speakers = map[string]func(*member, login) (speaker, error){
	"amqp091":   speakAMQP,
	"amqp10":    speakAMQP10,
	"stomp":     func(m *member, l login) (speaker, error) { return speakSTOMP(m, false, l) },
	"web_stomp": func(m *member, l login) (speaker, error) { return speakSTOMP(m, true, l) },
	"mqtt310":   speakMQTT(packet.V31),
	"mqtt311":   speakMQTT(packet.V311), // over a WebSocket
	"mqtt50":    speakMQTT(packet.V5),
}

type amqpSpeaker struct {
	ch         *rabbit.Channel
	closed     chan *rabbit.Error
	deliveries <-chan rabbit.Delivery
}

func speakAMQP(m *member, l login) (speaker, error) {
	conn, err := rabbit.DialConfig("amqp://"+m.name, rabbit.Config{
		Vhost: l.vhost, SASL: []rabbit.Authentication{&rabbit.PlainAuth{Username: l.user, Password: l.password}},
		Dial: func(network, address string) (net.Conn, error) {
			conn, err := m.Dial(m.t.Context(), network, address)
			return socket{conn}, err
		},
	})
	if err != nil {
		return nil, err
	}
	s := &amqpSpeaker{}
	if s.ch, err = conn.Channel(); err != nil {
		return nil, err
	}
	s.closed = s.ch.NotifyClose(make(chan *rabbit.Error, 1))
	return s, s.ch.Confirm(false)
}

func (s *amqpSpeaker) declare(queue string) error {
	_, err := s.ch.QueueDeclare(queue, true, false, false, false, nil)
	return err
}

func (s *amqpSpeaker) send(m letter) error {
	confirm, err := s.ch.PublishWithDeferredConfirm(m.exchange, m.key, false, false,
		rabbit.Publishing{Body: []byte(m.body), UserId: m.user, Expiration: m.expiration})
	if err != nil {
		return err
	}
	select {
	case <-confirm.Done():
	case <-time.After(timeout):
		return errNothing
	}
	time.Sleep(time.Millisecond)
	if s.ch.IsClosed() {
		return s.ended()
	}
	if !confirm.Acked() {
		return errors.New("the message was refused")
	}
	return nil
}

func (s *amqpSpeaker) consume(queue string) (err error) {
	s.deliveries, err = s.ch.Consume(queue, "", false, false, false, false, nil)
	return err
}

func (s *amqpSpeaker) subscribe(key string) error {
	q, err := s.ch.QueueDeclare("", false, true, true, false, nil)
	if err == nil {
		err = s.ch.QueueBind(q.Name, key, "amq.topic", false, nil)
	}
	if err != nil {
		return err
	}
	return s.consume(q.Name)
}

func (s *amqpSpeaker) receive() (string, error) {
	select {
	case d, open := <-s.deliveries:
		if !open {
			return "", s.ended()
		}
		return string(d.Body), nil
	case <-time.After(timeout):
		return "", errNothing
	}
}

func (s *amqpSpeaker) ended() error {
	select {
	case why := <-s.closed:
		return fmt.Errorf("closed: %v", why)
	case <-time.After(timeout):
		return errNothing
	}
}

// dialSTOMP connects, and does not log in.
func (m *member) dialSTOMP(web bool) (*stomptest.Client, error) {
	address := m.name + map[bool]string{false: ":61613", true: ":15674"}[web]
	nc, err := m.Dial(m.t.Context(), "tcp", address)
	if err != nil {
		return nil, err
	}
	nc = (socket{nc})
	if web {
		if nc, err = stomptest.Upgrade(context.Background(), nc, "ws://"+address+"/ws", nil); err != nil {
			return nil, err
		}
	}
	c := stomptest.New(nc)
	m.t.Cleanup(func() { _ = c.Close() })
	return c, nil
}

type stompSpeaker struct {
	*stomptest.Client
	subscriptions int
}

func speakSTOMP(m *member, web bool, l login) (*stompSpeaker, error) {
	c, err := m.dialSTOMP(web)
	if err != nil {
		return nil, err
	}
	_, err = c.LogIn(m.t.Context(), "login", l.user, "passcode", l.password, "host", l.vhost)
	return &stompSpeaker{Client: c}, err
}

func (s *stompSpeaker) ask(command, body string, headers ...string) error {
	ctx, cancel := context.WithTimeoutCause(context.Background(), timeout, errNothing)
	defer cancel()
	if err := s.Ask(ctx, command, []byte(body), headers...); !errors.Is(err, context.DeadlineExceeded) {
		return err
	}
	return errNothing
}

func (s *stompSpeaker) declare(queue string) error { return s.read("/queue/" + queue) }
func (s *stompSpeaker) consume(queue string) error { return s.read("/amq/queue/" + queue) }
func (s *stompSpeaker) subscribe(key string) error { return s.read("/topic/" + key) }

func (s *stompSpeaker) read(destination string) error {
	s.subscriptions++
	return s.ask("SUBSCRIBE", "", "destination", destination, "id", strconv.Itoa(s.subscriptions), "ack", "client")
}

func (s *stompSpeaker) send(m letter) error {
	headers := []string{"destination", map[string]string{"": "/amq/queue/", "amq.topic": "/topic/"}[m.exchange] + m.key}
	for name, value := range map[string]string{"user-id": m.user, "expiration": m.expiration} {
		if value != "" {
			headers = append(headers, name, value)
		}
	}
	return s.ask("SEND", m.body, headers...)
}

func (s *stompSpeaker) receive() (string, error) {
	select {
	case f, open := <-s.Messages:
		if !open {
			return "", s.ended()
		}
		return string(f.Body), nil
	case <-time.After(timeout):
		return "", errNothing
	}
}

func (s *stompSpeaker) ended() error {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	_, why := s.Answer(ctx)
	if _, err := s.Answer(ctx); !errors.Is(err, stomptest.ErrClosed) {
		return fmt.Errorf("%w: the connection stays open", errNothing)
	}
	return why
}
