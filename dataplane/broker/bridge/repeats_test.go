package bridge

import (
	"bytes"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"warren/dataplane/broker/brokertest"
	bt "warren/dataplane/broker/brokertest/bridgetest"
	"warren/dataplane/door/amqp/amqpclient"
	"warren/metadata/base/must"
)

// ackCounter counts the frames basic.ack that a client writes.
type ackCounter struct {
	net.Conn
	acks atomic.Int64
}

func (c *ackCounter) Write(frames []byte) (int, error) {
	c.acks.Add(int64(bytes.Count(frames, []byte{0, 0, 0, 13, 0, 60, 0, 80})))
	return c.Conn.Write(frames)
}

func TestRedeliveriesOfRabbitMQAreAcknowledgedOneByOne(t *testing.T) {
	const bodies = "abcdefghijklmnopqrst"
	brokertest.Run(t, func(t *testing.T) {
		from, to := bt.NewForeign(t, "from"), bt.New(t, "to")
		from.Declare("q", nil)
		to.Declare("q", nil)
		ch, consumer := from.Channel()
		_, err := ch.Consume("q", "", false, false, false, false, nil)
		must.Succeed(t, err)
		from.Publish("", "q", bodies)
		must.Succeed(t, consumer.Close())

		pipe, err := bt.Local(from)(t.Context(), "", "")
		must.Succeed(t, err)
		wire := &ackCounter{Conn: pipe}
		conn, err := amqpclient.Connect(wire, amqpclient.Login{VHost: "/", Mechanisms: []string{"EXTERNAL"}, Local: true})
		must.Succeed(t, err)
		defer conn.Close(time.Second)
		source, err := conn.Channel()
		must.Succeed(t, err)
		flow := Flow{
			Source: source, Queue: "q", Open: to.Outbound().Connection().Channel, Window: len(bodies), Count: int64(len(bodies)),
			Address: func(d *amqpclient.Delivery) OutgoingMessage { return OutgoingMessage{Content: d.Content} }, OnMoved: func(int) {}, OnRefused: func(error) {},
		}
		must.Succeed(t, flow.Run(t.Context()))
		to.Holds("q", bodies)
		bt.Settle()
		if acks := wire.acks.Load(); acks != int64(len(bodies)) {
			t.Errorf("%d redeliveries have got %d acknowledgements", len(bodies), acks)
		}
	})
}
