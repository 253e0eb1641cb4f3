package amqpclient

import (
	"bufio"
	"errors"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"warren/dataplane/door"
	"warren/dataplane/door/amqp/codec"
	"warren/dataplane/message/field"
	"warren/metadata/base/must"
)

// broker is the other end of a connection, in virtual time. It answers logins, new consumers, and the opening and closing of channels;
// the test sends all else.
type broker struct {
	nc net.Conn
	ch *Channel

	mu    sync.Mutex
	heard []codec.Packet
}

func inBroker(t *testing.T, l Login, test func(*testing.T, *broker)) {
	synctest.Test(t, func(t *testing.T) {
		near, far := net.Pipe()
		b := &broker{nc: far}
		go b.serve() // the bubble waits for it
		defer far.Close()
		l.Mechanisms = []string{"PLAIN"}
		c, err := Connect(near, l)
		must.Succeed(t, err)
		defer c.Close(time.Second)
		b.ch, err = c.Channel()
		must.Succeed(t, err)
		must.Succeed(t, b.ch.Confirm())
		test(t, b)
	})
}

func (b *broker) serve() {
	answers := map[uint32]codec.Method{
		codec.IDConnectionStartOk: &codec.ConnectionTune{ChannelMax: 2, FrameMax: codec.FrameMinSize, Heartbeat: 10},
		codec.IDConnectionOpen:    &codec.ConnectionOpenOk{},
		codec.IDConnectionClose:   &codec.ConnectionCloseOk{},
		codec.IDChannelOpen:       &codec.ChannelOpenOk{},
		codec.IDChannelClose:      &codec.ChannelCloseOk{},
		codec.IDConfirmSelect:     &codec.ConfirmSelectOk{},
		codec.IDBasicQos:          &codec.BasicQosOk{},
		codec.IDBasicConsume:      &codec.BasicConsumeOk{ConsumerTag: "c"},
	}
	defer b.nc.Close()
	in := bufio.NewReader(b.nc)
	_, _ = in.Discard(len(codec.ProtocolHeader)) // the next read fails, too
	b.write(codec.AppendMethodFrame(nil, 0, &codec.ConnectionStart{Mechanisms: "PLAIN"}))
	for frames := (codec.FrameReader{In: in, Max: codec.FrameMinSize}); ; {
		p, err := codec.ReadPacket(&frames)
		if err != nil {
			return
		}
		p.Body = slices.Clone(p.Body)
		b.mu.Lock()
		b.heard = append(b.heard, p)
		b.mu.Unlock()
		if answer := answers[p.Method()]; answer != nil {
			b.write(codec.AppendMethodFrame(nil, p.Channel, answer))
		}
	}
}

// write has no error, since the tests look at the client's end.
func (b *broker) write(frames []byte) { _, _ = b.nc.Write(frames) }

// send returns when the client has taken in a method of its first channel, with the pieces of a body if there are any.
func (b *broker) send(m codec.Method, pieces ...string) {
	out := codec.AppendMethodFrame(nil, 1, m)
	if len(pieces) > 0 {
		out = codec.AppendHeaderFrame(out, 1, len(strings.Join(pieces, "")), []byte{0, 0})
	}
	for _, piece := range pieces {
		out = codec.CloseFrame(append(codec.OpenFrame(out, codec.FrameBody, 1), piece...), len(out))
	}
	b.write(out)
	synctest.Wait()
}

// frames returns the payloads of all frames of a type that the client has sent.
func (b *broker) frames(kind uint8) (payloads []string) {
	synctest.Wait()
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, p := range b.heard {
		if p.Type == kind {
			payloads = append(payloads, string(p.Body))
		}
	}
	return payloads
}

func TestTheClientsFirstMechanismThatIsOfferedIsUsed(t *testing.T) {
	l := Login{User: "u", Password: "p", Mechanisms: []string{"EXTERNAL", "PLAIN", "AMQPLAIN"}}
	if m, err := l.answer([]string{"AMQPLAIN", "PLAIN"}); err != nil || m.Mechanism != "PLAIN" || m.Response != "\x00u\x00p" {
		t.Errorf("%+v, %v", m, err)
	}
	if _, err := l.answer([]string{"ANONYMOUS"}); err == nil || !strings.Contains(err.Error(), "ANONYMOUS") {
		t.Errorf("without a common mechanism: %v", err)
	}
}

