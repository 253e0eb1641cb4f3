package amqp10text

import (
	"strings"
	"testing"

	"warren/dataplane/message/amqp10wire"
	"warren/dataplane/message/property"
)

var encoded, _ = property.Append(nil, property.List{Present: property.Type, Type: EncodedBody})

func section(kind amqp10wire.Kind, v any) []byte {
	return amqp10wire.Append(nil, amqp10wire.Described{Descriptor: uint64(kind), Value: v})
}

func TestBodiesAndTheirBeginnings(t *testing.T) {
	order := amqp10wire.Map{{Key: "to", Value: "Zürich"}, {Key: amqp10wire.Symbol("n"), Value: []any{int64(4711), 1.5, true, nil, amqp10wire.ArrayOf("a", "b")}}}
	for want, body := range map[string][]byte{
		`"Zürich" <`: section(amqp10wire.KindValue, `"Zürich" <`),
		"text":       section(amqp10wire.KindValue, []byte("text")),
		`{"to":"Zürich","n":[4711,1.5,true,null,["a","b"]]}`: section(amqp10wire.KindValue, order),
		"[\"1970-01-01T00:00:01.5Z\"]\n[]":                   append(section(amqp10wire.KindSequence, []any{amqp10wire.Timestamp(1500)}), section(amqp10wire.KindSequence, []any{})...),
	} {
		for n := 1; n <= len(body); n++ {
			if got, ok := Body(encoded, body[:n]); !ok || !strings.HasPrefix(want, got) || n == len(body) && got != want {
				t.Errorf("%d bytes of %s read as %q, %v", n, want, got, ok)
			}
		}
	}
}

func TestWhatHasNoTextStaysBinary(t *testing.T) {
	for _, body := range []string{
		"\x00\x53\x77\xa0\x01\xff", "\x00\x53\x77\x01", "\x00\x53\x77\x40more", "\x00\x53\x77" + strings.Repeat("\xc0\x09\x01", 99),
		"\x00\x53\x77\xf0\x00\x00\x00\x05\xff\xff\xff\xff\x40", // four billion nulls
	} {
		if got, ok := Body(encoded, []byte(body)); ok {
			t.Errorf("%q reads as %.80q", body, got)
		}
	}
	if got, ok := Body(nil, section(amqp10wire.KindValue, "data")); ok {
		t.Errorf("a body of data reads as %q", got)
	}
}
