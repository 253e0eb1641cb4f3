package declare

import (
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"

	"warren/dataplane/door"
	"warren/dataplane/message"
	"warren/dataplane/message/field"
	"warren/dataplane/message/property"
	"warren/dataplane/queue"
	"warren/metadata/policy"
	"warren/metadata/state"
)

// refused is the text that a client gets, "" if nothing is refused. Refusals of arguments close the channel with 406.
func refused(t *testing.T, err error) string {
	t.Helper()
	var e *door.Error
	switch {
	case err == nil:
		return ""
	case !errors.As(err, &e) || e.Code != door.PreconditionFailed:
		t.Errorf("not a failed precondition: %v", err)
		return err.Error()
	}
	return e.Text
}

func declared(t *testing.T, d door.QueueDeclare, at Node) (*state.DeclareQueue, string) {
	t.Helper()
	d.Name = "q"
	cmd, err := Queue("/", d, state.Owner{}, at, 7)
	return cmd, refused(t, err)
}

// The texts are RabbitMQ 3.10.8's.
func TestQueueArgumentFaults(t *testing.T) {
	for _, c := range []struct {
		key   string
		value any
		fault string
	}{
		{"x-expires", int32(1), ""},
		{"x-expires", int32(0), "{value_zero,0}"},
		{"x-expires", "1", `"expected integer, got longstr"`},
		{"x-expires", int64(maxTimer) + 1, "{value_too_large,315360000001}"},
		{"x-message-ttl", int32(0), ""},
		{"x-message-ttl", int32(-1), "{value_negative,-1}"},
		{"x-max-length", uint8(3), ""},
		{"x-max-length", 3.5, `"expected integer, got double"`},
		{"x-max-length-bytes", int64(-5), "{value_negative,-5}"},
		{"x-max-priority", int8(10), ""},
		{"x-max-priority", int32(256), "{max_value_exceeded,256}"},
		{"x-max-priority", int32(-1), "{value_negative,-1}"},
		{"x-max-priority", "10", `"expected integer, got longstr"`},
		{"x-overflow", "reject-publish-dlx", ""},
		{"x-overflow", "nosuch", "invalid_overflow"},
		{"x-overflow", int32(1), "{unacceptable_type,signedint}"},
		{"x-queue-mode", "lazy", ""},
		{"x-queue-mode", "busy", `"unsupported queue mode 'busy'"`},
		{"x-queue-version", int32(1), ""},
		{"x-queue-version", int32(2), ""},
		{"x-queue-version", "2", `"expected integer, got longstr"`},
		{"x-queue-version", int32(3), `"unsupported queue version '3'"`},
		{"x-single-active-consumer", true, ""},
		{"x-single-active-consumer", "true", "{unacceptable_type,longstr}"},
		{"x-dead-letter-routing-key", "k", "routing_key_but_no_dlx_defined"},
		{"x-dead-letter-routing-key", int32(1), "{unacceptable_type,signedint}"},
		{"x-queue-type", "classic", ""},
		{"x-queue-type", "odd", `"unsupported queue type 'odd'"`},
		{"x-own", int32(1), ""},
	} {
		want := c.fault
		if want != "" {
			want = "invalid arg '" + c.key + "' for queue 'q' in vhost '/': " + want
		}
		if _, got := declared(t, door.QueueDeclare{Arguments: door.Table{c.key: c.value}}, Node{}); got != want {
			t.Errorf("%s = %v: %q, want %q", c.key, c.value, got, want)
		}
	}
	if _, got := declared(t, door.QueueDeclare{Arguments: door.Table{"x-dead-letter-exchange": "x", "x-dead-letter-routing-key": "k"}}, Node{}); got != "" {
		t.Errorf("a dead letter exchange with a key: %q", got)
	}
	_, got := declared(t, door.QueueDeclare{Arguments: door.Table{"x-dead-letter-exchange": int32(1), "x-max-age": "1h"}}, Node{})
	if want := "invalid type 'signedint' for arg 'x-dead-letter-exchange' in queue 'q' in vhost '/'"; got != want {
		t.Errorf("a dead letter exchange that is no name: %q", got)
	}
}

