package broker

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"warren/dataplane/broker/brokertest"
	"warren/dataplane/broker/clients"
	"warren/dataplane/broker/cluster/events"
	"warren/dataplane/link"
	"warren/metadata/state"
)

// Operators list and close the clients of all nodes through one, and learn when a node does not answer.
func TestClientsOfOtherNodes(t *testing.T) {
	inCluster(t, 3, "", func(t *testing.T, n []*member) {
		c := n[1].client()
		n[2].client()
		list := func(want, wantSilent int) {
			t.Helper()
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			rows := 0
			silent, err := n[0].Clients.List(ctx, clients.Connections, "", func(clients.Client) error { rows++; return nil })
			if rows != want || silent != wantSilent || err != nil {
				t.Errorf("%d clients, %d silent nodes, %v", rows, silent, err)
			}
		}
		list(2, 0)
		n[2].cutOff()
		list(1, 1)
		until(t, "it is down", func() bool { return !n[0].sees(n[2]).Status.Up() })
		list(1, 0)
		n[0].Clients.Close(t.Context(), clients.Selection{User: "guest", Reason: "lunch"}, "rabbit@b")
		fails(t, next(t, c.closed), "lunch")
	})
}

// The hooks of the operators' side get the right node, and only tools with the cookie get that far.
func TestOperatorsReachNodes(t *testing.T) {
	withComputers(t, 2, "", func(t *testing.T, n []*member) {
		n[1].config.Admin = func(n *Node, c net.Conn) { fmt.Fprint(c, n.cfg.Node); _ = c.Close() }
		n[1].config.Answer = func(_ context.Context, n *Node, request []byte) ([]byte, error) {
			return fmt.Appendf(nil, "%s? %s", request, n.cfg.Node), nil
		}
		startAll(n...)
		if answer, err := n[0].AskPeer(t.Context(), "rabbit@b", []byte("who")); string(answer) != "who? rabbit@b" {
			t.Errorf("%q, %v", answer, err)
		}
		if _, err := n[1].AskPeer(t.Context(), "rabbit@a", nil); !errors.Is(err, link.ErrUnknownMethod) {
			t.Errorf("a node without the hook: %v", err)
		}
		for cookie, want := range map[string]string{brokertest.Cookie: "rabbit@b", "the cookie of somebody else": ""} {
			var said []byte
			conn, err := link.Dialer(n[0].Dial).Authenticated(t.Context(), "b:25672", link.ProtoAdmin, []byte(cookie), nil)
			if err == nil {
				said, err = io.ReadAll(conn)
				_ = conn.Close()
			}
			if string(said) != want {
				t.Errorf("with %s: %q, %v", cookie, said, err)
			}
		}
	})
}

// Who watches a node sees its clients, and the changes of the whole cluster in their order.
func TestEventsOfTheCluster(t *testing.T) {
	inCluster(t, 3, "", func(t *testing.T, n []*member) {
		seen, stream := make(chan string, 1000), n[1].Events
		go func() { _ = stream.Watch(t.Context(), func(e events.Event) error { seen <- e.Name; return nil }) }()
		synctest.Wait()
		n[1].client()
		n[0].client().declare("ha", nil)
		n[0].awaitMirrors("ha", 2)
		stopAll(n[0])
		for _, want := range []string{"connection.created", "queue.created", "queue.promoted", "node.down"} {
			for next(t, seen) != want {
			}
		}
	})
}

// Observe is told of a change again when the node finds it in its log, with the index and the time that it had.
func TestObserveReplays(t *testing.T) {
	withComputers(t, 1, "", func(t *testing.T, n []*member) {
		created := make(chan string, 10)
		n[0].config.Observe = func(index uint64, at time.Time, changes []state.Change) {
			if slices.ContainsFunc(changes, func(c state.Change) bool { return c.Kind == state.QueueCreated }) {
				created <- fmt.Sprint(index, at.Unix())
			}
		}
		startAll(n...)
		n[0].client().declare("q", nil)
		stopAll(n...)
		time.Sleep(time.Hour)
		startAll(n...)
		if first, again := next(t, created), next(t, created); first != again {
			t.Errorf("told %s, and then %s", first, again)
		}
	})
}
