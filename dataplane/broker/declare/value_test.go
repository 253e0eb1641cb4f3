package declare

import (
	"errors"
	"fmt"
	"math"
	"strings"
	"testing"

	"warren/dataplane/door"
	"warren/dataplane/exchange"
	"warren/dataplane/message/field"
	"warren/dataplane/queue"
	"warren/metadata/policy"
	"warren/metadata/state"
)

// Client libraries choose the width of an integer as they like. Applications in different languages still declare the same queue.
func TestWidthsOfIntegers(t *testing.T) {
	twos := []any{int8(2), uint8(2), int16(2), uint16(2), int32(2), uint32(2), int64(2)}
	with := func(v any) door.QueueDeclare {
		return door.QueueDeclare{Name: "q", Arguments: door.Table{"x-max-length": v, "x-max-priority": v, "x-queue-version": v}}
	}
	for _, first := range twos {
		cmd, err := Queue("/", with(first), state.Owner{}, Node{}, 1)
		if err != nil {
			t.Fatalf("%T: %v", first, err)
		}
		q := &state.Queue{Vhost: "/", Name: "q", Arguments: cmd.Arguments, EquivalenceArgs: cmd.EquivalenceArgs}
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
	for _, v := range []any{nil, []byte("1"), []any{"a"}, door.Table{"a": "b"}, 0.5} {
		for _, a := range queueArguments {
			d := door.QueueDeclare{Name: "q", Arguments: door.Table{a.key: v}}
			_, err := Queue("/", d, state.Owner{}, Node{}, 1)
			if a.key == targetSize && err == nil && len(Ineffective(d.Arguments)) == 1 {
				continue // RabbitMQ takes it from any type of queue
			}
			if e, ok := errors.AsType[*door.Error](err); !ok || e.Code != door.PreconditionFailed || !strings.Contains(e.Error(), a.key) {
				t.Errorf("%s = %#v: %v", a.key, v, err)
			}
			if err := SameQueue(&state.Queue{Name: "q"}, d, state.Owner{}); a.compared && err == nil {
				t.Errorf("%s = %#v is the same as none", a.key, v)
			}
		}
		_, hash := Exchange("/", door.ExchangeDeclare{Type: exchange.ConsistentHash, Arguments: door.Table{"hash-property": v}}, false)
		_, consumer := Consumer("/", door.Consume{Arguments: door.Table{"x-priority": v}}, door.Table{"capabilities": v})
		if hash == nil || consumer == nil || CheckBinding("headers", door.Binding{Arguments: door.Table{"x-match": v}}) == nil {
			t.Errorf("%#v is accepted", v)
		}
	}
}

// Refusals quote what a client sent. Control characters, wherever they stand, do not reach its log or ours.
func TestErlangBinary(t *testing.T) {
	for text, want := range map[string]string{"": "<<>>", `a"b`: `<<"a\"b">>`, "\x1ba": "<<27,97>>", "a\x7f": "<<97,127>>"} {
		if got := erlangBinary(text); got != want {
			t.Errorf("%q is %s, want %s", text, got, want)
		}
	}
}

// Arguments in the metadata may come from another version. Whatever they are, they give a queue no impossible settings.
func FuzzStoredArguments(f *testing.F) {
	for _, v := range []any{int8(-2), int64(math.MinInt64), int32(256), "7", nil} {
		args := door.Table{}
		for _, a := range queueArguments {
			args[a.key] = v
		}
		stored, err := field.AppendTable(nil, args)
		if err != nil {
			f.Fatal(err)
		}
		f.Add(stored)
	}
	f.Fuzz(func(t *testing.T, stored []byte) {
		args, _ := Arguments(stored)
		s, o := SettingsOf(&state.Queue{}, args), OptionsOf(&state.Queue{}, args)
		for _, l := range []queue.Limit{s.Expires, s.TTL, s.MaxLength, s.MaxBytes, s.DeliveryLimit} {
			if l.Set && l.Value < 0 {
				t.Errorf("%v: %+v", args, s)
			}
		}
		_, isNumber := field.Integer(args["x-max-priority"])
		if o.Priorities < 0 || o.Priorities > maxPriority+1 || !isNumber && o.Priorities != 0 {
			t.Errorf("%v: %d priorities", args, o.Priorities)
		}
	})
}

// Of a client's limit and an operator's, the smaller one applies. For other settings the client's argument does.
func ExampleSettingsOf() {
	policies, _ := policy.Parse(`{"max-length": 1000, "dead-letter-exchange": "all-dead"}`, false)
	s := SettingsOf(&state.Queue{Effective: policies}, door.Table{"x-max-length": int32(5000), "x-dead-letter-exchange": "my-dead"})
	fmt.Println(s.MaxLength.Value, s.DeadLetters.Exchange)
	// Output: 1000 my-dead
}

// A declaration is refused in RabbitMQ's words.
func ExampleQueue() {
	_, err := Queue("/", door.QueueDeclare{Name: "orders", Arguments: door.Table{"x-message-ttl": int32(-1)}}, state.Owner{}, Node{}, 1)
	if refusal, ok := errors.AsType[*door.Error](err); ok {
		fmt.Println(refusal.Code, refusal.Text)
	}
	// Output: 406 invalid arg 'x-message-ttl' for queue 'orders' in vhost '/': {value_negative,-1}
}