func TestQueueTypes(t *testing.T) {
	usual := Node{}
	of := func(kind string, more ...string) door.Table {
		args := door.Table{"x-queue-type": kind}
		for _, key := range more {
			args[key] = int32(1)
		}
		return args
	}
	for _, c := range []struct {
		d     door.QueueDeclare
		at    Node
		fault string
	}{
		{door.QueueDeclare{Durable: true, Arguments: of("quorum", "x-delivery-limit")}, usual, ""},
		{door.QueueDeclare{Durable: true, Arguments: of("quorum")}, Node{Types: TypeSettings{RefuseQuorum: true}}, "switched off"},
		{door.QueueDeclare{Durable: true, Arguments: of("quorum", "x-dead-letter-strategy")}, usual, "{unacceptable_type,signedint}"},
		{door.QueueDeclare{Durable: true, Arguments: of("quorum", "x-max-priority")}, usual, ""},
		{door.QueueDeclare{Durable: true, Arguments: of("stream")}, usual, ""},
		{door.QueueDeclare{Durable: true, Arguments: of("stream", "x-max-length")}, usual, "of queue type rabbit_stream_queue"},
		{door.QueueDeclare{Durable: true, Arguments: of("stream", "x-max-age")}, usual, "{unacceptable_type,signedint}"},
		{door.QueueDeclare{Durable: true, Arguments: of("stream", "x-stream-filter-size-bytes")}, usual, "Invalid value"},
		{door.QueueDeclare{Arguments: of("quorum")}, usual, "invalid property 'non-durable'"},
		{door.QueueDeclare{Durable: true, AutoDelete: true, Arguments: of("quorum")}, usual, "invalid property 'auto-delete'"},
		{door.QueueDeclare{Durable: true, Exclusive: true, Arguments: of("quorum")}, usual, "invalid property 'exclusive-owner'"},
		{door.QueueDeclare{Durable: true, ServerNamed: true, Arguments: of("quorum")}, usual, "Cannot declare a server-named queue"},
		{door.QueueDeclare{Durable: true, Arguments: of("quorum", "x-max-age")}, usual,
			"invalid arg 'x-max-age' for queue 'q' in vhost '/' of queue type rabbit_quorum_queue"},
		{door.QueueDeclare{Arguments: of("classic", "x-max-age", "x-delivery-limit")}, usual,
			"invalid arg 'x-delivery-limit' for queue 'q' in vhost '/' of queue type rabbit_classic_queue"},
	} {
		if _, got := declared(t, c.d, c.at); !strings.Contains(got, c.fault) || (got == "") != (c.fault == "") {
			t.Errorf("%+v: %q, want %q", c.d, got, c.fault)
		}
	}
	for want, more := range map[string]door.Table{
		"[]": {"x-dead-letter-exchange": "x", "x-overflow": "reject-publish"},
		"[{dead-letter-strategy at-least-once needs overflow reject-publish}]": {"x-dead-letter-exchange": "x"},
		"[{dead-letter-strategy at-least-once needs a dead letter exchange}]":  {"x-overflow": "reject-publish"},
	} {
		more["x-queue-type"], more["x-dead-letter-strategy"] = "quorum", "at-least-once"
		cmd, err := Queue("/", door.QueueDeclare{Durable: true, Arguments: more}, state.Owner{}, usual, 0)
		if err != nil {
			t.Fatal(err)
		}
		if got := fmt.Sprint(SettingsWithoutEffect(&state.Queue{Arguments: cmd.Arguments, EquivalenceArgs: cmd.EquivalenceArgs})); got != want {
			t.Errorf("without effect: %s, want %s", got, want)
		}
	}
}

func TestQueueCommand(t *testing.T) {
	owner := state.Owner{Node: "n", Incarnation: 1, Connection: 2}
	d := door.QueueDeclare{Name: "q", Exclusive: true, Arguments: door.Table{
		"x-queue-type": "classic", "x-message-ttl": int32(5), "x-expires": int32(9), "x-dead-letter-exchange": "classic",
		"x-own": "kept", "x-queue-version": int32(1), "x-queue-leader-locator": "balanced",
	}}
	cmd, err := Queue("v", d, owner, Node{Name: "n", Locator: "client-local"}, 7)
	if err != nil {
		t.Fatal(err)
	}
	if cmd.Vhost != "v" || cmd.Owner != owner || cmd.Node != "n" || cmd.Locator != "min-masters" || cmd.DefaultLocator != "client-local" || cmd.Seed != 7 {
		t.Errorf("%+v", cmd)
	}
	want := []state.Argument{ // sorted; naming the type classic is the same as naming none
		{Key: "x-dead-letter-exchange", Type: "longstr", Text: "classic"}, {Key: "x-expires", Type: "signedint", Text: "9"},
		{Key: "x-message-ttl", Type: "signedint", Text: "5"},
	}
	if !slices.Equal(cmd.EquivalenceArgs, want) {
		t.Errorf("compared arguments: %v", cmd.EquivalenceArgs)
	}
	if args, err := Arguments(cmd.Arguments); err != nil || args["x-own"] != "kept" {
		t.Errorf("arguments: %v, %v", args, err)
	}
	for _, v := range []any{"nosuch", int32(1)} {
		if got := locator(door.Table{"x-queue-master-locator": v}); got != "" {
			t.Errorf("locator %v: %q", v, got)
		}
	}
}

