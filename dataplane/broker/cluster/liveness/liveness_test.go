package liveness

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"warren/dataplane/broker/brokertest"
	"warren/dataplane/link"
	"warren/metadata/detector"
	"warren/metadata/state"
)

// node is a node whose detector notes what it is told.
type node struct {
	*Peers
	name  string
	links *link.Transport
	told  chan string
	log   lines
}

// lines are those of a log.
type lines chan string

func (l lines) Write(line []byte) (int, error) {
	l <- string(line)
	return len(line), nil
}

func (n *node) HandleHeartbeat(from string, payload []byte) {
	n.told <- from + " says " + string(payload)
}
func (n *node) HandleReport(of state.NodeIncarnation) {
	n.told <- fmt.Sprintf("link to %s/%d ended", of.Node, of.Incarnation)
}

func (n *node) LinkEnded(node string, incarnation uint64) {
	n.told <- fmt.Sprintf("own link to %s/%d ended", node, incarnation)
}
func (n *node) ProcessEnded(node string, incarnation uint64) {
	n.told <- fmt.Sprintf("process %s/%d ended", node, incarnation)
}
func (n *node) HandleAskDial(ctx context.Context, node string) detector.DialResult {
	return n.Dial(ctx, node)
}
func (n *node) HandleAskEnded(_ context.Context, of state.NodeIncarnation) bool {
	return of == state.NodeIncarnation{Node: "x", Incarnation: 7}
}

// watcher tells the node's part of its links.
type watcher struct{ *node }

func (watcher) LinkRoom(link.PeerID, link.Flow, int) {}

func (n *node) expect(t *testing.T, want string) {
	t.Helper()
	select {
	case got := <-n.told:
		if got != want {
			t.Errorf("%s was told %q, want %q", n.name, got, want)
		}
	case <-time.After(20 * time.Second):
		t.Fatalf("%s waited in vain for %q", n.name, want)
	}
}

// cluster links nodes called a, b, …; gone is the address of one that nobody listens at.
func cluster(t *testing.T, names ...string) (nodes []*node) {
	addresses := map[string]string{"gone": "127.0.0.1:1"}
	var links []*link.Transport
	for _, name := range names {
		n := &node{name: name, links: brokertest.NewLink(t, name), told: make(chan string, 100), log: make(lines, 1000)}
		addresses[name] = n.links.Addr().String()
		n.Peers = New(Config{
			Self: name, Incarnation: func() uint64 { return 1 }, Log: slog.New(slog.NewTextHandler(n.log, &slog.HandlerOptions{Level: slog.LevelDebug})), Links: n.links,
			Address: func(node string) string { return addresses[node] },
		})
		n.Serve(n)
		n.links.Watch(watcher{n})
		t.Cleanup(n.Close)
		nodes, links = append(nodes, n), append(links, n.links)
	}
	brokertest.Connect(t, links...)
	return nodes
}

// What one detector sends, the other is told.
func TestMessages(t *testing.T) {
	nodes := cluster(t, "a", "b")
	a, b := nodes[0], nodes[1]
	a.SendHeartbeat("b", []byte("hello"))
	b.expect(t, "a says hello")
	a.Report("b", state.NodeIncarnation{Node: "x", Incarnation: 300})
	b.expect(t, "link to x/300 ended")
	for node, want := range map[string]detector.DialResult{"b": detector.Accepted, "gone": detector.Refused, "unknown": detector.NoAnswer} {
		if got := a.Dial(t.Context(), node); got != want {
			t.Errorf("dialled %s: %v, want %v", node, got, want)
		}
		if got, err := a.AskDial(t.Context(), "b", node); got != want || err != nil {
			t.Errorf("b dialled %s: %v, %v, want %v", node, got, err, want)
		}
	}
	for place, want := range map[state.NodeIncarnation]bool{{Node: "x", Incarnation: 7}: true, {Node: "x", Incarnation: 8}: false} {
		if ended, err := a.AskEnded(t.Context(), "b", place); ended != want || err != nil {
			t.Errorf("%v has ended: %v, %v", place, ended, err)
		}
	}
	if _, err := a.AskDial(t.Context(), "nobody", "b"); err == nil {
		t.Error("a node that is not linked answers")
	}
	if _, err := a.AskEnded(t.Context(), "nobody", state.NodeIncarnation{}); err == nil {
		t.Error("a node that is not linked answers")
	}
	if _, err := a.links.Call(t.Context(), "b", callEnded, nil); err == nil || !strings.Contains(err.Error(), "incarnation is missing") {
		t.Errorf("a question without a place: %v", err)
	}
}

// The detector is told of links that may have ended because the peer did, and of no others.
func TestLinkEnds(t *testing.T) {
	nodes := cluster(t, "a", "b")
	a, b := nodes[0], nodes[1]
	for cause, told := range map[link.CauseKind]bool{
		link.CauseLost: true, link.CauseGoodbye: true, link.CauseTimeout: false, link.CauseLocal: false, link.CauseReplaced: false,
		link.CauseProtocol: false, link.CauseReset: false,
	} {
		a.LinkDown(link.PeerID{Node: "x", Incarnation: 3}, link.Cause{Kind: cause})
		if told {
			a.expect(t, "own link to x/3 ended")
		} else if len(a.told) > 0 {
			t.Errorf("%v: the detector is told %q", cause, <-a.told)
		}
	}
	for _, n := range nodes {
		for line := range n.log { // the proof of b's end needs a connection of its own
			if strings.Contains(line, "lifeline established") {
				break
			}
		}
	}
	if err := b.links.Close(); err != nil { // as the end of the process does, and without the goodbye of Close
		t.Fatal(err)
	}
	first, second := <-a.told, <-a.told
	if got := []string{first, second}; !slices.Contains(got, "own link to b/1 ended") || !slices.Contains(got, "process b/1 ended") {
		t.Errorf("told %q", got)
	}
}
