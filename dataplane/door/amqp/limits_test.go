package amqp

import (
	"bytes"
	"context"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"warren/dataplane/door"
	"warren/dataplane/door/amqp/codec"
)

// The figures in these tests are those of docs/reference/limits.md.

func TestTransactionOf65536Publishes(t *testing.T) {
	_, addr := serve(t, newFakeBroker(), Config{})
	r := rawDial(t, addr)
	r.begin(usualTune, nil)
	r.openChannel(1)
	r.send(1, &codec.TxSelect{})
	expect[*codec.TxSelectOk](r)
	one := codec.AppendHeaderFrame(codec.AppendMethodFrame(nil, 1, &codec.BasicPublish{RoutingKey: "q"}), 1, 0, nil)
	r.write(bytes.Repeat(one, 65536))
	r.send(1, &codec.BasicQos{})
	expect[*codec.BasicQosOk](r)
	r.write(one)
	if m := expect[*codec.ChannelClose](r); m.ReplyCode != door.PreconditionFailed || !strings.Contains(m.ReplyText, "more than 65536 messages") {
		t.Errorf("closed with %d %s", m.ReplyCode, m.ReplyText)
	}
	r.openChannel(2)
}

// beforeLogin connects to a server with the default limits, and reads connection.start.
func beforeLogin(t *testing.T) *rawClient {
	s := NewServer(Config{Logger: slog.New(slog.DiscardHandler)}, newFakeBroker())
	t.Cleanup(func() {
		if err := s.Shutdown(context.Background(), "over"); err != nil {
			t.Error(err)
		}
	})
	r := piped(t, s)
	r.write([]byte(codec.ProtocolHeader))
	expect[*codec.ConnectionStart](r)
	return r
}

func TestFrameOf8KiBBeforeTheLogin(t *testing.T) {
	login := func(size int) []byte {
		m := &codec.ConnectionStartOk{Mechanism: "PLAIN", Response: "\x00guest\x00guest", ClientProperties: door.Table{"padding": ""}}
		m.ClientProperties["padding"] = strings.Repeat("x", size-len(codec.AppendMethodFrame(nil, 0, m)))
		return codec.AppendMethodFrame(nil, 0, m)
	}
	synctest.Test(t, func(t *testing.T) {
		r := beforeLogin(t)
		r.write(login(8192))
		expect[*codec.ConnectionTune](r)

		r = beforeLogin(t)
		r.write(login(8192 + 1 + codec.FrameOverhead)[:100])
		if m := expect[*codec.ConnectionClose](r); m.ReplyCode != door.FrameError {
			t.Errorf("closed with %d %s", m.ReplyCode, m.ReplyText)
		}
	})
}

func TestRefusedConnectionIsKeptForThreeSeconds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, began := beforeLogin(t), time.Now()
		r.send(0, &codec.ConnectionStartOk{Mechanism: "PLAIN", Response: "\x00guest\x00wrong"})
		r.wantEnd()
		if time.Since(began) != 3*time.Second {
			t.Errorf("the connection ended after %v", time.Since(began))
		}
	})
}
