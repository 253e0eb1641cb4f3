package convert

import (
	"bytes"
	"reflect"
	"slices"
	"testing"

	"warren/dataplane/door"
	"warren/dataplane/message"
	"warren/dataplane/message/amqp10wire"
	"warren/dataplane/message/property"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func encode(sections ...any) (b []byte) {
	for _, s := range sections {
		b = amqp10wire.Append(b, s)
	}
	return b
}

func (o Options) store(b []byte) message.Message {
	stored, _, err := o.Store(must(amqp10wire.ParseMessage(b)))
	return must(stored, err)
}

func (o Options) receive(m message.Message) *amqp10wire.Message {
	return must(amqp10wire.ParseMessage(slices.Concat(o.Render(&m, false).Parts...)))
}

func bare(m *amqp10wire.Message) (b []byte) {
	for k := amqp10wire.KindProperties; k <= amqp10wire.KindFooter; k++ {
		b = append(b, m.Encoded(k)...)
	}
	return b
}

var rich = encode(
	amqp10wire.Header{Durable: true, Priority: amqp10wire.Some[uint8](7), TTL: amqp10wire.Some[uint32](500)}.Section(),
	amqp10wire.KindMessageAnnotations.Of(Map[amqp10wire.Symbol](door.Table{"x-note": uint64(1), "x-cc": []any{"k"}, "x-basic-type": "t"})),
	amqp10wire.KindProperties.With(amqp10wire.UUID{15: 1}, []byte("ann"), "to", "subject", "/queues/a%2Fb", []byte{0},
		amqp10wire.Symbol("text/plain"), nil, nil, amqp10wire.Timestamp(1500), "group"),
	amqp10wire.KindApplicationProperties.Of(Map[string](door.Table{"n": uint8(5), "BCC": "no key", property.FormatTag: "forged"})),
	amqp10wire.KindData.Of([]byte("one")), amqp10wire.KindData.Of([]byte("two")), amqp10wire.KindFooter.Of(amqp10wire.Map{}),
)

func FuzzBareMessageStays(f *testing.F) {
	f.Add(rich)
	f.Add(encode(amqp10wire.KindValue.Of("text")))
	f.Add(encode(amqp10wire.KindSequence.With(true), amqp10wire.KindSequence.With()))
	f.Add(encode(amqp10wire.KindProperties.With("no body")))
	f.Add([]byte("\x00\xa3\x10amqp:data:binary\xb0\x00\x00\x00\x01x"))
	f.Fuzz(func(t *testing.T, b []byte) {
		sent, err := amqp10wire.ParseMessage(b)
		if err != nil || len(userOf(&sent.Properties)) > maxShort {
			return
		}
		stored := Options{}.store(b)
		for _, m := range []message.Message{stored, must(property.DeadLetter(&stored, property.Death{Queue: "q"}))} {
			m.Properties = property.Forwardable(m.Properties)
			if got := bare(Options{}.receive(m)); !bytes.Equal(got, bare(sent)) {
				t.Fatalf("%q arrives as %q", bare(sent), got)
			}
		}
	})
}

// Whatever a publisher of AMQP 0-9-1 writes into the kept sections, receivers get a message, and no foreign user.
func FuzzForgedSections(f *testing.F) {
	f.Add(rich, []byte("\x01\x00\x53\x75\xa0\x09"), rich)
	f.Add([]byte("junk"), []byte{}, []byte("junk"))
	f.Fuzz(func(t *testing.T, section, tag, body []byte) {
		p := property.List{Present: property.Headers | property.Type, Type: encodedBody}
		p.Headers = door.Table{property.FormatTag: string(tag)}
		for _, name := range keptSections {
			p.Headers[name] = string(section)
		}
		got := Options{}.receive(message.Message{Properties: must(property.Append(nil, p)), Body: body})
		if user := userOf(&got.Properties); user != "" {
			t.Fatalf("the message is from %q", user)
		}
	})
}

func TestWhatOtherProtocolsSee(t *testing.T) {
	m := Options{}.store(rich)
	want := door.Table{
		"delivery_mode": uint8(2), "priority": uint8(7), "expiration": "500", "user_id": "ann", "reply_to": "a/b",
		"message_id": "urn:uuid:00000000-0000-0000-0000-000000000001", "content_type": "text/plain", "app_id": "group",
		"timestamp": door.Timestamp(1), "type": "t",
		"headers": door.Table{"n": uint8(5), "x-note": int64(1), "CC": []any{"k"}, "x-correlation-id": []byte{0}},
	}
	if got := must(property.Decode(property.Visible(m.Properties))).ToMap(); !reflect.DeepEqual(got, want) || string(m.Body) != "onetwo" {
		t.Errorf("got %q with %#v", m.Body, got)
	}
	if got := (Options{}).receive(m).Annotations.Get("x-note"); got != uint64(1) {
		t.Errorf("the annotation arrives as %#v", got)
	}
	m = Options{NoHeaders: true, ShowSections: true}.store(rich)
	if h := must(property.HeadersOf(property.Visible(m.Properties))); h["n"] != nil || h["x-amqp-1.0-app-properties"] == nil {
		t.Errorf("as in RabbitMQ 3.13, the headers are %v", h)
	}
}

func TestMessageOfAnotherProtocol(t *testing.T) {
	p := must(property.FromMap(door.Table{
		"delivery_mode": int8(2), "message_id": urn(amqp10wire.UUID{1}), "reply_to": "a b", "type": "t", "timestamp": int8(2),
		"headers": door.Table{"k": "v", "raw": "\xff", "list": []any{}, "x-note": "n", "BCC": []any{"secret"}},
	}))
	m := message.Message{Exchange: "x", RoutingKey: "key", Properties: must(property.Append(nil, p)), Body: []byte("b")}
	got := Options{}.receive(m)
	if want := (amqp10wire.Properties{amqp10wire.UUID{1}, amqp10wire.ReplyTo: "/queues/a%20b", amqp10wire.CreationTime: amqp10wire.Timestamp(2000)}); got.Properties != want {
		t.Errorf("the properties are %v", got.Properties)
	}
	want := []any{
		amqp10wire.Header{Durable: true, FirstAcquirer: true}, door.Table{"k": "v", "raw": []byte{0xff}},
		door.Table{"x-exchange": "x", "x-routing-key": "key", "x-note": "n", "x-basic-type": "t"},
	}
	if have := []any{got.Header, Table(got.ApplicationProperties), Table(got.Annotations)}; !reflect.DeepEqual(have, want) {
		t.Errorf("got %v", have)
	}
	got = Options{KeyAsSubject: true, NoApplicationProperties: true}.receive(m)
	if got.Properties[amqp10wire.Subject] != "key" || got.ApplicationProperties != nil {
		t.Errorf("as in RabbitMQ 3.13, the message is %+v", got)
	}
}