func TestVerdictsComeInTheOrderOfThePublishes(t *testing.T) {
	inBroker(t, Login{}, func(t *testing.T, b *broker) {
		for _, body := range []string{"a", "b", "c", "d", "e"} {
			must.Succeed(t, b.ch.Publish(Content{RoutingKey: "k", Body: []byte(body)}, true))
		}
		b.send(&codec.BasicNack{DeliveryTag: 2})
		b.send(&codec.BasicAck{DeliveryTag: 6, Multiple: true}) // was never published
		if v, ok := b.ch.NextVerdict(); ok {
			t.Fatalf("the first publish has the verdict %d before its answer", v)
		}
		b.send(&codec.BasicReturn{RoutingKey: "k"}, "c")
		b.send(&codec.BasicAck{DeliveryTag: 4, Multiple: true})
		must.Succeed(t, b.nc.Close())
		for i, want := range []Verdict{Confirmed, Nacked, Returned, Confirmed, undecided} {
			if v, err := b.ch.AwaitVerdict(t.Context()); v != want || (err != nil) != (want == undecided) {
				t.Errorf("publish %d: %d, %v; want %d", i+1, v, err, want)
			}
		}
	})
}

func TestPublishesKeepToTheBrokersFrames(t *testing.T) {
	inBroker(t, Login{}, func(t *testing.T, b *broker) {
		for _, m := range []Content{{RoutingKey: strings.Repeat("k", 256)}, {Properties: make([]byte, codec.FrameMinSize)}} {
			if err := b.ch.Publish(m, false); !errors.Is(err, field.ErrUnsendable) {
				t.Errorf("what fits no frame gives %v", err)
			}
		}
		body := strings.Repeat("abc", codec.FrameMinSize)
		must.Succeed(t, b.ch.Publish(Content{Body: []byte(body)}, false))
		if got := b.frames(codec.FrameBody); len(got) != 4 || strings.Join(got, "") != body {
			t.Errorf("the body is altered, or in %d frames instead of 4", len(got))
		}
	})
}

func TestDeliveriesArePutTogether(t *testing.T) {
	inBroker(t, Login{}, func(t *testing.T, b *broker) {
		_, err := b.ch.Consume("q", "c", 1, nil)
		must.Succeed(t, err)
		b.send(&codec.BasicDeliver{DeliveryTag: 7, Redelivered: true}, "one ", "body")
		b.send(&codec.BasicCancel{})
		got, cancelled := b.ch.Deliveries()
		if len(got) != 1 || string(got[0].Body) != "one body" || got[0].Tag != 7 || !got[0].Redelivered || !cancelled {
			t.Errorf("%+v, cancelled: %t", got, cancelled)
		}
		b.send(&codec.BasicAck{}, "stray")
		if err := b.ch.conn.Err(); err == nil || !strings.Contains(err.Error(), "out of turn") {
			t.Errorf("content without a delivery gives %v", err)
		}
	})
}

func TestARefusalEndsOneChannelAndFreesItsNumber(t *testing.T) {
	inBroker(t, Login{}, func(t *testing.T, b *broker) {
		other, err := b.ch.conn.Channel()
		must.Succeed(t, err)
		if _, err := b.ch.conn.Channel(); err == nil || !strings.Contains(err.Error(), "channel_max") {
			t.Errorf("a third of two channels gives %v", err)
		}
		b.send(&codec.ChannelClose{ReplyCode: door.NotFound})
		if err := b.ch.Ack(1, false); !HasReplyCode(err, door.NotFound) {
			t.Errorf("the refused channel gives %v", err)
		}
		_, err = b.ch.conn.Channel()
		must.Succeed(t, errors.Join(err, other.Err()))
	})
}

// A late answer would otherwise be taken for that of the next call.
func TestAnUnansweredCallEndsItsChannel(t *testing.T) {
	inBroker(t, Login{CallTimeout: time.Minute}, func(t *testing.T, b *broker) {
		began := time.Now()
		if _, err := b.ch.QueuePurge("q"); err == nil || time.Since(began) != time.Minute || b.ch.Err() == nil {
			t.Errorf("after %v: %v, and the channel has %v", time.Since(began), err, b.ch.Err())
		}
	})
}

func TestASilentBrokerIsLeftAfterThreeHeartbeats(t *testing.T) {
	inBroker(t, Login{Heartbeat: time.Minute}, func(t *testing.T, b *broker) {
		time.Sleep(29 * time.Second)
		if n := len(b.frames(codec.FrameHeartbeat)); n != 5 || b.ch.Err() != nil {
			t.Errorf("%d heartbeats, want 5; the channel has %v", n, b.ch.Err())
		}
		time.Sleep(2 * time.Second)
		if b.ch.Err() == nil {
			t.Error("the channel is still open")
		}
	})
}

func TestAnAcknowledgementLeadsTheClose(t *testing.T) {
	inBroker(t, Login{}, func(t *testing.T, b *broker) {
		began := time.Now()
		must.Succeed(t, b.ch.Ack(1, false))
		b.ch.Close()
		if time.Since(began) != ackHeadStart {
			t.Errorf("the channel was closed after %v", time.Since(began))
		}
	})
}
