package declare

import (
	"testing"

	"warren/dataplane/amqp"
	"warren/dataplane/exchange"
	"warren/metadata/state"
)

// The texts are RabbitMQ 3.10.8's.
func TestCheckBinding(t *testing.T) {
	for _, c := range []struct {
		typ, key string
		args     amqp.Table
		want     string
	}{
		{exchange.ConsistentHash, "1", nil, ""},
		{exchange.ConsistentHash, "a", nil, `The binding key must be an integer: <<"a">>`},
		{exchange.ConsistentHash, "", nil, "The binding key must be an integer: <<>>"},
		{exchange.ConsistentHash, "1\x01", nil, "The binding key must be an integer: <<49,1>>"},
		{exchange.ConsistentHash, "0", nil, "The binding key must be greater than 0"},
		{exchange.ConsistentHash, "-1", nil, "The binding key must be greater than 0"},
		{exchange.ConsistentHash, "1001", nil, "The binding key must not be greater than 1000"},
		{"headers", "", amqp.Table{"x-match": "any-with-x"}, ""},
		{"headers", "", amqp.Table{"a": "b"}, ""},
		{"headers", "", amqp.Table{"x-match": "some"}, `Invalid x-match field value <<"some">>; expected all, any, all-with-x, or any-with-x`},
		{"headers", "", amqp.Table{"x-match": int8(1)}, "Invalid x-match field type byte (value 1); expected longstr"},
		{"direct", "a", amqp.Table{"x-match": "some"}, ""},
	} {
		err := CheckBinding(c.typ, amqp.Binding{RoutingKey: c.key, Arguments: c.args})
		if got := refused(t, err); got != c.want || (err == nil) != (c.want == "") {
			t.Errorf("%s %q %v: %q, want %q", c.typ, c.key, c.args, got, c.want)
		}
	}
}

func TestExchange(t *testing.T) {
	alternate := amqp.Table{"alternate-exchange": int8(5)}
	for _, c := range []struct {
		typ    string
		args   amqp.Table
		exists bool
		want   string
	}{
		{"direct", amqp.Table{"alternate-exchange": "x"}, false, ""},
		{"direct", alternate, false, "PRECONDITION_FAILED - invalid type 'byte' for arg 'alternate-exchange' in exchange 'e' in vhost '/'"},
		{"direct", alternate, true, ""},
		{"direct", amqp.Table{"hash-property": "other"}, false, ""},
		{exchange.ConsistentHash, nil, false, ""},
		{exchange.ConsistentHash, amqp.Table{"hash-header": "h"}, false, ""},
		{exchange.ConsistentHash, amqp.Table{"hash-property": "message_id"}, false, ""},
		{exchange.ConsistentHash, amqp.Table{"hash-property": "other"}, false, "PRECONDITION_FAILED - Unsupported property: other"},
		{exchange.ConsistentHash, amqp.Table{"hash-property": "message_id", "hash-header": "h"}, false,
			"PRECONDITION_FAILED - hash-header and hash-property are mutually exclusive"},
		{"", nil, true, "PRECONDITION_FAILED - invalid exchange type ''"},
		{"nosuch", nil, true, "PRECONDITION_FAILED - unknown exchange type 'nosuch'"},
	} {
		cmd, err := Exchange("/", amqp.ExchangeDeclare{Name: "e", Type: c.typ, Arguments: c.args}, c.exists)
		got := ""
		if err != nil {
			got = err.Error()
		} else if len(cmd.Compared) != len(c.args) && c.args["alternate-exchange"] != nil {
			t.Errorf("%s %v: compared by %v", c.typ, c.args, cmd.Compared)
		}
		if got != c.want {
			t.Errorf("%s %v: %q, want %q", c.typ, c.args, got, c.want)
		}
	}
}

func TestBinding(t *testing.T) {
	b, err := Binding("v", amqp.Binding{Source: "e", Destination: "q", RoutingKey: "k", Arguments: amqp.Table{"a": "b"}}, state.KindQueue)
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
	notified := amqp.Table{"capabilities": amqp.Table{"consumer_cancel_notify": true}}
	for _, c := range []struct {
		args   amqp.Table
		client amqp.Table
		want   string
		// What a consumer that is taken has.
		priority int32
		cancel   bool
	}{
		{args: nil},
		{args: amqp.Table{"x-priority": int32(-3)}, priority: -3},
		{args: amqp.Table{"x-priority": int64(1) << 40}, priority: 1<<31 - 1},
		{args: amqp.Table{"x-priority": "1"}, want: `invalid arg 'x-priority' for queue 'q' in vhost '/': "expected integer, got longstr"`},
		{args: amqp.Table{"x-cancel-on-ha-failover": true}, client: notified, cancel: true},
		{args: amqp.Table{"x-cancel-on-ha-failover": true}}, // nobody could tell this client
		{args: amqp.Table{"x-cancel-on-ha-failover": "yes"}, client: notified,
			want: "invalid arg 'x-cancel-on-ha-failover' for queue 'q' in vhost '/': {unacceptable_type,longstr}"},
		{args: amqp.Table{"x-stream-offset": "first"},
			want: "invalid arg 'x-stream-offset' for queue 'q' in vhost '/' of queue type rabbit_classic_queue"},
	} {
		got, err := Consumer("/", amqp.Consume{Queue: "q", Tag: "t", Prefetch: 9, NoAck: true, Exclusive: true, Arguments: c.args}, c.client)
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