// What RabbitMQ 3.10.8 answers to a second declaration, recorded with python3-pika; "" is acceptance.
func TestSameQueue(t *testing.T) {
	for _, c := range []struct {
		have, want door.Table
		durable    bool
		refusal    string
	}{
		{door.Table{"x-queue-type": "classic"}, nil, false, ""},
		{door.Table{"x-queue-type": "classic"}, door.Table{"x-queue-type": "quorum"}, false, "arg 'x-queue-type' for %: received 'quorum' but current is 'classic'"},
		{nil, door.Table{"x-queue-type": "quorum"}, false, "arg 'x-queue-type' for %: received the value 'quorum' of type 'longstr' but current is none"},
		{nil, door.Table{"x-queue-type": "quorum"}, true, "arg 'durable' for %: received 'true' but current is 'false'"},
		{door.Table{"x-queue-version": int32(1)}, door.Table{"x-queue-version": int64(1)}, false, ""},
		{door.Table{"x-queue-version": int32(1)}, door.Table{"x-queue-version": int32(2)}, false, "arg 'x-queue-version' for %: received '2' but current is '1'"},
		{door.Table{"x-queue-master-locator": "random"}, nil, false,
			"arg 'x-queue-master-locator' for %: received none but current is the value 'random' of type 'longstr'"},
		{door.Table{"x-queue-version": int32(1)}, door.Table{"x-queue-version": "1"}, false, "arg 'x-queue-version' for %: received '1' but current is '1'"},
		{nil, nil, false, ""},
		{door.Table{"x-max-length": int32(5)}, door.Table{"x-max-length": int64(5)}, false, ""},
		{door.Table{"x-max-length": int32(5)}, door.Table{"x-max-length": int32(6)}, false, "arg 'x-max-length' for %: received '6' but current is '5'"},
		{door.Table{"x-own": int32(1)}, door.Table{"x-own": int32(2)}, false, ""},
		// Whether an argument means anything is of no interest while another differs.
		{door.Table{"x-max-length": int32(5)}, door.Table{"x-max-length": "x"}, false, "arg 'x-max-length' for %: received 'x' but current is '5'"},
	} {
		args, err := field.AppendTable(nil, c.have)
		if err != nil {
			t.Fatal(err)
		}
		q := &state.Queue{Name: "q", Vhost: "/", Arguments: args, EquivalenceArgs: comparedArguments(c.have)}
		got := ""
		if err := SameQueue(q, door.QueueDeclare{Name: "q", Durable: c.durable, Arguments: c.want}, state.Owner{}); err != nil {
			got = strings.TrimPrefix(err.Error(), "inequivalent ")
		}
		if want := strings.Replace(c.refusal, "%", "queue 'q' in vhost '/'", 1); got != want {
			t.Errorf("%v, then %v: %q, want %q", c.have, c.want, got, want)
		}
	}
}

func TestSettings(t *testing.T) {
	limit := func(n int64) queue.Limit { return queue.Limit{Set: true, Value: n} }
	for _, c := range []struct {
		name     string
		args     door.Table
		policies policy.Definition
		want     Settings
	}{
		{"nothing", nil, nil, Settings{}},
		{"arguments", door.Table{
			"x-message-ttl": int32(1), "x-expires": int32(2), "x-max-length": int32(3), "x-max-length-bytes": int32(4), "x-overflow": "reject-publish",
		}, nil, Settings{Settings: queue.Settings{
			TTL: limit(1), Expires: limit(2), MaxLength: limit(3), MaxBytes: limit(4), Overflow: queue.RejectPublish,
		}}},
		{"policies", nil, policy.Definition{
			{Key: "expires", Value: "2"}, {Key: "max-length", Value: "3"}, {Key: "max-length-bytes", Value: "4"}, {Key: "message-ttl", Value: "1"},
			{Key: "overflow", Value: `"reject-publish-dlx"`},
		}, Settings{Settings: queue.Settings{
			TTL: limit(1), Expires: limit(2), MaxLength: limit(3), MaxBytes: limit(4), Overflow: queue.RejectPublishDLX,
		}}},
		{"times that would overflow", nil,
			policy.Definition{{Key: "expires", Value: "9223372036854775807"}, {Key: "message-ttl", Value: "9223372036854775807"}},
			Settings{Settings: queue.Settings{TTL: limit(policy.LongestTime), Expires: limit(policy.LongestTime)}}},
		{"the smaller limit", door.Table{"x-max-length": int32(3), "x-message-ttl": int32(9)},
			policy.Definition{{Key: "max-length", Value: "5"}, {Key: "message-ttl", Value: "8"}},
			Settings{Settings: queue.Settings{MaxLength: limit(3), TTL: limit(8)}}},
		{"the argument before the policy", door.Table{"x-dead-letter-exchange": "a", "x-overflow": "drop-head"}, policy.Definition{
			{Key: "dead-letter-exchange", Value: `"b"`}, {Key: "dead-letter-routing-key", Value: `"k"`}, {Key: "overflow", Value: `"reject-publish"`},
		}, Settings{Settings: queue.Settings{DeadLetter: true}, DeadLetters: DeadLetters{On: true, Exchange: "a", HasKey: true, Key: "k"}}},
		{"a delivery limit", door.Table{"x-delivery-limit": int32(3)}, policy.Definition{{Key: "delivery-limit", Value: "2"}},
			Settings{Settings: queue.Settings{DeliveryLimit: limit(2)}}},
		{"the default exchange", door.Table{"x-dead-letter-exchange": ""}, nil,
			Settings{Settings: queue.Settings{DeadLetter: true}, DeadLetters: DeadLetters{On: true}}},
	} {
		if got := SettingsOf(&state.Queue{Effective: c.policies}, c.args); got != c.want {
			t.Errorf("%s:\n got %+v\nwant %+v", c.name, got, c.want)
		}
	}
}

