package slowclients

import (
	"context"
	"fmt"
	"net"
	"time"

	azure "github.com/Azure/go-amqp"
	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/dataplane/door/mqtt/mqtttest"
	"warren/dataplane/door/mqtt/packet"
	"warren/dataplane/door/stomp/stomptest"
)

// This file defines the kinds of slow clients. A Crowd is all clients of one test, and a member is one of them. Each join function sets
// member.receive, which later waits for that client's messages and checks them. A kind's topic is also the name of its queue or exchange.

// Kind is a type of slow client: a protocol with a source of messages. before prepares the source, and join connects and subscribes one
// client.
type Kind struct {
	Name   string
	before func(c *Crowd, ctx context.Context, topic string) error
	join   func(m *member, ctx context.Context) error
	live   bool // its message is published after all have subscribed
}

// Kinds lists all kinds that need no certificate.
var Kinds = []Kind{
	{Name: "classic", before: backlog("classic"), join: consume(AMQP, false)},
	{Name: "quorum", before: backlog("quorum"), join: consume(AMQP, false)},
	{Name: "stream", before: backlog("stream"), join: consume(AMQP, true)},
	{Name: "get", before: backlog("classic"), join: (*member).get},
	{Name: "globalprefetch", before: (*Crowd).pairsOfQueues, join: (*member).consumePair},
	{Name: "history", before: (*Crowd).history, join: (*member).bindToHistory},
	{Name: "amqp10", before: backlog("classic"), join: (*member).attach},
	{Name: "stomp", before: backlog("classic"), join: subscribeSTOMP(STOMP)},
	{Name: "webstomp", before: backlog("classic"), join: subscribeSTOMP(WebSTOMP)},
	{Name: "mqtt0", before: nothing, join: subscribeMQTT(MQTT, 0, 1), live: true},
	{Name: "mqtt1", before: nothing, join: subscribeMQTT(MQTT, 1, 1), live: true},
	{Name: "webmqtt", before: nothing, join: subscribeMQTT(WebMQTT, 0, 1), live: true},
	{Name: "retained", before: (*Crowd).retain, join: subscribeMQTT(MQTT, 1, retainedMessages)},
}

// TLS is the kind that needs the port AMQPS.
var TLS = Kind{Name: "tls", before: backlog("classic"), join: consume(AMQPS, false)}

func nothing(*Crowd, context.Context, string) error { return nil }

// backlog returns a before function that declares a queue of the given type, and publishes one message for each client.
func backlog(kind string) func(*Crowd, context.Context, string) error {
	return func(c *Crowd, ctx context.Context, queue string) error {
		if _, err := c.Home.QueueDeclare(queue, true, false, false, false, rabbit.Table{"x-queue-type": kind}); err != nil {
			return err
		}
		return c.publish(ctx, "", queue, c.Each)
	}
}

// channel connects and opens a channel with a prefetch of 1. With global, all consumers of the channel share that prefetch.
func (m *member) channel(p Port, global bool) (*rabbit.Channel, error) {
	conn, err := rabbit.DialConfig("amqp://guest:guest@localhost/", rabbit.Config{
		Heartbeat: time.Minute, Dial: func(string, string) (net.Conn, error) { return m.dial(p) },
	})
	if err != nil {
		return nil, err
	}
	ch, err := conn.Channel()
	if err != nil {
		return nil, err
	}
	return ch, ch.Qos(1, 0, global)
}

// expect makes the member's receive wait for one delivery and check it.
func (m *member) expect(deliveries <-chan rabbit.Delivery) {
	m.receive = func(ctx context.Context) error {
		d, err := await(ctx, deliveries)
		if err != nil {
			return err
		}
		return m.check(d.Body, d.Redelivered)
	}
}

// consume returns a join function that consumes over AMQP 0-9-1. With stream, each client begins at the offset of its own number.
func consume(p Port, stream bool) func(*member, context.Context) error {
	return func(m *member, _ context.Context) error {
		ch, err := m.channel(p, false)
		if err != nil {
			return err
		}
		args := rabbit.Table{}
		if stream {
			args["x-stream-offset"] = m.number
		}
		deliveries, err := ch.Consume(m.topic, "", false, false, false, false, args)
		m.expect(deliveries)
		return err
	}
}

func (m *member) get(context.Context) error {
	ch, err := m.channel(AMQP, false)
	if err != nil {
		return err
	}
	got := make(chan rabbit.Delivery, 1)
	go func() {
		defer close(got)
		if d, ok, _ := ch.Get(m.topic, false); ok { // on failure, the test reports the missing message
			got <- d
		}
	}()
	m.expect(got)
	return nil
}

// pairsOfQueues gives each client two queues with one message each.
func (c *Crowd) pairsOfQueues(ctx context.Context, topic string) error {
	for i := range 2 * c.Each {
		queue := fmt.Sprint(topic, i)
		if _, err := c.Home.QueueDeclare(queue, true, false, false, false, nil); err != nil {
			return err
		}
		if err := c.Home.QueueBind(queue, topic, "amq.direct", false, nil); err != nil {
			return err
		}
	}
	return c.publish(ctx, "amq.direct", topic, 1)
}

