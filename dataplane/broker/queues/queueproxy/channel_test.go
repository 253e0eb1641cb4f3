package queueproxy

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"warren/dataplane/broker/brokertest"
	"warren/dataplane/door"
	"warren/dataplane/message"
	"warren/dataplane/message/field"
	"warren/dataplane/origin"
	"warren/dataplane/queue/protocol"
	"warren/dataplane/storage/backingqueue"
	"warren/metadata/state"
)

// rig is the proxies of one node, before real queue processes.
type rig struct {
	t      *testing.T
	meta   *brokertest.Metadata
	queues *brokertest.Queues
	table  *Table
	linked atomic.Bool // to the other node
}

func newRig(t *testing.T, nodes ...string) *rig {
	r := &rig{t: t, meta: brokertest.NewMetadata(t, nodes...)}
	r.queues = brokertest.NewQueues(r.meta, func(from protocol.NodeID, id backingqueue.ID, m protocol.Message) {
		if from == self || r.linked.Load() {
			r.table.Receive(from, id, m)
		}
	})
	ctx, cancel := context.WithCancel(context.Background())
	t.Cleanup(cancel)
	var tasks sync.WaitGroup
	t.Cleanup(tasks.Wait)
	r.table = New(ctx, Config{Self: self, Node: r.queues, Go: func(f func()) { tasks.Go(f) }})
	r.meta.Follow(func(_ uint64, changes []state.Change) {
		for _, c := range changes {
			switch c.Kind {
			case state.QueueCreated, state.QueueChanged:
				r.table.QueueChanged(c.Queue)
			case state.QueueDeleted:
				r.table.QueueDeleted(backingqueue.ID(c.OldQueue.ID))
			}
		}
	})
	return r
}

var self = protocol.NodeID{Name: brokertest.Self, Incarnation: 1}

func (r *rig) queue(name string) (uint64, *Proxy) {
	r.t.Helper()
	id := r.meta.Must(&state.DeclareQueue{Vhost: "/", Name: name, Durable: true, Node: brokertest.Self}).Queue
	return id, r.table.Proxy(backingqueue.ID(id))
}

// client is a Receiver that notes what it is told.
type client struct {
	mu   sync.Mutex
	news *sync.Cond
	told []string
	got  []origin.Delivery
}

func newClient() *client {
	c := &client{}
	c.news = sync.NewCond(&c.mu)
	return c
}

func (c *client) note(format string, args ...any) {
	c.told = append(c.told, fmt.Sprintf(format, args...))
	c.news.Broadcast()
}

func (c *client) Confirm(seqs []uint64, ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, seq := range seqs {
		c.note("%d %t", seq, ok)
	}
}

func (c *client) Deliver(_ *Proxy, ds []origin.Delivery) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, d := range ds {
		c.got = append(c.got, d)
		c.note("%s: %s", d.Tag, d.Message.Body)
	}
}

func (c *client) ConsumerCancelled(tag string, _ bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.note("%s cancelled", tag)
}

// await waits until the client was told these things, in any order, and nothing else.
func (c *client) await(t *testing.T, want ...string) {
	t.Helper()
	c.mu.Lock()
	defer c.mu.Unlock()
	for len(c.told) < len(want) {
		c.news.Wait()
	}
	slices.Sort(c.told)
	slices.Sort(want)
	if !slices.Equal(c.told, want) {
		t.Fatalf("told %q, want %q", c.told, want)
	}
	c.told = nil
}

// silent fails if the client was told something. What could have told it has been waited for.
func (c *client) silent(t *testing.T, when string) {
	t.Helper()
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.told) > 0 {
		t.Fatalf("%s: told %q", when, c.told)
	}
}

func text(s string) message.Message { return message.Message{Body: []byte(s)} }

// Whoever publishes to several queues is told that it is safe only when each has the message.
func TestConfirmWaitsForEveryQueue(t *testing.T) {
	r, c := newRig(t), newClient()
	_, a := r.queue("a")
	slow, b := r.queue("b")
	slower, d := r.queue("d")
	r.queues.Hold(slow)
	r.queues.Hold(slower)
	ch := r.table.NewChannel(origin.Channel{Connection: 1, Channel: 1}, c)
	ch.Publish([]*Proxy{a, b, d}, 1, text("to three"))
	ch.Publish([]*Proxy{a}, 2, text("to one"))
	ch.Publish([]*Proxy{a, b}, 0, text("nobody waits for it"))
	ch.Flush()
	c.await(t, "2 true") // a has answered for the first as well
	r.queues.Release(slower)
	c.silent(t, "one of three queues has not answered")
	r.queues.Release(slow)
	c.await(t, "1 true")
}

