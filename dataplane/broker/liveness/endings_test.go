package liveness

import (
	"bytes"
	"context"
	"math"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"warren/dataplane/broker/brokertest"
	"warren/dataplane/link"
	"warren/metadata/detector"
	"warren/metadata/state"
)

// What a node knows of how it heard x/5 end. Only signs of that very incarnation count.
func TestEndings(t *testing.T) {
	for _, tc := range []struct {
		name       string
		link       uint64
		cause      link.CauseKind
		dead       []uint64
		all, known bool
	}{
		{"an earlier one said goodbye", 4, link.CauseGoodbye, nil, false, false},
		{"a later one said goodbye", 6, link.CauseGoodbye, []uint64{5}, false, true},
		{"dead, but its link may still bring something", 4, link.CauseLost, []uint64{5}, false, false},
		{"an earlier one is dead", 5, link.CauseLost, []uint64{4}, false, false},
		{"old news after new", 5, link.CauseLost, []uint64{5, 4}, true, true},
		{"cut off before it died", 5, link.CauseTimeout, []uint64{5}, false, true},
	} {
		e := newEndings(time.Second)
		e.linkDown(link.PeerID{Node: "x", Incarnation: tc.link}, tc.cause)
		e.processEnded("another", 5)
		for _, incarnation := range tc.dead {
			e.processEnded("x", incarnation)
		}
		if all, known, _ := e.look(state.Place{Node: "x", Incarnation: 5}); all != tc.all || known != tc.known {
			t.Errorf("%s: heard all %v, known %v", tc.name, all, known)
		}
	}
}

// The two signs of a crash come in any order. The answer follows the second at once, and is no if that is late.
func TestHeardAllWaitsForBothSigns(t *testing.T) {
	const ms = time.Millisecond
	links := brokertest.NewLink(t, "a")
	for _, after := range []struct{ link, process time.Duration }{{10 * ms, 20 * ms}, {20 * ms, 10 * ms}, {10 * ms, heardWait + ms}} {
		synctest.Test(t, func(t *testing.T) {
			p, began, last := New(Config{Links: links}), time.Now(), max(after.link, after.process)
			time.AfterFunc(after.link, func() { p.endings.linkDown(link.PeerID{Node: "x", Incarnation: 5}, link.CauseLost) })
			time.AfterFunc(after.process, func() { p.endings.processEnded("x", 5) })
			all := p.heardAll(t.Context(), state.Place{Node: "x", Incarnation: 5})
			if all != (last < heardWait) || time.Since(began) != min(last, heardWait) {
				t.Errorf("%+v: %v after %v", after, all, time.Since(began))
			}
		})
	}
}

// An answer that cannot be understood is never a proof of death.
func TestStrangeAnswers(t *testing.T) {
	for _, said := range [][]byte{nil, {1, 1}} {
		here, there := brokertest.NewLink(t, "a"), brokertest.NewLink(t, "b")
		for _, call := range []string{callDial, callEnded, callHeardAll} {
			there.HandleCall(call, func(context.Context, link.PeerID, []byte) ([]byte, error) { return said, nil })
		}
		brokertest.Connect(t, here, there)
		p, x := New(Config{Links: here}), state.Place{Node: "x", Incarnation: 1}
		if verdict, err := p.AskDial(t.Context(), "b", "x"); verdict != detector.NoAnswer || err == nil {
			t.Errorf("%v is the verdict %v, %v", said, verdict, err)
		}
		if ended, _ := p.AskEnded(t.Context(), "b", x); ended || p.HeardAll(t.Context(), "b", x) || p.HeardAll(t.Context(), "nobody", x) {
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

// A working link vouches for the incarnation at its other end, and for no other.
func TestHeardAllOfALinkedNode(t *testing.T) {
	a := cluster(t, "a", "b")[0]
	brokertest.Until(t, "b is heard", func() bool { return a.heardAll(t.Context(), state.Place{Node: "b", Incarnation: 1}) })
	if a.heardAll(t.Context(), state.Place{Node: "b", Incarnation: 2}) {
		t.Error("a link to another incarnation counts")
	}
}

// During an upgrade a peer may know neither question. That does not mark all messages as redelivered at each failover.
func TestHeardAllWithAnOlderPeer(t *testing.T) {
	links := brokertest.NewLink(t, "a")
	brokertest.Connect(t, links, brokertest.NewLink(t, "old"))
	p, old := New(Config{Self: "a", Links: links}), state.Place{Node: "old", Incarnation: 1}
	brokertest.Until(t, "its refusal counts as yes", func() bool { return p.HeardAll(t.Context(), "old", old) })
	brokertest.Until(t, "its refusal shows that the link works", func() bool { return p.heardAll(t.Context(), old) })
	if p.HeardAll(t.Context(), "unlinked", old) {
		t.Error("silence counts as yes")
	}
}

// Whatever arrives is refused, or is a place that means the same when it is passed on.
func FuzzPlace(f *testing.F) {
	f.Add(appendPlace(state.Place{Node: "rabbit@a", Incarnation: math.MaxUint64}))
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
