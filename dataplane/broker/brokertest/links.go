package brokertest

import (
	"log/slog"
	"testing"
	"time"

	"warren/dataplane/link"
)

// Cookie is the cluster cookie of the links that NewLink makes.
const Cookie = "the cookie of the tests"

// NewLink makes the links of one node in its first incarnation, which listens on the loopback interface, until the test ends.
func NewLink(t testing.TB, node string) *link.Transport {
	t.Helper()
	l, err := link.New(link.Config{
		Addr: "127.0.0.1:0", Node: node, Cookie: []byte(Cookie), Log: slog.New(slog.DiscardHandler),
		Hello: func() link.Hello { return link.Hello{Cluster: "c", Node: node, Incarnation: 1} },
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	return l
}

// Connect starts the links of nodes, and returns when each is linked to all others.
func Connect(t testing.TB, nodes ...*link.Transport) {
	t.Helper()
	var peers []link.Peer
	for _, l := range nodes {
		peers = append(peers, link.Peer{Node: l.Node(), Addr: l.Addr().String()})
	}
	for _, l := range nodes {
		l.SetPeers(peers)
		l.Start()
	}
	for _, l := range nodes {
		Until(t, "the links of "+l.Node(), func() bool { return len(l.Connected()) == len(nodes)-1 })
	}
}

// Until polls a condition every few milliseconds until it holds. The test fails if that takes more than 20 seconds.
func Until(t testing.TB, what string, holds func() bool) {
	t.Helper()
	for end := time.Now().Add(20 * time.Second); !holds(); time.Sleep(2 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatalf("waited in vain for %s", what)
		}
	}
}
