package declare

import (
	"testing"

	"warren/dataplane/door"
	"warren/dataplane/exchange"
	"warren/metadata/state"
)

// The texts are RabbitMQ 3.10.8's.
func TestCheckBinding(t *testing.T) {
	for _, c := range []struct {
		typ, key string
		args     door.Table
		want     string
	}{
		{exchange.ConsistentHash, "1", nil, ""},
		{exchange.ConsistentHash, "a", nil, `The binding key must be an integer: <<"a">>`},
		{exchange.ConsistentHash, "", nil, "The binding key must be an integer: <<>>"},
		{exchange.ConsistentHash, "1\x01", nil, "The binding key must be an integer: <<49,1>>"},
		{exchange.ConsistentHash, "0", nil, "The binding key must be greater than 0"},
		{exchange.ConsistentHash, "-1", nil, "The binding key must be greater than 0"},
		{exchange.ConsistentHash, "1001", nil, "The binding key must not be greater than 1000"},
		{"headers", "", door.Table{"x-match": "any-with-x"}, ""},
		{"headers", "", door.Table{"a": "b"}, ""},
		{"headers", "", door.Table{"x-match": "some"}, `Invalid x-match field value <<"some">>; expected all, any, all-with-x, or any-with-x`},
		{"headers", "", door.Table{"x-match": int8(1)}, "Invalid x-match field type byte (value 1); expected longstr"},
		{"direct", "a", door.Table{"x-match": "some"}, ""},
	} {
		err := CheckBinding(c.typ, door.Binding{RoutingKey: c.key, Arguments: c.args})
		if got := refused(t, err); got != c.want || (err == nil) != (c.want == "") {
			t.Errorf("%s %q %v: %q, want %q", c.typ, c.key, c.args, got, c.want)
		}
	}
}

func TestExchange(t *testing.T) {
	alternate := door.Table{"alternate-exchange": int8(5)}
	for _, c := range []struct {
		typ    string
		args   door.Table
		exists bool
		want   string
	}{
		{"direct", door.Table{"alternate-exchange": "x"}, false, ""},
		{"direct", alternate, false, "PRECONDITION_FAILED - invalid type 'byte' for arg 'alternate-exchange' in exchange 'e' in vhost '/'"},
		{"direct", alternate, true, ""},
		{"direct", door.Table{"hash-property": "other"}, false, ""},
		{exchange.ConsistentHash, nil, false, ""},
		{exchange.ConsistentHash, door.Table{"hash-header": "h"}, false, ""},
		{exchange.ConsistentHash, door.Table{"hash-property": "message_id"}, false, ""},
		{exchange.ConsistentHash, door.Table{"hash-property": "other"}, false, "PRECONDITION_FAILED - Unsupported property: other"},
		{exchange.ConsistentHash, door.Table{"hash-property": "message_id", "hash-header": "h"}, false,
			"PRECONDITION_FAILED - hash-header and hash-property are mutually exclusive"},
		{"", nil, true, "PRECONDITION_FAILED - invalid exchange type ''"},
		{"nosuch", nil, true, "PRECONDITION_FAILED - unknown exchange type 'nosuch'"},
	} {
		cmd, err := Exchange("/", door.ExchangeDeclare{Name: "e", Type: c.typ, Arguments: c.args}, c.exists)
		got := ""
		if err != nil {
			got = err.Error()
		} else if len(cmd.EquivalenceArgs) != len(c.args) && c.args["alternate-exchange"] != nil {
			t.Errorf("%s %v: compared by %v", c.typ, c.args, cmd.EquivalenceArgs)
		}
		if got != c.want {
			t.Errorf("%s %v: %q, want %q", c.typ, c.args, got, c.want)
		}
	}
}

func TestBinding(t *testing.T) {
	b, err := Binding("v", door.Binding{Source: "e", Destination: "q", RoutingKey: "k", Arguments: door.Table{"a": "b"}}, state.KindQueue)
	if err != nil {
		t.Fatal(err)
	}
	if b.Vhost != "v" || b.Source != "e" || b.Destination != "q" || b.Kind != state.KindQueue || b.RoutingKey != "k" {
		t.Errorf("%+v", b)
	}
	if args, err := Arguments(b.Arguments); err != nil || args["a"] != "b" {
		t.Errorf("arguments: %v, %v", args, err)
	}
}

func TestConsumer(t *testing.T) {
	notified := door.Table{"capabilities": door.Table{"consumer_cancel_notify": true}}
	for _, c := range []struct {
		args   door.Table
		client door.Table
		want   string
		// What a consumer that is taken has.
		priority int32
		cancel   bool
	}{
		{args: nil},
		{args: door.Table{"x-priority": int32(-3)}, priority: -3},
		{args: door.Table{"x-priority": int64(1) << 40}, priority: 1<<31 - 1},
		{args: door.Table{"x-priority": "1"}, want: `invalid arg 'x-priority' for queue 'q' in vhost '/': "expected integer, got longstr"`},
		{args: door.Table{"x-cancel-on-ha-failover": true}, client: notified, cancel: true},
		{args: door.Table{"x-cancel-on-ha-failover": true}}, // nobody could tell this client
		{args: door.Table{"x-cancel-on-ha-failover": "yes"}, client: notified,
			want: "invalid arg 'x-cancel-on-ha-failover' for queue 'q' in vhost '/': {unacceptable_type,longstr}"},
		{args: door.Table{"x-stream-offset": "first"},
			want: "invalid arg 'x-stream-offset' for queue 'q' in vhost '/' of queue type rabbit_classic_queue"},
	} {
		got, err := Consumer("/", door.Consume{Queue: "q", Tag: "t", Prefetch: 9, NoAck: true, Exclusive: true, Arguments: c.args}, c.client)
		if text := refused(t, err); text != c.want {
			t.Errorf("%v: %q, want %q", c.args, text, c.want)
		}
		if err != nil {
			continue
		}
		if got.Priority != c.priority || got.CancelOnFailover != c.cancel || got.Tag != "t" || got.Prefetch != 9 || !got.NoAck || !got.Exclusive {
			t.Errorf("%v: %+v", c.args, got)
		}
	}
}
