package declare

import (
	"fmt"
	"strings"
	"testing"

	"warren/dataplane/door"
	"warren/dataplane/exchange"
	"warren/dataplane/message"
	"warren/dataplane/message/property"
	"warren/dataplane/queue"
	"warren/metadata/policy"
	"warren/metadata/state"
)

func TestDelayedExchange(t *testing.T) {
	for _, tc := range []struct {
		args door.Table
		want string
	}{
		{door.Table{"x-delayed-type": "topic"}, "<nil>"},
		{nil, "must be an existing exchange type"},
		{door.Table{"x-delayed-type": int32(1)}, "must be an existing exchange type"},
		{door.Table{"x-delayed-type": exchange.Delayed}, "must be an existing exchange type"},
		{door.Table{"x-delayed-type": "other"}, "unknown exchange type 'other'"},
		{door.Table{"x-delayed-type": exchange.ConsistentHash, "hash-property": "type"}, "Unsupported property"},
	} {
		_, err := Exchange("/", door.ExchangeDeclare{Name: "x", Type: exchange.Delayed, Arguments: tc.args}, false)
		if !strings.Contains(fmt.Sprint(err), tc.want) {
			t.Errorf("%v: %v, want %s", tc.args, err, tc.want)
		}
	}
}

// Delayed messages wait as long as their header says and go on through their exchange. No policy drops or diverts them.
func TestHoldingQueue(t *testing.T) {
	cmd, err := HoldingQueue(&state.DeclareExchange{Vhost: "/", Name: "x", Type: exchange.Delayed}, Node{Name: "a"}, 1)
	if err != nil || !cmd.Durable {
		t.Fatalf("%+v, %v", cmd, err)
	}
	q := &state.Queue{EquivalenceArgs: cmd.EquivalenceArgs, Effective: policy.Definition{
		{Key: "dead-letter-exchange", Value: `"other"`}, {Key: "expires", Value: "1"}, {Key: "max-length", Value: "1"},
	}}
	want := Settings{queue.Settings{DeadLetter: true}, DeadLetters{On: true, Exchange: "x", Due: true}}
	if got := SettingsOf(q, nil); got != want {
		t.Errorf("settings %+v", got)
	}
	properties, err := property.Append(nil, property.List{Present: property.Headers, Headers: door.Table{"x-delay": int16(500)}})
	if err != nil {
		t.Fatal(err)
	}
	for length, want := range map[int]int64{len(properties): 500, len(properties) - 1: 0} {
		if got := OptionsOf(q, nil).Delays.Of(&message.Message{Properties: properties[:length]}); got != want {
			t.Errorf("waits %d ms, want %d", got, want)
		}
	}
}

// A holding queue publishes without anybody's permission, so a client cannot make one by giving its argument.
func TestClientsMakeNoHoldingQueue(t *testing.T) {
	args := door.Table{state.ArgHolding: "x"}
	cmd, err := Queue("/", door.QueueDeclare{Name: "q", Arguments: args}, state.Owner{}, Node{}, 1)
	if err != nil {
		t.Fatal(err)
	}
	if q := (&state.Queue{EquivalenceArgs: cmd.EquivalenceArgs}); SettingsOf(q, args).DeadLetter || OptionsOf(q, args).Delays != nil {
		t.Error("its messages go on to the exchange")
	}
}

// A history is a plain queue with limits: it drops its oldest messages, and sends none of them through its exchange again.
func TestHistoryQueue(t *testing.T) {
	for want, args := range map[int64]door.Table{defaultHistory: nil, 1: {argHistory: int8(1)}, maxHistory: {argHistory: int32(maxHistory)}} {
		x, err := Exchange("/", door.ExchangeDeclare{Name: "x", Type: exchange.History, Arguments: args}, false)
		if err != nil {
			t.Fatal(err)
		}
		cmd, err := HoldingQueue(x, Node{Name: "a"}, 1)
		if err != nil {
			t.Fatal(err)
		}
		own, err := Arguments(cmd.Arguments)
		if err != nil {
			t.Fatal(err)
		}
		q := &state.Queue{Name: cmd.Name, EquivalenceArgs: cmd.EquivalenceArgs}
		s := SettingsOf(q, own)
		if s.MaxLength.Value != want || s.MaxBytes.Value != historyBytes || s.DeadLetter || OptionsOf(q, own).Delays != nil {
			t.Errorf("%v: %+v", args, s)
		}
	}
}

// A bind reads the whole history into memory, so its length has a limit, also where the exchange comes from an import.
func TestHistoryLengthIsChecked(t *testing.T) {
	for _, length := range []any{int32(0), int8(-1), int32(maxHistory + 1), "20", 2.5, nil} {
		d := door.ExchangeDeclare{Name: "x", Type: exchange.History, Arguments: door.Table{argHistory: length}}
		if _, err := Exchange("/", d, false); !strings.Contains(fmt.Sprint(err), "from 1 to 10000") {
			t.Errorf("an exchange with %#v: %v", length, err)
		}
		unchecked, err := Exchange("/", d, true)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := HoldingQueue(unchecked, Node{}, 1); err == nil {
			t.Errorf("a queue for %#v", length)
		}
	}
}
