package management

import (
	"encoding/json"
	"testing"

	"warren/ctl/admin/messagefile"
	"warren/dataplane/door"
	"warren/dataplane/door/amqp/amqpclient"
	"warren/dataplane/message/property"
)

// Getting and peeking show the same values, and change no byte of them.
func TestDecimalAndBinaryHeaders(t *testing.T) {
	encoded, err := property.Append(nil, property.List{Present: property.Headers | property.CorrelationID, CorrelationID: "\xfe", Headers: door.Table{
		"a": []any{"\xfe", door.Decimal{Scale: 2, Value: 1<<32 - 314}}, "b": []byte("\xff\x00a"), "d": door.Decimal{Scale: 1, Value: 15}, "t": []byte("text"),
	}})
	if err != nil {
		t.Fatal(err)
	}
	const want = `{"correlation_id":"Not UTF-8, base64 is: /g==",` +
		`"headers":{"a":["Not UTF-8, base64 is: /g==",-3.14],"b":"Not UTF-8, base64 is: /wBh","d":1.5,"t":"text"}}`
	m, err := describeMessage(amqpclient.Delivery{Properties: encoded}, "auto", 0)
	if got, _ := json.Marshal(m.Properties); string(got) != want {
		t.Errorf("get shows %s, %v; want %s", got, err, want)
	}
	if got, err := messagefile.VisibleProperties(encoded); got != want {
		t.Errorf("peek shows %s, %v; want %s", got, err, want)
	}
}
