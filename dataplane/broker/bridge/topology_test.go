package bridge

import (
	"bytes"
	"encoding/json"
	"reflect"
	"strings"
	"testing"

	"warren/dataplane/broker/brokertest"
	bt "warren/dataplane/broker/brokertest/bridgetest"
	"warren/dataplane/door"
	"warren/dataplane/door/amqp/amqpclient"
	"warren/metadata/base/must"
)

func TestEnsureQueue(t *testing.T) {
	brokertest.Run(t, func(t *testing.T) {
		b := bt.New(t, "b")
		c := &Connection{Conn: b.Outbound().Connection()}
		_, err := c.EnsureQueue("q", true, nil)
		bt.Says(t, err, "inspect queue 'q'")
		_, err = c.EnsureQueue("q", false, map[string]any{"x-max-length": "many"})
		bt.Says(t, err, "declare queue 'q'")
		_, err = c.EnsureQueue(strings.Repeat("q", 256), false, nil)
		bt.Says(t, err, "more than 255 bytes")
		_, err = c.EnsureQueue("q", false, map[string]any{"x-max-length": json.Number("2")})
		must.Succeed(t, err)
		b.Publish("", "q", "abc")
		if q, err := c.EnsureQueue("q", false, nil); err != nil || q.Messages != 2 {
			t.Errorf("a queue that is there with other arguments: %+v, %v", q, err)
		}
	})
}

func TestArgumentsKeepTheirTypes(t *testing.T) {
	want := door.Table{"n": int64(1 << 60), "f": 0.5, "list": []any{"a", true, nil, door.Table{"n": int64(-1)}}}
	got := Table(map[string]any{
		"n": json.Number("1152921504606846976"), "f": json.Number("0.5"), "list": []any{"a", true, nil, map[string]any{"n": json.Number("-1")}},
	})
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got %#v, want %#v", got, want)
	}
}

func TestMessagesArriveByteForByte(t *testing.T) {
	withMove(t, nil, func(t *testing.T, m *move) {
		m.from.Delete("q")
		m.from.Declare("q", nil)
		m.start("")
		for i, properties := range bt.Awkward() {
			body := bytes.Repeat([]byte{byte(i)}, i*100_000)
			m.from.Send(amqpclient.Content{RoutingKey: "q", Properties: properties, Body: body})
			if got := m.to.Take("q"); !bytes.Equal(got.Properties, properties) || !bytes.Equal(got.Body, body) {
				t.Errorf("message %d arrived with %d bytes and properties %.80q, want %d and %.80q", i, len(got.Body), got.Properties, len(body), properties)
			}
		}
	})
}

func TestRetireKeepsAMessageThatTheCountHasMissed(t *testing.T) {
	brokertest.Run(t, func(t *testing.T) {
		b := bt.New(t, "b")
		b.Declare("q", nil)
		c := &Connection{Conn: b.Outbound().Connection()}
		retired := make(chan error)
		go func() { retired <- c.Retire("q", func(Backlog) (bool, error) { return false, ErrEmptying }) }()
		bt.Pass(stragglerTime / 2)
		b.Publish("", "q", "a")
		bt.Says(t, <-retired, ErrEmptying.Error())
		b.Holds("q", "a")
	})
}
