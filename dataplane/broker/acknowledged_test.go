package broker

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strconv"
	"testing"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/dataplane/door/mqtt/mqtttest"
	"warren/dataplane/door/mqtt/packet"
	"warren/dataplane/message/amqp10wire"
	"warren/metadata/base/must"
)

// bindTopic declares a queue for the topic t. With room above 0, the queue refuses messages beyond that many.
func (c *client) bindTopic(queue string, room int) *client {
	c.t.Helper()
	var args rabbit.Table
	if room > 0 {
		args = rabbit.Table{"x-max-length": room, "x-overflow": "reject-publish"}
	}
	must.Succeed(c.t, c.declare(queue, args).QueueBind(queue, "t", "amq.topic", false, nil))
	return c
}

func TestMQTT311RepeatsAMessageOnlyAtTheQueueThatRefusedIt(t *testing.T) {
	withMQTT(t, 1, "", func(t *testing.T, n []*member) {
		c := n[0].client().bindTopic("narrow", 1).bindTopic("wide", 0)
		d := n[0].device(hello{id: "d", version: packet.V311}).put(note("t", "a", 1))
		must.Succeed(t, d.Send(note("t", "b", 1)))
		must.Succeed(t, d.Send(note("t", "c", 1)))
		time.Sleep(2 * time.Second)
		if len(d.Answers) > 0 {
			t.Fatal("a refused message was acknowledged")
		}
		for _, want := range []string{"a", "b"} {
			m := c.take("narrow")
			if must.Succeed(t, m.Ack(false)); string(m.Body) != want {
				t.Fatalf("got %q, want %q", m.Body, want)
			}
			if p := next(t, d.Answers); p == nil || p.Type != packet.PubAck {
				t.Fatalf("got %+v, want a PUBACK", p)
			}
		}
		c.empties("narrow", "c")
		c.empties("wide", "a", "b", "c")
	})
}

func TestMQTT311IsDisconnectedWhenAQueueKeepsRefusing(t *testing.T) {
	withMQTT(t, 1, "", func(t *testing.T, n []*member) {
		c := n[0].client().bindTopic("narrow", 1)
		d := n[0].device(hello{id: "d", version: packet.V311}).put(note("t", "a", 1))
		must.Succeed(t, d.Send(note("t", "b", 1)))
		time.Sleep(15 * time.Second)
		ctx, cancel := timeoutContext()
		defer cancel()
		if _, err := d.Answer(ctx, packet.PubAck); !errors.Is(err, mqtttest.ErrClosed) {
			t.Fatalf("got %v, want the end of the connection", err)
		}
		c.empties("narrow", "a")
	})
}

func TestMQTTLatePubAckMeansTheSameMessage(t *testing.T) {
	withMQTT(t, 1, "", func(t *testing.T, n []*member) {
		first := n[0].device(lasting("s")).on("t", 1)
		n[0].device(hello{id: "p"}).put(note("t", "a", 1), note("t", "b", 1), note("t", "c", 1))
		must.Succeed(t, first.Acknowledge(t.Context(), first.peek("a")))
		late := first.peek("b")
		first.leave()
		second := n[0].device(lasting("s"))
		time.Sleep(time.Second)
		must.Succeed(t, second.Acknowledge(t.Context(), late))
		second.leave()
		n[0].device(lasting("s")).gets("c")
	})
}

func TestMQTTQoS2IsHeldBackByAFullQueue(t *testing.T) {
	withMQTT(t, 1, "", func(t *testing.T, n []*member) {
		c, d := n[0].client().bindTopic("narrow", 10), n[0].device(lasting("p"))
		var sent []string
		for err := error(nil); err == nil; time.Sleep(10 * time.Millisecond) {
			if sent = append(sent, strconv.Itoa(len(sent))); len(sent) > 150 {
				t.Fatal("the publisher is not held back")
			}
			if err = d.tryPut(note("t", sent[len(sent)-1], 2)); errors.As(err, new(*packet.Error)) {
				t.Fatalf("a refusal, which libraries overlook: %v", err)
			}
		}
		n[0].device(lasting("bystander")).put(note("other", "x", 2))
		c.empties("narrow", sent[:len(sent)-1]...)
		received := next(t, d.Answers)
		d.must(&packet.Packet{Type: packet.PubRel, ID: received.ID}, packet.PubComp)
		c.empties("narrow", sent[len(sent)-1])
	})
}