// If one of several queues does not take a message, the publisher is told that it is not safe, whatever the others say, and once.
func TestOneRefusalRefuses(t *testing.T) {
	r, c := newRig(t), newClient()
	args, err := field.AppendTable(nil, door.Table{"x-max-length": int32(0), "x-overflow": "reject-publish"})
	if err != nil {
		t.Fatal(err)
	}
	full := r.meta.Must(&state.DeclareQueue{Vhost: "/", Name: "full", Durable: true, Node: brokertest.Self, Arguments: args}).Queue
	slow, b := r.queue("b")
	r.queues.Hold(slow)
	ch := r.table.NewChannel(origin.Channel{Connection: 1, Channel: 1}, c)
	ch.Publish([]*Proxy{r.table.Proxy(backingqueue.ID(full)), b}, 1, text("x"))
	ch.Flush()
	c.silent(t, "b has not answered")
	r.queues.Release(slow)
	c.await(t, "1 false")
}

// A queue that is deleted, before or after it was given a message, does not make the message unsafe, as in RabbitMQ.
func TestDeletedQueuesDoNotRefuse(t *testing.T) {
	for _, deletedFirst := range []bool{true, false} {
		r, c := newRig(t), newClient()
		first, a := r.queue("a")
		slow, b := r.queue("b")
		r.queues.Hold(slow)
		ch := r.table.NewChannel(origin.Channel{Connection: 1, Channel: 1}, c)
		if deletedFirst {
			r.meta.Must(&state.DeleteQueue{Vhost: "/", Name: "a"})
		} else {
			r.queues.Hold(first) // it answers by its end
		}
		ch.Publish([]*Proxy{a, b}, 1, text("x"))
		ch.Flush()
		c.silent(t, "b has not answered")
		r.queues.Release(slow)
		if !deletedFirst {
			r.meta.Must(&state.DeleteQueue{Vhost: "/", Name: "a"})
		}
		c.await(t, "1 true")
	}
}

// A channel whose queue keeps too much is held back, and goes on in order once there is room. Other queues of the same publish are not
// held back.
func TestHeldPublishes(t *testing.T) {
	r, c := newRig(t), newClient()
	slow, a := r.queue("a")
	_, b := r.queue("b")
	r.queues.Hold(slow)
	ch := r.table.NewChannel(origin.Channel{Connection: 1, Channel: 1}, c)
	body := []byte(strings.Repeat("x", 1<<20))
	var wait <-chan struct{}
	seq := uint64(0)
	for wait == nil {
		seq++
		if seq > 100 {
			t.Fatal("a publisher is never held back")
		}
		wait = ch.Publish([]*Proxy{a, b}, seq, message.Message{Body: body})
	}
	ch.Flush()
	select {
	case <-wait:
		t.Fatal("room, though nothing was confirmed")
	default:
	}
	r.queues.Release(slow)
	<-wait
	if next := ch.Publish([]*Proxy{a}, 0, text("on")); next != nil {
		t.Error("held back again without reason")
	}
	ch.Flush()
	var want []string
	for n := range seq {
		want = append(want, fmt.Sprintf("%d true", n+1))
	}
	c.await(t, want...)
	if n := r.queues.Len(slow); n != int(seq)+1 {
		t.Errorf("the slow queue has %d messages of %d", n, seq+1)
	}
	got := newClient()
	reader := r.table.NewChannel(origin.Channel{Connection: 2, Channel: 1}, got)
	for n := range seq + 1 {
		d, _, err := reader.Get(context.Background(), a, true)
		if err != nil || d == nil {
			t.Fatal(d, err)
		}
		if (string(d.Message.Body) == "on") != (n == seq) {
			t.Errorf("message %d of %d is out of order", n+1, seq+1)
		}
	}
}

