package liveness

import (
	"bytes"
	"context"
	"math"
	"strings"
	"testing"

	"warren/dataplane/broker/brokertest"
	"warren/dataplane/link"
	"warren/metadata/detector"
	"warren/metadata/state"
)

// An answer that cannot be understood is never a proof of death.
func TestStrangeAnswers(t *testing.T) {
	for _, said := range [][]byte{nil, {1, 1}} {
		here, there := brokertest.NewLink(t, "a"), brokertest.NewLink(t, "b")
		for _, call := range []string{callDial, callEnded} {
			there.HandleCall(call, func(context.Context, link.PeerID, []byte) ([]byte, error) { return said, nil })
		}
		brokertest.Connect(t, here, there)
		p, x := New(Config{Links: here}), state.NodeIncarnation{Node: "x", Incarnation: 1}
		if verdict, err := p.AskDial(t.Context(), "b", "x"); verdict != detector.NoAnswer || err == nil {
			t.Errorf("%v is the verdict %v, %v", said, verdict, err)
		}
		if ended, _ := p.AskEnded(t.Context(), "b", x); ended {
			t.Errorf("%v counts as yes", said)
		}
	}
}

// A report that cannot be read accuses nobody, and the link goes on with one as every version writes it.
func TestUnreadableReports(t *testing.T) {
	nodes := cluster(t, "a", "b")
	for _, body := range []string{"", "\x80", strings.Repeat("\xff", 11) + "x", "\xac\x02x"} {
		if err := nodes[0].links.Send("b", FrameReport, []byte(body)); err != nil {
			t.Fatal(err)
		}
	}
	nodes[1].expect(t, "link to x/300 ended")
}

// Whatever arrives is refused, or is a place that means the same when it is passed on.
func FuzzPlace(f *testing.F) {
	f.Add(appendPlace(state.NodeIncarnation{Node: "rabbit@a", Incarnation: math.MaxUint64}))
	f.Add(bytes.Repeat([]byte{0xff}, 11))
	f.Add([]byte{0x80})
	f.Fuzz(func(t *testing.T, body []byte) {
		place, err := readPlace(body)
		if err != nil {
			return
		}
		if again, err := readPlace(appendPlace(place)); again != place || err != nil {
			t.Errorf("%+v comes back as %+v, %v", place, again, err)
		}
	})
}
