package firehose

import (
	"fmt"
	"strings"
	"testing"

	"warren/dataplane/base/info"
	"warren/dataplane/broker/cluster/events"
	"warren/dataplane/door"
	"warren/dataplane/message/field"
)

// integration/compare compares the common forms with a recording of RabbitMQ.
func TestRarerFormsOfHeaders(t *testing.T) {
	for value, want := range map[any]string{
		events.Host("2001:db8::1"):       "{8193,3512,0,0,0,0,0,1}",
		events.Host("till.example"):      "till.example",
		events.Protocol("MQTT 3-1"):      "{'MQTT',{3,1,0}}",
		events.Protocol("Web MQTT 5-0"):  "{'Web MQTT',{5,0}}",
		events.Protocol("Web STOMP 1.1"): `{'Web STOMP',"1.1"}`,
		events.Protocol("AMQP 1-0"):      `{'AMQP',"1.0"}`,
		events.QueueType("quorum"):       "rabbit_quorum_queue",
	} {
		if got := headerValue(value); got != want {
			t.Errorf("%v becomes %v, want %s", value, got, want)
		}
	}
	if got := binaryTerm("\xe9"); got != "<<233>>" {
		t.Errorf("a text that is not UTF-8 becomes %q", got)
	}
}

// A client's properties must not make an event larger than the frames of an observer.
func TestEventOfAClientWithHugePropertiesFitsAFrame(t *testing.T) {
	properties := door.Table{"a": make([]byte, 100_000), "connection_name": "till-3"}
	for i := range 1000 {
		properties[fmt.Sprint("x", i)] = strings.Repeat("\xff", 4000)
	}
	fields, headers := events.OfConnection(info.Connection{Properties: properties.Describe()}, "", false), door.Table{}
	for i := 0; i < len(fields); i += 2 {
		headers[fields[i].(string)] = headerValue(fields[i+1])
	}
	encoded, err := field.AppendTable(nil, headers)
	marks := strings.Count(string(encoded), "too large for an event")
	if err != nil || len(encoded) > 100_000 || headers["user_provided_name"] != "till-3" || marks != 2 {
		t.Errorf("%d bytes with %d marks and the name %v: %v", len(encoded), marks, headers["user_provided_name"], err)
	}
}
