package relay

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"math"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"warren/dataplane/broker/brokertest"
	"warren/dataplane/broker/queues/queuehost"
	"warren/dataplane/link"
	"warren/dataplane/message"
	"warren/dataplane/queue/protocol"
	"warren/dataplane/storage/backingqueue"
)

// node is a node whose queues and clients note what they are told.
type node struct {
	*Endpoint
	links          *link.Transport
	holdsRequested chan string
	absent         atomic.Bool

	reading sync.Mutex // held: what arrives waits, and so does its link
}

func (n *node) note(format string, args ...any) {
	n.reading.Lock()
	defer n.reading.Unlock()
	n.holdsRequested <- fmt.Sprintf(format, args...)
}

// masters and proxies are the two halves of a queue on a node.
type (
	masters struct{ *node }
	proxies struct{ *node }
)

func (n masters) Deliver(from protocol.NodeID, id backingqueue.ID, m protocol.Message) {
	n.note("master %d: %T from %s", id, m, from.Name)
}
func (n masters) LinkRoom(to protocol.NodeID, id backingqueue.ID, room int64) {
	n.note("master %d: room %v to %s", id, room > 0, to.Name)
}
func (n masters) SyncRoom(to protocol.NodeID, id backingqueue.ID) {
	n.note("synchronisation %d: room to %s", id, to.Name)
}
func (n proxies) Receive(from protocol.NodeID, id backingqueue.ID, m protocol.Message) {
	n.note("proxy %d: %T from %s", id, m, from.Name)
}
func (n proxies) LinkRoom(to protocol.NodeID, id backingqueue.ID, room int64) {
	n.note("proxy %d: room %v to %s", id, room > 0, to.Name)
}
func (n *node) TakeReply(m *message.Message) bool {
	n.note("reply to %s: %s", m.RoutingKey, m.Body)
	return true
}
func (n *node) AwaitsReplies(name string) bool { return name == "amq.rabbitmq.reply-to.x" }

func (n *node) expect(t *testing.T, want string) {
	t.Helper()
	select {
	case got := <-n.holdsRequested:
		if got != want {
			t.Errorf("%s was told %q, want %q", n.Self.Name, got, want)
		}
	case <-time.After(20 * time.Second):
		t.Fatalf("%s waited in vain for %q", n.Self.Name, want)
	}
}

// watcher passes on what a node tells its relay.
type watcher struct{ *Relay }

func (watcher) LinkUp(link.PeerID)                     {}
func (w watcher) LinkDown(p link.PeerID, _ link.Cause) { w.Relay.LinkDown(p) }

func pair(t *testing.T) (a, b *node) {
	newNode := func(name string) *node {
		n := &node{links: brokertest.NewLink(t, name), holdsRequested: make(chan string, 100)}
		r := New(slog.New(slog.DiscardHandler), n.links, func() *Endpoint {
			if n.absent.Load() {
				return nil
			}
			return n.Endpoint
		})
		n.Endpoint = &Endpoint{Self: protocol.NodeID{Name: name, Incarnation: 1}, Masters: masters{n}, Proxies: proxies{n}, Replies: n, Relay: r}
		n.links.Watch(watcher{r})
		return n
	}
	a, b = newNode("a"), newNode("b")
	brokertest.Connect(t, a.links, b.links)
	return a, b
}

// A message reaches the other half of its queue, on whichever node that is.
func TestQueueMessages(t *testing.T) {
	a, b := pair(t)
	m := &protocol.Hello{}
	if room := a.ToMaster(a.Self, 7, m, false); room != math.MaxInt64 {
		t.Errorf("room for %d bytes on the same node", room)
	}
	a.expect(t, "master 7: *protocol.Hello from a")
	a.ToProxy(a.Self, 7, m)
	a.expect(t, "proxy 7: *protocol.Hello from a")
	a.ToMaster(b.Self, 8, &protocol.CloseOrigin{}, true) // the next message takes this one along
	if room := a.ToMaster(b.Self, 8, m, false); room <= 0 || room == math.MaxInt64 {
		t.Errorf("room for %d bytes on a link", room)
	}
	b.expect(t, "master 8: *protocol.CloseOrigin from a")
	b.expect(t, "master 8: *protocol.Hello from a")
	a.ToProxy(b.Self, 9, m)
	b.expect(t, "proxy 9: *protocol.Hello from a")
}

// Who filled a flow is told when it has room again, and nobody else.
func TestRoom(t *testing.T) {
	a, b := pair(t)
	toMaster := func(to protocol.NodeID, queue backingqueue.ID, m protocol.Message) int64 {
		return a.ToMaster(to, queue, m, false)
	}
	for _, tc := range []struct {
		send func(protocol.NodeID, backingqueue.ID, protocol.Message) int64
		want string
	}{{toMaster, "proxy 7: room true to b"}, {a.ToProxy, "master 7: room true to b"}} {
		b.reading.Lock()
		for room := int64(1); room > 0; {
			room = tc.send(b.Self, 7, &protocol.Publish{Items: []protocol.PublishItem{{Message: message.Message{Body: make([]byte, 64<<10)}}}})
		}
		go func() {
			for range b.holdsRequested {
			}
		}()
		b.reading.Unlock()
		a.expect(t, tc.want)
	}
	for lane, want := range map[uint8]string{queuehost.LaneSync: "synchronisation 7: room to b"} {
		a.Relay.LinkRoom(link.PeerID{Node: "b", Incarnation: 1}, link.Flow{Queue: 7, Lane: lane}, 1)
		a.expect(t, want)
	}
}

