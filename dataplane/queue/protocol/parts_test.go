package protocol

import (
	"bytes"
	"slices"
	"testing"

	"warren/dataplane/message"
)

func TestPartsAreTheSameBytes(t *testing.T) {
	big := message.Message{RoutingKey: "k", Body: bytes.Repeat([]byte{7}, message.ZeroCopyThreshold)}
	small := message.Message{Body: []byte("small")}
	deliver := &Deliver{Items: []DeliverItem{{Message: small}, {Message: big}, {Message: small}}}
	withBodies := []Message{&Publish{Items: []PublishItem{{Message: small}, {Message: big}}}, deliver, &Reply{Get: deliver}}
	for i, m := range append(withBodies, samples()...) {
		parts := Parts([]byte{9}, m)
		if got, want := slices.Concat(parts...), Append([]byte{9}, m); !bytes.Equal(got, want) {
			t.Errorf("%T: %x, want %x", m, got, want)
		}
		if i < len(withBodies) && (len(parts) != 3 || &parts[1][0] != &big.Body[0]) {
			t.Errorf("%T: %d parts, or the large body was copied", m, len(parts))
		}
	}
}
