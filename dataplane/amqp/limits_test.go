package amqp

import (
	"bytes"
	"context"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// The figures in these tests are those of docs/reference/limits.md.

func TestTransactionOf65536Publishes(t *testing.T) {
	_, addr := serve(t, newFakeBroker(), Config{})
	r := rawDial(t, addr)
	r.begin(usualTune, nil)
	r.openChannel(1)
	r.send(1, &txSelect{})
	expect[*txSelectOk](r)
	one := appendHeaderFrame(appendMethodFrame(nil, 1, &basicPublish{RoutingKey: "q"}), 1, 0, nil)
	r.write(bytes.Repeat(one, 65536))
	r.send(1, &basicQos{})
	expect[*basicQosOk](r)
	r.write(one)
	if m := expect[*channelClose](r); m.ReplyCode != PreconditionFailed || !strings.Contains(m.ReplyText, "more than 65536 messages") {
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
	r.write([]byte(protocolHeader))
	expect[*connectionStart](r)
	return r
}

func TestFrameOf8KiBBeforeTheLogin(t *testing.T) {
	login := func(size int) []byte {
		m := &connectionStartOk{Mechanism: "PLAIN", Response: "\x00guest\x00guest", ClientProperties: Table{"padding": ""}}
		m.ClientProperties["padding"] = strings.Repeat("x", size-len(appendMethodFrame(nil, 0, m)))
		return appendMethodFrame(nil, 0, m)
	}
	synctest.Test(t, func(t *testing.T) {
		r := beforeLogin(t)
		r.write(login(8192))
		expect[*connectionTune](r)

		r = beforeLogin(t)
		r.write(login(8192 + 1 + frameOverhead)[:100])
		if m := expect[*connectionClose](r); m.ReplyCode != FrameError {
			t.Errorf("closed with %d %s", m.ReplyCode, m.ReplyText)
		}
	})
}

func TestRefusedConnectionIsKeptForThreeSeconds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, began := beforeLogin(t), time.Now()
		r.send(0, &connectionStartOk{Mechanism: "PLAIN", Response: "\x00guest\x00wrong"})
		if r.wantEnd(); time.Since(began) != 3*time.Second {
			t.Errorf("the connection ended after %v", time.Since(began))
		}
	})
}