func TestSTOMPAutomaticAckLeavesUnwrittenMessagesInTheQueue(t *testing.T) {
	for _, kind := range []string{"classic", "quorum"} {
		withSTOMP(t, "", func(t *testing.T, m *member) {
			var want, got []string
			c := m.client().declare("q", rabbit.Table{"x-queue-type": kind})
			for i := range 300 {
				want = append(want, fmt.Sprintf("%04000d", i))
			}
			c.publish("q", want...)
			for range 20 {
				s := m.stomp()
				must.Succeed(t, s.Tell("SUBSCRIBE", nil, "id", "1", "destination", "/amq/queue/q"))
				s.must("DISCONNECT", "")
				for f := range s.Messages {
					got = append(got, string(f.Body))
				}
			}
			if !slices.Equal(got, want[:len(got)]) {
				t.Fatalf("%s: the %d messages that came are not the first ones", kind, len(got))
			}
			c.empties("q", want[len(got):]...)
		})
	}
}

func TestSTOMPAutomaticAckRepeatsNothingForASlowReader(t *testing.T) {
	withSTOMP(t, "", func(t *testing.T, m *member) {
		var want []string
		for i := range 50 {
			want = append(want, fmt.Sprintf("%03000d", i))
		}
		c := m.client().declare("q", nil)
		c.publish("q", want...)
		here, there := net.Pipe() // without a buffer, so the node's write waits for the client
		m.net.listeners["a:61613"].arrived <- there
		defer here.Close()
		go func() {
			_, _ = io.WriteString(here, "CONNECT\naccept-version:1.2\n\n\x00SUBSCRIBE\nid:1\ndestination:/amq/queue/q\n\n\x00")
			time.Sleep(time.Second)
			_, _ = io.WriteString(here, "DISCONNECT\nreceipt:r\n\n\x00") // a failure shows in what is read
		}()
		_, err := io.ReadFull(here, make([]byte, 1000))
		must.Succeed(t, err)
		time.Sleep(4 * time.Second)
		rest, err := io.ReadAll(here)
		must.Succeed(t, err)
		c.empties("q", want[1+bytes.Count(rest, []byte("MESSAGE\n")):]...)
	})
}

func TestSTOMPSendToADeletedQueue(t *testing.T) {
	withSTOMP(t, "", func(t *testing.T, m *member) {
		s, c := m.stomp(), m.client()
		remove := func() {
			_, err := c.QueueDelete("q", false, false, false)
			must.Succeed(t, err)
		}
		s.put("/queue/q", "a")
		remove()
		s.put("/queue/q", "b")
		c.empties("q", "b")
		remove()
		fails(t, s.ask("SEND", "c", "destination", "/amq/queue/q"), "does not exist")
		s.must("BEGIN", "", "transaction", "t")
		must.Succeed(t, s.Tell("SEND", []byte("d"), "destination", "/queue/q", "transaction", "t"))
		s.must("COMMIT", "", "transaction", "t")
		c.empties("q", "d")
	})
}

func TestAMQP10DurableMessageToAPlainNameSurvivesARestart(t *testing.T) {
	inCluster(t, 1, "", func(t *testing.T, n []*member) {
		c := n[0].linkClient()
		c.put(c.to("orders"), "a")
		stopAll(n...)
		startAll(n...)
		n[0].client().empties("orders", "a")
	})
}

func TestAMQP10FlowAmidAMessage(t *testing.T) {
	inCluster(t, 1, anonymousGuests, func(t *testing.T, n []*member) {
		n[0].client().declare("q", nil)
		c := n[0].frames(10)
		c.say(senderToQ())
		hear[*amqp10wire.Flow](c)
		message := []byte("\x00\x53\x75\xa0\x02ab")
		c.transfer(amqp10wire.Transfer{DeliveryID: amqp10wire.Some[uint32](0), More: true}, message[:6])
		c.say(&amqp10wire.Flow{IncomingWindow: 10, NextOutgoingID: 1, Handle: amqp10wire.Some[uint32](0), DeliveryCount: amqp10wire.Some[uint32](1)})
		c.transfer(amqp10wire.Transfer{}, message[6:])
		hear[*amqp10wire.Disposition](c)
		c.say(&amqp10wire.Flow{IncomingWindow: 10, NextOutgoingID: 2, Handle: amqp10wire.Some[uint32](0), Echo: true})
		if f := hear[*amqp10wire.Flow](c); f.DeliveryCount.Value != 1 {
			t.Errorf("one message is counted as %d", f.DeliveryCount.Value)
		}
	})
}