// A channel that is closed while it is held back loses nothing: Close waits for room.
func TestCloseWaitsForRoom(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, c := newRig(t), newClient()
		slow, q := r.queue("q")
		r.queues.Hold(slow)
		ch := r.table.NewChannel(origin.Channel{Connection: 1, Channel: 1}, c)
		published := 0
		for wait := (<-chan struct{})(nil); wait == nil; published++ {
			wait = ch.Publish([]*Proxy{q}, 0, message.Message{Body: make([]byte, 1<<20)})
		}
		closed := make(chan struct{})
		go func() {
			defer close(closed)
			ch.Close(context.Background())
		}()
		synctest.Wait()
		select {
		case <-closed:
			t.Fatal("the channel has closed while a publish had no room")
		default:
		}
		r.queues.Release(slow)
		<-closed
		synctest.Wait() // the last publishes have been taken, and are still on their way to the master
		if n := r.queues.Len(slow); n != published {
			t.Errorf("%d of %d messages", n, published)
		}
	})
}

// What a closed channel did not settle is back in its place when Close returns.
func TestCloseGivesBack(t *testing.T) {
	r, c := newRig(t), newClient()
	_, q := r.queue("q")
	ctx := context.Background()
	writer := r.table.NewChannel(origin.Channel{Connection: 1, Channel: 1}, c)
	for n := range 4 {
		writer.Publish([]*Proxy{q}, uint64(n+1), text(fmt.Sprint(n)))
	}
	writer.Flush()
	c.await(t, "1 true", "2 true", "3 true", "4 true")

	reader := newClient()
	ch := r.table.NewChannel(origin.Channel{Connection: 2, Channel: 1}, reader)
	if err := ch.Consume(ctx, q, origin.Consume{Tag: "t", Prefetch: 3}); err != nil {
		t.Fatal(err)
	}
	reader.await(t, "t: 0", "t: 1", "t: 2")
	ch.Settle(q, protocol.Acked, []uint64{reader.got[0].ID})
	ch.Settle(q, protocol.Rejected, []uint64{reader.got[1].ID})
	ch.Flush()
	reader.await(t, "t: 3")
	ch.Close(ctx)

	next := r.table.NewChannel(origin.Channel{Connection: 2, Channel: 2}, newClient())
	for _, want := range []string{"2", "3"} {
		d, _, err := next.Get(ctx, q, true)
		if err != nil || d == nil || string(d.Message.Body) != want || !d.Redelivered {
			t.Fatalf("got %+v, %v, want %s redelivered", d, err, want)
		}
	}
	if d, _, err := next.Get(ctx, q, true); d != nil || err != nil {
		t.Errorf("a message that was settled came back: %+v, %v", d, err)
	}
}

func TestConsumerEndsWithItsQueue(t *testing.T) {
	r, c := newRig(t), newClient()
	_, q := r.queue("q")
	ctx := context.Background()
	ch := r.table.NewChannel(origin.Channel{Connection: 1, Channel: 1}, c)
	if err := ch.Consume(ctx, q, origin.Consume{Tag: "t"}); err != nil {
		t.Fatal(err)
	}
	if ch.ConsumerID(q, "t") == 0 || ch.ConsumerID(q, "other") != 0 {
		t.Error("consumer IDs")
	}
	r.meta.Must(&state.DeleteQueue{Vhost: "/", Name: "q"})
	c.await(t, "t cancelled")
	if err := ch.Cancel(ctx, q, "t"); err != nil {
		t.Errorf("cancel after the queue's end: %v", err)
	}
	if _, _, err := ch.Depth(ctx, q); !errors.Is(err, origin.ErrClosed) {
		t.Errorf("depth after the queue's end: %v", err)
	}
	if _, _, err := ch.Depth(ctx, r.table.Proxy(backingqueue.ID(99999))); !errors.Is(err, origin.ErrClosed) {
		t.Errorf("depth of a queue that never was: %v", err)
	}
}

func TestDeletionIsPrepared(t *testing.T) {
	r, c := newRig(t), newClient()
	id, q := r.queue("q")
	ctx := context.Background()
	ch := r.table.NewChannel(origin.Channel{Connection: 1, Channel: 1}, c)
	ch.Publish([]*Proxy{q}, 1, text("x"))
	ch.Flush()
	c.await(t, "1 true")
	if _, err := ch.PrepareDelete(ctx, q, false, true); !errors.Is(err, protocol.ErrNotEmpty) {
		t.Errorf("if-empty: %v", err)
	}
	if n, err := ch.PrepareDelete(ctx, q, true, false); n.Ready != 1 || err != nil {
		t.Errorf("%d, %v", n, err)
	}
	ch.Publish([]*Proxy{q}, 2, text("y"))
	ch.Flush()
	if n := r.queues.Len(id); n != 1 {
		t.Errorf("a queue that is being deleted took a message: %d", n)
	}
	ch.AbortDelete(q)
	c.await(t, "2 true")
	if n, err := ch.Purge(ctx, q); n != 2 || err != nil {
		t.Errorf("purged %d, %v", n, err)
	}
}

