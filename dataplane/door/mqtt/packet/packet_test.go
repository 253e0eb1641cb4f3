package packet

import (
	"bufio"
	"errors"
	"io"
	"reflect"
	"strings"
	"testing"
)

func read(wire string, v Version) (Packet, error) {
	in := bufio.NewReader(strings.NewReader(wire))
	h, err := ReadHead(in)
	if err != nil {
		return Packet{}, err
	}
	body, _ := io.ReadAll(io.LimitReader(in, int64(h.Size)))
	if len(body) < h.Size {
		return Packet{}, io.ErrUnexpectedEOF
	}
	return Decode(h, body, v)
}

// examples are written out by the standards' rules.
var examples = []struct {
	wire    string
	version Version
	Packet
}{
	{"\x10\x19\x00\x04MQTT\x04\xee\x00\x3c\x00\x01d\x00\x01t\x00\x01m\x00\x01u\x00\x01p", V311, Packet{Type: Connect, Login: &Login{
		Version: V311, ClientID: "d", Clean: true, KeepAlive: 60, User: "u", Password: "p", HasUser: true, HasPassword: true,
		Will: &Packet{Type: Publish, Topic: "t", Payload: []byte("m"), QoS: 1, Retain: true},
	}}},
	{"\x10\x0f\x00\x06MQIsdp\x03\x00\x00\x00\x00\x01d", V31, Packet{Type: Connect, Login: &Login{Version: V31, ClientID: "d"}}},
	{"\x3d\x13\x00\x01t\x01\x02\x0c\x0b\x80\x01\x0b\x02\x26\x00\x01k\x00\x01vx", V5, Packet{
		Type: Publish, Topic: "t", ID: 258, QoS: 2, Dup: true, Retain: true, Payload: []byte("x"),
		Properties: Properties{{ID: SubscriptionID, Number: 128}, {ID: SubscriptionID, Number: 2}, {ID: UserProperty, Text: "k", Value: "v"}},
	}},
	{"\x30\x80\x01\x00\x01t" + strings.Repeat("x", 125), V311, Packet{Type: Publish, Topic: "t", Payload: []byte(strings.Repeat("x", 125))}},
	{"\x82\x07\x00\x01\x00\x00\x01#\x2e", V5, Packet{
		Type: Subscribe, ID: 1, Filters: []Filter{{Text: "#", QoS: 2, NoLocal: true, RetainAsPublished: true, RetainHandling: RetainedNever}},
	}},
	{"\x90\x04\x00\x01\x02\x80", V311, Packet{Type: SubAck, ID: 1, Reasons: []Reason{2, Unspecified}}},
	{"\x62\x02\x00\x07", V5, Packet{Type: PubRel, ID: 7}},
	{"\x40\x04\x00\x07\x10\x00", V5, Packet{Type: PubAck, ID: 7, Reason: NoSubscribers}},
	{"\xe0\x07\x04\x05\x11\x00\x00\x00\x09", V5, Packet{Type: Disconnect, Reason: 4, Properties: Properties{{ID: SessionExpiry, Number: 9}}}},
}

func TestExamples(t *testing.T) {
	for _, e := range examples {
		if got, err := read(e.wire, e.version); err != nil || !reflect.DeepEqual(got, e.Packet) {
			t.Errorf("%q is read as %+v, %v", e.wire, got, err)
		}
		if got := Append(nil, &e.Packet, e.version); string(got) != e.wire {
			t.Errorf("%v is written as %q, want %q", e.Type, got, e.wire)
		}
	}
}

func TestRefusals(t *testing.T) {
	for wire, want := range map[string]Reason{
		"\x00\x00": Malformed, "\xc0\x01x": Malformed, "\x30\xff\xff\xff\xff\x01": Malformed,
		"\x36\x06\x00\x01t\x00\x01\x00": Malformed, "\x30\x03\x00\x09t": Malformed, "\x30\x06\x00\x01t\x02\x7f\x00": Malformed,
		"\x82\x03\x00\x01\x00": ProtocolError, "\x82\x07\x00\x01\x00\x00\x01#\x03": Malformed,
		"\x10\x07\x00\x04MQTT\x06": UnsupportedVersion, "\x10\x07\x00\x04HTTP\x04": Malformed,
		"\x16\x0c\x00\x04MQTT\x04\x02\x00\x00\x00\x00": Malformed,
	} {
		_, err := read(wire, V5)
		if e := (*Error)(nil); !errors.As(err, &e) || e.Reason != want {
			t.Errorf("%q: got %v, want the reason 0x%02X", wire, err, byte(want))
		}
	}
}

// FuzzDecode: whatever is accepted is written so that it is read as the same.
func FuzzDecode(f *testing.F) {
	for _, e := range examples {
		f.Add(e.wire, byte(e.version-V31))
	}
	f.Fuzz(func(t *testing.T, wire string, level byte) {
		v := V31 + Version(level%3)
		p, err := read(wire, v)
		if err != nil || v < V5 && (p.Type == ConnAck || p.Type == SubAck || p.Type == UnsubAck) { // their codes are translated
			return
		}
		if again, err := read(string(Append(nil, &p, v)), v); err != nil || !reflect.DeepEqual(again, p) {
			t.Fatalf("%+v comes back as %+v, %v", p, again, err)
		}
	})
}
