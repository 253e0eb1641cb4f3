package amqp10wire

import (
	"bytes"
	"reflect"
	"strings"
	"testing"
)

var everyType = []any{
	nil, true, false, uint8(1), uint16(2), uint32(3), uint32(300), uint64(4), uint64(1 << 63), int8(-1), int16(-2),
	int32(-3), int64(-4), float32(0.5), 0.25, Timestamp(-5), UUID{1, 15: 2}, "é", strings.Repeat("x", 256), Symbol("s"),
	[]byte{0}, []any{}, Raw{codeChar, 0, 0, 0, 'a'}, Map{{"k", Map{}}}, Described{Symbol("d"), "v"},
	ArrayOf("a", "b"), ArrayOf[Symbol]("a"), ArrayOf(Map{{Symbol("k"), true}}),
}

var performatives = []Performative{
	&SASLInit{"PLAIN", []byte("\x00a\x00b")},
	&Open{"id", "vhost:v", 512, 7, 1000, Symbol("c"), Map{{Symbol("k"), "v"}}},
	&Begin{Some[uint16](1), 2, 3, 4, 5},
	&Attach{
		"n", 1, false, SendSettled, true, &Terminus{Kind: KindSource, Address: "a", Filter: Map{{Symbol("f"), nil}}},
		&Terminus{Kind: KindTarget, Durable: 2, Dynamic: true, Capabilities: Symbol("c")}, true, 3, 4, Map{},
	},
	&Flow{1, 2, 3, 4, Some[uint32](0), Some[uint32](6), Some[uint32](0), Some[uint32](7), true, true},
	&Transfer{Handle: 1 << 31, DeliveryID: Some[uint32](1 << 31), Format: 1 << 31, More: true, Resume: true, Aborted: true},
	&Disposition{true, 1, 2, true, Outcome{State: KindModified, Failed: true, Annotations: Map{}}},
	&Disposition{Outcome: Outcome{State: KindRejected, Error: Errorf(NotFound, "no")}},
	&Detach{1, true, Errorf(TransferLimitExceeded, "%s", strings.Repeat("é", 1000))}, &End{}, &Close{},
}

func TestValuesRoundTrip(t *testing.T) {
	b := Append(nil, everyType)
	if got, rest, err := Decode(b); err != nil || len(rest) > 0 || !reflect.DeepEqual(got, any(everyType)) {
		t.Errorf("got %#v, %v", got, err)
	}
	for n := range b {
		if _, _, err := Decode(b[:n]); err == nil {
			t.Fatalf("%d of %d bytes are decoded", n, len(b))
		}
	}
}

func TestShortFormsAreRead(t *testing.T) {
	got, _, err := Decode([]byte("\xc0\x0e\x06\x43\x44\x54\xff\x55\xfe\x56\x01\xc1\x03\x02\x41\x42"))
	want := []any{uint32(0), uint64(0), int32(-1), int64(-2), true, Map{{true, false}}}
	if err != nil || !reflect.DeepEqual(got, any(want)) {
		t.Errorf("got %#v, %v", got, err)
	}
}

func TestFramesRoundTrip(t *testing.T) {
	for _, p := range performatives {
		b := append(AppendFrame(nil, 9, p, 1), 'x')
		if head, err := ParseFrameHead(b, MinFrameSize); err != nil || head != (FrameHead{9, len(b) - FrameHeadSize, 0}) {
			t.Errorf("%s: %+v, %v", Name(p), head, err)
		}
		if got, payload, err := ParseFrame(b[FrameHeadSize:]); err != nil || string(payload) != "x" || !reflect.DeepEqual(got, p) {
			t.Errorf("%s: %+v, %v", Name(p), got, err)
		}
		if _, is := p.(*Transfer); is && len(b) > MaxTransferHead {
			t.Errorf("a transfer takes %d bytes", len(b))
		}
	}
}

func TestMalformedFrames(t *testing.T) {
	var deep any
	for range MaxDepth + 1 {
		deep = []any{deep}
	}
	for input, want := range map[string]string{
		string(Append(nil, deep)):                     "nest deeper",
		strings.Repeat("\x00\x44", 100):               "nest deeper",
		"\xf0\x00\x00\x00\x05\xff\xff\xff\xff\x40":    "more than 16384 elements",
		"\xe0\x02\xff\x40":                            "without an octet",
		"\xb0\xff\xff\xff\xff":                        "ends too early",
		"\xc1\x02\x01\x40":                            "key without a value",
		"\x57\x00":                                    "is no type",
		"\x40":                                        "performative",
		string(Append(nil, KindDetach.With())):        "field 1 of detach is missing",
		string(Append(nil, KindDetach.With("seven"))): "has the type string",
	} {
		if _, _, err := ParseFrame([]byte(input)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.20q: got %v, want %q", input, err, want)
		}
	}
}

func TestMalformedMessages(t *testing.T) {
	data := KindData.Of([]byte{1})
	for want, sections := range map[string][]any{
		"header cannot follow data":     {data, Header{}.Section()},
		"amqp-value cannot follow data": {data, KindValue.Of(nil)},
		"open is no section":            {KindOpen.With()},
		"that is no section":            {"text"},
		"has the type string":           {KindData.Of("text")},
		"besides its body":              {data, KindFooter.Of(Map{{"k", make([]byte, MaxMetadata)}})},
	} {
		var b []byte
		for _, s := range sections {
			b = Append(b, s)
		}
		if _, err := ParseMessage(b); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

// What is decoded can be encoded, and is the same after that.
func FuzzDecode(f *testing.F) {
	f.Add(Append(nil, everyType))
	for _, p := range performatives {
		f.Add(Append(nil, p.Described()))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		v, _, err := Decode(b)
		if err != nil {
			return
		}
		encoded := Append(nil, v)
		if again, _, err := Decode(encoded); err != nil || !bytes.Equal(Append(nil, again), encoded) {
			t.Fatalf("%#v becomes %#v, %v", v, again, err)
		}
		if p, _, err := ParseFrame(b); err == nil {
			if _, _, err := ParseFrame(Append(nil, p.Described())); err != nil {
				t.Fatalf("%+v: %v", p, err)
			}
		}
	})
}