// A call ends with its context, or with the node's incarnation; what it brings later goes back.
func TestCallIsAbandoned(t *testing.T) {
	r := newRig(t, "rabbit@b")
	id := r.meta.Must(&state.DeclareQueue{Vhost: "/", Name: "q", Durable: true, Node: "rabbit@b"}).Queue
	q := r.table.Proxy(backingqueue.ID(id)) // its master's node is not linked
	why := errors.New("enough")
	ctx, cancel := context.WithCancelCause(context.Background())
	failed := make(chan error)
	ch := r.table.NewInternalChannel(nil)
	go func() {
		_, _, err := ch.Depth(ctx, q)
		failed <- err
	}()
	cancel(why)
	if err := <-failed; !errors.Is(err, why) {
		t.Errorf("%v", err)
	}
	short, stop := context.WithCancelCause(context.Background())
	stop(why)
	r.table.ctx = short
	if _, _, err := ch.Depth(context.Background(), q); !errors.Is(err, why) {
		t.Errorf("at the incarnation's end: %v", err)
	} else if told, _ := door.AsError(err); told.Code != door.ConnectionForced {
		t.Errorf("at the incarnation's end a client is told %v", told)
	}
}

func TestLinksCarryTheSession(t *testing.T) {
	r, c := newRig(t, "rabbit@b"), newClient()
	id := r.meta.Must(&state.DeclareQueue{Vhost: "/", Name: "q", Durable: true, Node: "rabbit@b"}).Queue
	other := protocol.NodeID{Name: "rabbit@b", Incarnation: 1}
	q := r.table.Proxy(backingqueue.ID(id))
	ch := r.table.NewChannel(origin.Channel{Connection: 1, Channel: 1}, c)
	ch.Publish([]*Proxy{q}, 1, text("x"))
	ch.Flush()
	if n := r.queues.Len(id); n != 0 {
		t.Fatalf("%d messages without a link", n)
	}
	r.linked.Store(true)
	r.table.LinkUp(other)
	c.await(t, "1 true")
	r.linked.Store(false)
	r.table.LinkDown(other)
	ch.Publish([]*Proxy{q}, 2, text("y"))
	ch.Flush()
	if n := r.queues.Len(id); n != 1 {
		t.Errorf("%d messages after the link's end", n)
	}
	id = r.meta.Must(&state.DeclareQueue{Vhost: "/", Name: "later", Durable: true, Node: "rabbit@b"}).Queue
	r.queues.Len(id) // its master has announced itself, in vain
	r.linked.Store(true)
	r.table.LinkUp(other)
	c.await(t, "2 true")
	// A proxy that is made later knows of the link, too.
	ch.Publish([]*Proxy{r.table.Proxy(backingqueue.ID(id))}, 3, text("z"))
	ch.Flush()
	c.await(t, "3 true")
}

// slowNode learns of the metadata later than the queue's master.
type slowNode struct {
	*brokertest.Queues
	mu    sync.Mutex
	knows bool
	sent  chan protocol.Message
}

func (n *slowNode) Queue(id backingqueue.ID) (*state.Queue, bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if !n.knows {
		return nil, false
	}
	return n.Queues.Queue(id)
}

func (n *slowNode) QueueExisted(id backingqueue.ID) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.knows && n.Queues.QueueExisted(id)
}

func (n *slowNode) Send(_ protocol.NodeID, _ backingqueue.ID, m protocol.Message, _ bool) int64 {
	n.sent <- m
	return 1
}