// consumePair consumes from two queues under a global prefetch of 1, so that one message waits on the node until the client acknowledges
// the other.
func (m *member) consumePair(context.Context) error {
	ch, err := m.channel(AMQP, true)
	if err != nil {
		return err
	}
	var from [2]<-chan rabbit.Delivery
	for i := range from {
		if from[i], err = ch.Consume(fmt.Sprint(m.topic, 2*m.number+i), "", false, false, false, true, nil); err != nil {
			return err
		}
	}
	m.receive = func(ctx context.Context) error {
		for range from {
			var d rabbit.Delivery
			select {
			case d = <-from[0]:
			case d = <-from[1]:
			case <-ctx.Done():
				return fmt.Errorf("no message has come: %w", ctx.Err())
			}
			if err := m.check(d.Body, d.Redelivered); err != nil {
				return err
			}
			if err := d.Ack(false); err != nil {
				return err
			}
		}
		return nil
	}
	return nil
}

// history declares an x-recent-history exchange with one message, which bindToHistory has replayed to each client's own queue.
func (c *Crowd) history(ctx context.Context, exchange string) error {
	if err := c.Home.ExchangeDeclare(exchange, "x-recent-history", true, false, false, false, nil); err != nil {
		return err
	}
	return c.publish(ctx, exchange, "", 1)
}

func (m *member) bindToHistory(context.Context) error {
	ch, err := m.channel(AMQP, false)
	if err != nil {
		return err
	}
	q, err := ch.QueueDeclare("", false, true, true, false, nil)
	if err != nil {
		return err
	}
	if err := ch.QueueBind(q.Name, "", m.topic, false, nil); err != nil {
		return err
	}
	deliveries, err := ch.Consume(q.Name, "", true, false, false, false, nil)
	m.expect(deliveries)
	return err
}

func subscribeSTOMP(p Port) func(*member, context.Context) error {
	return func(m *member, ctx context.Context) error {
		nc, err := m.dial(p)
		if err == nil && p == WebSTOMP {
			nc, err = stomptest.Upgrade(ctx, nc, "ws://localhost/ws", nil)
		}
		if err != nil {
			return err
		}
		c := stomptest.New(nc)
		if _, err := c.LogIn(ctx, "login", "guest", "passcode", "guest"); err != nil {
			return err
		}
		m.receive = func(ctx context.Context) error {
			f, err := await(ctx, c.Messages)
			if err != nil {
				return err
			}
			return m.check(f.Body, f.Header.Get("redelivered") == "true")
		}
		return c.Ask(ctx, "SUBSCRIBE", nil,
			"id", "s", "destination", "/amq/queue/"+m.topic, "ack", "client-individual", "prefetch-count", "1")
	}
}

// device connects an MQTT 5 client that accepts one message with QoS 1 at a time.
func (m *member) device(ctx context.Context, p Port) (*mqtttest.Client, error) {
	nc, err := m.dial(p)
	if err == nil && p == WebMQTT {
		nc, err = mqtttest.Upgrade(ctx, nc, "ws://localhost/ws")
	}
	if err != nil {
		return nil, err
	}
	c := mqtttest.New(nc, packet.V5)
	_, err = c.Ask(ctx, &packet.Packet{
		Type: packet.Connect, Properties: packet.Properties{{ID: packet.ReceiveMaximum, Number: 1}},
		Login: &packet.Login{
			Version: packet.V5, ClientID: fmt.Sprint(m.topic, m.number), Clean: true,
			User: "guest", Password: "guest", HasUser: true, HasPassword: true,
		},
	}, packet.ConnAck)
	return c, err
}

const retainedMessages = 2

func (c *Crowd) retain(ctx context.Context, topic string) error {
	publisher, err := (&member{Crowd: c, topic: topic, number: -1}).device(ctx, MQTT)
	if err != nil {
		return err
	}
	defer publisher.Close()
	for i := range retainedMessages {
		p := &packet.Packet{Topic: fmt.Sprint(topic, "/", i), Payload: c.Body, QoS: 1, Retain: true}
		if err := publisher.Publish(ctx, p); err != nil {
			return err
		}
	}
	return nil
}

// subscribeMQTT returns a join function that subscribes with the given QoS, and expects so many messages.
func subscribeMQTT(p Port, qos byte, messages int) func(*member, context.Context) error {
	return func(m *member, ctx context.Context) error {
		c, err := m.device(ctx, p)
		if err != nil {
			return err
		}
		m.receive = func(ctx context.Context) error {
			for range messages {
				got, err := await(ctx, c.Messages)
				if err == nil {
					err = m.check(got.Payload, got.Dup)
				}
				if err == nil {
					err = c.Acknowledge(ctx, got)
				}
				if err != nil {
					return err
				}
			}
			return nil
		}
		subscribe := &packet.Packet{Type: packet.Subscribe, Filters: []packet.Filter{{Text: m.topic + "/#", QoS: qos}}}
		_, err = c.Ask(ctx, subscribe, packet.SubAck)
		return err
	}
}

// attach is consume for AMQP 1.0.
func (m *member) attach(ctx context.Context) error {
	nc, err := m.dial(AMQP)
	if err != nil {
		return err
	}
	conn, err := azure.NewConn(ctx, nc, &azure.ConnOptions{SASLType: azure.SASLTypePlain("guest", "guest")})
	if err != nil {
		return err
	}
	session, err := conn.NewSession(ctx, nil)
	if err != nil {
		return err
	}
	receiver, err := session.NewReceiver(ctx, "/queues/"+m.topic, nil)
	m.receive = func(ctx context.Context) error {
		d, err := receiver.Receive(ctx, nil)
		if err != nil {
			return err
		}
		return m.check(d.GetData(), !d.Header.FirstAcquirer)
	}
	return err
}
