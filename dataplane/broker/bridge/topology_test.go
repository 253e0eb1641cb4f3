package bridge

import (
	"encoding/json"
	"reflect"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	warren "warren/dataplane/amqp"
	bt "warren/dataplane/broker/bridge/bridgetest"
	"warren/dataplane/broker/brokertest"
)

func TestEnsureQueue(t *testing.T) {
	brokertest.Run(t, func(t *testing.T) {
		b := bt.New(t, "b")
		_, c := b.Channel()
		_, err := EnsureQueue(c, "q", true, nil)
		bt.Says(t, err, "inspect queue 'q'")
		_, err = EnsureQueue(c, "q", false, map[string]any{"x-max-length": "many"})
		bt.Says(t, err, "declare queue 'q'")
		_, err = EnsureQueue(c, "q", false, map[string]any{"x-max-length": json.Number("2")})
		bt.Check(t, err)
		b.Publish("", "q", "abc")
		if q, err := EnsureQueue(c, "q", false, nil); err != nil || q.Messages != 2 {
			t.Errorf("a queue that is there with other arguments: %+v, %v", q, err)
		}
	})
}

// Arguments keep their types, whether they come from a parameter or from the metadata.
func TestArguments(t *testing.T) {
	want := amqp.Table{"n": int64(1 << 60), "f": 0.5, "list": []any{"a", true, nil, amqp.Table{"n": int64(-1)}}}
	got := Table(map[string]any{
		"n": json.Number("1152921504606846976"), "f": json.Number("0.5"), "list": []any{"a", true, nil, map[string]any{"n": json.Number("-1")}},
	})
	if !reflect.DeepEqual(got, want) {
		t.Errorf("from JSON: %#v", got)
	}
	brokertest.Run(t, func(t *testing.T) {
		b := bt.New(t, "b")
		b.Declare("q", want)
		if got := Arguments(warren.DescribeTable(b.Meta.Queue(b.ID("q")).Arguments)); !reflect.DeepEqual(got, want) {
			t.Errorf("from the metadata: %#v", got)
		}
	})
}

func TestPropertiesArrive(t *testing.T) {
	withMove(t, nil, func(t *testing.T, m *move) {
		want := amqp.Publishing{
			ContentType: "a", ContentEncoding: "b", DeliveryMode: 2, Priority: 3, CorrelationId: "c", ReplyTo: "d", Expiration: "600000",
			MessageId: "e", Timestamp: time.Unix(7, 0), Type: "f", UserId: "g", AppId: "h", Body: []byte("i"),
		}
		SetHeader(&want, "values", []any{int8(-1), byte(1), int16(2), int32(3), float32(4), []byte{5}, amqp.Decimal{Scale: 1, Value: 6}})
		m.from.Do(func(ch *amqp.Channel) error { return ch.Publish("", "q", false, false, want) })
		m.start("")
		d := m.to.Get("q")
		delete(d.Headers, "x-delivery-count")
		if got := Copy(&d); !reflect.DeepEqual(got, want) {
			t.Errorf("got  %+v\nwant %+v", got, want)
		}
	})
}
