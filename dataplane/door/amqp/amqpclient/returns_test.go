package amqpclient

import (
	"slices"
	"testing"

	"warren/dataplane/message"
	"warren/dataplane/message/property"
)

// withHeaders is a message that has these headers in this order, each with the value 1.
func withHeaders(names ...string) Content {
	m := message.Message{Properties: []byte{0, 0}}
	for _, name := range names {
		m = property.WithIntegerHeader(m, name, 1)
	}
	return Content{RoutingKey: "k", Properties: m.Properties, Body: []byte("m")}
}

func TestReturnMarksEveryPublishThatItMayStandFor(t *testing.T) {
	sent := []Content{withHeaders("b", "a"), withHeaders("a", "b"), withHeaders("a", "b", "BCC"), withHeaders("a"), withHeaders()}
	for name, c := range map[string]struct {
		returned Content
		want     []bool
	}{
		"reordered headers":     {withHeaders("a", "b"), []bool{true, true, true, false, false}},
		"the broker's stamps":   {withHeaders("timestamp_in_ms", "x-routed-by"), []bool{false, false, false, false, true}},
		"headers of no publish": {withHeaders("c"), []bool{true, true, true, true, true}},
	} {
		ch := &Channel{}
		for _, content := range sent {
			ch.sent = append(ch.sent, unconfirmed{content: content})
		}
		ch.noteReturn(c.returned)
		var got []bool
		for _, s := range ch.sent {
			got = append(got, s.returned)
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: marked are %v, want %v", name, got, c.want)
		}
	}
}
