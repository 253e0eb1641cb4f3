package declare

import (
	"errors"
	"strings"
	"testing"

	"warren/dataplane/amqp"
	"warren/dataplane/exchange"
	"warren/metadata/state"
)

// Client libraries choose the width of an integer as they like. Applications in different languages still declare the same queue.
func TestWidthsOfIntegers(t *testing.T) {
	twos := []any{int8(2), uint8(2), int16(2), uint16(2), int32(2), uint32(2), int64(2)}
	with := func(v any) amqp.QueueDeclare {
		return amqp.QueueDeclare{Name: "q", Arguments: amqp.Table{"x-max-length": v, "x-max-priority": v, "x-queue-version": v}}
	}
	for _, first := range twos {
		cmd, err := Queue("/", with(first), state.Owner{}, Node{}, 1)
		if err != nil {
			t.Fatalf("%T: %v", first, err)
		}
		q := &state.Queue{Vhost: "/", Name: "q", Arguments: cmd.Arguments, Compared: cmd.Compared}
		stored, err := Arguments(q.Arguments)
		if err != nil || SettingsOf(q, stored).MaxLength.Value != 2 || OptionsOf(q, stored).Priorities != 3 {
			t.Errorf("%T is stored as %v, %v", first, stored, err)
		}
		for _, second := range twos {
			if err := SameQueue(q, with(second), state.Owner{}); err != nil {
				t.Errorf("%T, then %T: %v", first, second, err)
			}
		}
		if SameQueue(q, with("2"), state.Owner{}) == nil {
			t.Errorf("%T is the same as a text", first)
		}
	}
}

// Tables and arrays cannot be compared with ==. Wherever a client puts one, it is refused or ignored, and does not end the node.
func TestValuesOfEveryShape(t *testing.T) {
	for _, v := range []any{nil, []byte("1"), []any{"a"}, amqp.Table{"a": "b"}, 1.5} {
		for _, a := range queueArguments {
			d := amqp.QueueDeclare{Name: "q", Arguments: amqp.Table{a.key: v}}
			_, err := Queue("/", d, state.Owner{}, Node{}, 1)
			if e, ok := errors.AsType[*amqp.Error](err); !ok || e.Code != amqp.PreconditionFailed || !strings.Contains(e.Error(), a.key) {
				t.Errorf("%s = %#v: %v", a.key, v, err)
			}
			if err := SameQueue(&state.Queue{Name: "q"}, d, state.Owner{}); a.compared && err == nil {
				t.Errorf("%s = %#v is the same as none", a.key, v)
			}
		}
		_, hash := Exchange("/", amqp.ExchangeDeclare{Type: exchange.ConsistentHash, Arguments: amqp.Table{"hash-property": v}}, false)
		_, consumer := Consumer("/", amqp.Consume{Arguments: amqp.Table{"x-priority": v}}, amqp.Table{"capabilities": v})
		if hash == nil || consumer == nil || CheckBinding("headers", amqp.Binding{Arguments: amqp.Table{"x-match": v}}) == nil {
			t.Errorf("%#v is accepted", v)
		}
	}
}