// A frame that cannot be read ends its link, and both halves begin anew.
func TestUnreadableFrames(t *testing.T) {
	a, b := pair(t)
	for _, frame := range [][]byte{{}, {7, 0xff}} {
		before, _ := b.links.Peer("a")
		if err := a.links.Send("b", FrameToMaster, frame); err != nil {
			t.Fatal(err)
		}
		brokertest.Until(t, "a new link", func() bool {
			now, up := b.links.Peer("a")
			return up && now.ID != before.ID
		})
		brokertest.Until(t, "a new link at the other end", func() bool { return len(a.links.Connected()) == 1 })
	}
}

// A node that takes no part in its cluster drops what comes, and knows no clients.
func TestAbsent(t *testing.T) {
	a, b := pair(t)
	if !a.Relay.AwaitsReplies(t.Context(), "b", "amq.rabbitmq.reply-to.x") || a.Relay.AwaitsReplies(t.Context(), "b", "amq.rabbitmq.reply-to.y") {
		t.Error("of the clients of b, x alone awaits replies")
	}
	b.absent.Store(true)
	a.ToMaster(b.Self, 7, &protocol.Hello{}, false)
	if a.Relay.AwaitsReplies(t.Context(), "b", "amq.rabbitmq.reply-to.x") {
		t.Error("a client of a node that is absent awaits replies")
	}
	if len(b.holdsRequested) > 0 {
		t.Errorf("told %q", <-b.holdsRequested)
	}
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	if !a.Relay.AwaitsReplies(ended, "b", "amq.rabbitmq.reply-to.y") {
		t.Error("a node that does not answer counts as one without the client")
	}
}

// Publishers of replies wait while the link to their receiver is full, and continue when it has room or has ended.
func TestRepliesWaitForTheLink(t *testing.T) {
	a, b := pair(t)
	if ok, _ := a.Relay.SendReply("b", &message.Message{RoutingKey: "x", Body: []byte("hello")}); !ok {
		t.Error("a reply was not sent")
	}
	b.expect(t, "reply to x: hello")
	go func() {
		for range b.holdsRequested {
		}
	}()
	fill := func(receiver string) <-chan struct{} {
		t.Helper()
		for range 10_000 {
			ok, wait := a.Relay.SendReply("b", &message.Message{RoutingKey: receiver, Body: make([]byte, 64<<10)})
			if !ok {
				t.Fatal("a reply was not sent")
			}
			if wait != nil {
				return wait
			}
		}
		t.Fatal("the link is never full")
		return nil
	}
	await := func(what string, c <-chan struct{}) {
		t.Helper()
		select {
		case <-c:
		case <-time.After(20 * time.Second):
			t.Fatalf("waited in vain for %s", what)
		}
	}
	b.reading.Lock()
	first := fill("x")
	if second := fill("y"); first == second {
		t.Error("one receiver's replies wait for another's")
	}
	b.reading.Unlock()
	await("room", first)

	b.reading.Lock()
	info, _ := a.links.Peer("b")
	ended := fill("z")
	a.Relay.LinkDown(link.PeerID{Node: "c", Incarnation: 1})
	select {
	case <-ended:
		t.Error("the end of another link lets a publisher continue")
	default:
	}
	a.Relay.LinkDown(info.ID)
	await("the end of the link, as its watcher is told it", ended)
	last := fill("x")
	a.links.Reset("b")
	b.reading.Unlock()
	await("the link's end", last)
	if ok, _ := a.Relay.SendReply("nobody", &message.Message{}); ok {
		t.Error("sent to a node that is not linked")
	}
}

// A link may get room between two incarnations, when there is nobody to tell.
func TestRoomWithoutAnIncarnation(t *testing.T) {
	a, _ := pair(t)
	a.absent.Store(true)
	for lane := range uint8(4) {
		a.Relay.LinkRoom(link.PeerID{Node: "b", Incarnation: 1}, link.Flow{Queue: 7, Lane: lane}, 100)
	}
	if len(a.holdsRequested) > 0 {
		t.Error(<-a.holdsRequested)
	}
}

// Only a clear no makes a reply address count as gone.
func TestUnclearAnswersAboutReplies(t *testing.T) {
	here, there := brokertest.NewLink(t, "a"), brokertest.NewLink(t, "b")
	r := New(slog.New(slog.DiscardHandler), here, func() *Endpoint { return nil })
	there.HandleCall(callReplies, func(_ context.Context, _ link.PeerID, name []byte) ([]byte, error) { return name, nil })
	brokertest.Connect(t, here, there)
	for _, answer := range []string{"", "\x00\x00"} {
		if !r.AwaitsReplies(t.Context(), "b", answer) {
			t.Errorf("%q counts as no", answer)
		}
	}
}

// A queue ID that overflows ends the link, not the node.
func TestOverlongQueueID(t *testing.T) {
	a, _ := pair(t)
	a.Relay.take(link.PeerID{Node: "b"}, bytes.Repeat([]byte{0xff}, 12), func(*Endpoint, protocol.NodeID, backingqueue.ID, protocol.Message) {
		t.Error("the frame was handed on")
	})
}