// A master announces itself to every node, perhaps before the node knows the queue: the node must answer all the same, since the master
// waits for it.
func TestReadyBeforeTheMetadata(t *testing.T) {
	r := newRig(t)
	id, _ := r.queue("q")
	q, _ := r.queues.Queue(backingqueue.ID(id))
	n := &slowNode{Queues: r.queues, sent: make(chan protocol.Message, 8)}
	table := New(context.Background(), Config{Self: self, Node: n, Go: func(f func()) { go f() }})
	ready := &protocol.Ready{Header: protocol.Header{Epoch: 1}, Wait: true}
	table.Receive(self, backingqueue.ID(id), ready)
	table.Receive(self, backingqueue.ID(id), &protocol.Confirm{}) // no session can have that
	select {
	case m := <-n.sent:
		t.Fatalf("sent %T about a queue that nobody knows", m)
	default:
	}
	n.mu.Lock()
	n.knows = true
	n.mu.Unlock()
	table.QueueChanged(q)
	select {
	case m := <-n.sent:
		if _, ok := m.(*protocol.Hello); !ok {
			t.Errorf("answered with %T", m)
		}
	case <-time.After(time.Minute):
		t.Error("the master waits in vain")
	}
	if p := table.proxies[backingqueue.ID(id)]; p == nil || len(table.proxies) != 1 {
		t.Errorf("proxies %v", table.proxies)
	}
	// An announcement for a queue that was deleted is forgotten.
	table.Receive(self, backingqueue.ID(1), ready)
	if len(table.pending) != 0 {
		t.Error("announcements of deleted queues are kept")
	}
}

// learningNode learns of the metadata as it is asked whether it had a queue.
type learningNode struct{ *slowNode }

func (n learningNode) QueueExisted(id backingqueue.ID) bool {
	n.knows = true
	return n.slowNode.QueueExisted(id)
}

// A queue that appears while its master's announcement is looked at is not taken for a deleted one.
func TestReadyWithTheMetadata(t *testing.T) {
	r := newRig(t)
	id, _ := r.queue("q")
	n := learningNode{&slowNode{Queues: r.queues, sent: make(chan protocol.Message, 8)}}
	table := New(context.Background(), Config{Self: self, Node: n, Go: func(f func()) { go f() }})
	table.Receive(self, backingqueue.ID(id), &protocol.Ready{Header: protocol.Header{Epoch: 1}, Wait: true})
	if table.find(backingqueue.ID(id)) == nil {
		t.Error("the master waits in vain")
	}
}

func TestLetters(t *testing.T) {
	r := newRig(t)
	id, _ := r.queue("q")
	letter := backingqueue.OriginID{Incarnation: 7, Connection: 1, Channel: 1}
	r.queues.Hold(id)
	r.table.PublishLetter(backingqueue.ID(id), letter, text("dead"), false, false)
	r.queues.Release(id)
	if code := r.queues.Letter(letter); code != 0 {
		t.Errorf("answer %v", code)
	}
	r.table.CloseLetter(backingqueue.ID(id), letter)
	r.table.PublishLetter(backingqueue.ID(99999), letter, text("dead"), false, false)
	if code := r.queues.Letter(letter); code != protocol.ErrDeleted {
		t.Errorf("to a queue that is gone: %v", code)
	}
	r.table.ForgetLetter(backingqueue.ID(99999), letter)
	if n := r.queues.Len(id); n != 1 {
		t.Errorf("%d messages", n)
	}
}

// Channels and queues come and go for months. Nothing of them stays.
func TestNothingIsLeftBehind(t *testing.T) {
	r, c := newRig(t), newClient()
	_, a := r.queue("a")
	_, b := r.queue("b")
	ch := r.table.NewChannel(origin.Channel{Connection: 1, Channel: 1}, c)
	ch.Publish([]*Proxy{a, b}, 0, text("unconfirmed"))
	ch.Publish([]*Proxy{a, b}, 1, text("confirmed"))
	ch.Flush()
	c.await(t, "1 true")
	if _, _, err := ch.Get(t.Context(), a, false); err != nil {
		t.Fatal(err)
	}
	ch.Close(t.Context())
	for name, p := range map[string]*Proxy{"a": a, "b": b} {
		p.do(func(*origin.Attachment) {
			if len(p.channels)+len(p.replies) > 0 {
				t.Errorf("%s keeps %d channels and %d calls", name, len(p.channels), len(p.replies))
			}
		})
		r.meta.Must(&state.DeleteQueue{Vhost: "/", Name: name})
	}
	if len(ch.confirmTallies) > 0 || r.table.find(a.ID()) != nil {
		t.Errorf("%d tallies are left, or the proxy of a deleted queue", len(ch.confirmTallies))
	}
}