// What a queue was declared with may be unreadable: whoever uses it hears so.
func TestDamagedArguments(t *testing.T) {
	q := &state.Queue{Name: "q", Vhost: "v", Arguments: []byte{0, 0, 0, 9, 1}}
	err := SameQueue(q, door.QueueDeclare{Name: "q"}, state.Owner{})
	if err == nil || !strings.Contains(err.Error(), "compare queue 'q' in vhost 'v' with its declaration") {
		t.Errorf("compared with %v", err)
	}
}

// Arguments that no field table can hold are a fault of the client's syntax, whatever is declared with them.
func TestImpossibleArguments(t *testing.T) {
	args := door.Table{"a": struct{}{}}
	_, queue := Queue("/", door.QueueDeclare{Name: "q", Arguments: args}, state.Owner{}, Node{}, 1)
	_, exchange := Exchange("/", door.ExchangeDeclare{Name: "e", Type: "direct", Arguments: args}, false)
	_, binding := Binding("/", door.Binding{Arguments: args}, state.KindQueue)
	_, consumer := Consumer("/", door.Consume{Queue: "q", Tag: "t", Arguments: args}, nil)
	for what, err := range map[string]error{"queue": queue, "exchange": exchange, "binding": binding, "consumer": consumer} {
		var e *door.Error
		if !errors.As(err, &e) || e.Code != door.SyntaxError || !strings.Contains(e.Text, "arguments of") {
			t.Errorf("%s: %v", what, err)
		}
	}
}

func TestOptions(t *testing.T) {
	args := door.Table{"x-max-priority": int32(4), "x-single-active-consumer": true}
	got := OptionsOf(&state.Queue{AutoDelete: true, HadConsumers: true}, args)
	if want := (queue.Options{AutoDelete: true, HadConsumers: true, Priorities: 5, SingleActive: true}); !reflect.DeepEqual(got, want) {
		t.Errorf("%+v, want %+v", got, want)
	}
	for _, n := range []int64{-1, maxPriority + 1} { // of a file that somebody has changed
		if got := OptionsOf(&state.Queue{}, door.Table{"x-max-priority": n}); got.Priorities != 0 {
			t.Errorf("x-max-priority %d: %d priorities", n, got.Priorities)
		}
	}
	// Clients that count deliveries find the count in queues that they declared as quorum queues, and in no other.
	if got := OptionsOf(&state.Queue{}, door.Table{"x-queue-type": "classic"}); got.Attempts != nil {
		t.Error("a classic queue marks its messages")
	}
	attempts := OptionsOf(&state.Queue{EquivalenceArgs: comparedArguments(door.Table{"x-queue-type": "quorum"})}, nil).Attempts
	if attempts == nil {
		t.Fatal("a quorum queue does not mark its messages")
	}
	p, err := property.Decode(attempts.Mark(message.Message{}, 3).Properties)
	if err != nil || p.Headers["x-delivery-count"] != int64(3) {
		t.Errorf("marked with %v, %v", p.Headers, err)
	}
	for on, args := range map[bool]door.Table{true: args, false: nil} {
		if got := SingleActive(&state.Queue{EquivalenceArgs: comparedArguments(args)}); got != on {
			t.Errorf("single active: %t, want %t", got, on)
		}
	}
}

// What policies may set, package policy takes under the argument's name without its prefix.
func TestPoliciesKnowTheSettings(t *testing.T) {
	for _, a := range queueArguments {
		if a.set == nil {
			continue
		}
		key := mergedSetting{key: a.key}.policyKey()
		taken := false
		for _, value := range []string{"1", `"x"`, `"drop-head"`, `"at-least-once"`} {
			_, err := policy.Parse(`{"`+key+`":`+value+`}`, false)
			taken = taken || err == nil
		}
		if !taken {
			t.Errorf("no policy can set %s", key)
		}
	}
}
