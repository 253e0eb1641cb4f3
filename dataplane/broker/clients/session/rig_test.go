package session

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"

	"warren/dataplane/base/info/traffic"
	"warren/dataplane/broker/brokertest"
	"warren/dataplane/broker/brokertest/nodetest"
	"warren/dataplane/broker/declare"
	"warren/dataplane/door"
	"warren/dataplane/message"
	"warren/dataplane/queue/protocol"
	"warren/metadata/state"
)

// rig is the clients' side of a node, before real metadata and real queue processes.
type rig struct {
	t       *testing.T
	meta    *brokertest.Metadata
	queues  *brokertest.Queues
	service *Service
	calm    chan struct{} // nil: the store has room
	stall   func()        // if set, it stands for the wait of a proposal or a passive declaration

	other *Service // of another node, for replies
	asked int      // how often the other node was asked whether it awaits replies
}

func newRig(t *testing.T) *rig {
	r := &rig{t: t, meta: brokertest.NewMetadata(t, "rabbit@b")}
	ctx, cancel := context.WithCancel(context.Background())
	t.Cleanup(cancel)
	var tasks sync.WaitGroup
	t.Cleanup(tasks.Wait)
	log := slog.New(slog.DiscardHandler)
	n := nodetest.New(ctx, r.meta, tasks.Go)
	r.queues = n.Queues
	cfg := Config{
		Log: log, Self: n.Self, Node: node{r}, Routes: n.Routes, Queues: n.Proxies, Declare: declare.Node{Name: n.Self.Name},
		ConsumerWindow: 2, Traffic: traffic.NewRegistry(),
	}
	r.service = New(cfg)
	cfg.Self = protocol.NodeID{Name: "rabbit@b", Incarnation: 1}
	r.other = New(cfg)
	r.meta.Follow(func(_ uint64, changes []state.Change) {
		for _, c := range changes {
			if c.Kind == state.UsersChanged {
				r.service.UsersChanged()
			}
		}
	})
	return r
}

// node is what the rig's sessions see of their node.
type node struct{ *rig }

func (n node) View(f func(*state.State)) { n.meta.View(f) }
func (n node) Propose(ctx context.Context, cmd state.Command) (state.Result, error) {
	n.AwaitRoute(ctx, state.Route{})
	return n.meta.Propose(ctx, cmd)
}
func (n node) CatchUp(context.Context) error { return nil }

func (n node) Refresh(context.Context) error { return nil }

func (n node) AwaitRoute(context.Context, state.Route) error {
	if n.stall != nil {
		n.stall()
	}
	return nil
}

func (n node) Backpressure() <-chan struct{} { return n.calm }
func (n node) Up(id protocol.NodeID) (up bool) {
	n.meta.View(func(s *state.State) {
		r, known := s.Node(id.Name)
		up = known && r.Status.Up() && r.Incarnation == id.Incarnation
	})
	return up
}
func (n node) to(id protocol.NodeID) *Service {
	if id.Name == brokertest.Self {
		return n.service
	}
	return n.other
}
func (n node) SendReply(to protocol.NodeID, m *message.Message) (bool, <-chan struct{}) {
	n.to(to).TakeReply(m)
	return true, nil
}
func (n node) AwaitsReplies(_ context.Context, to protocol.NodeID, name string) bool {
	n.asked++
	return n.to(to).AwaitsReplies(name)
}

func (r *rig) connect(user string) *Session { return r.connectTo(r.service, user) }

func (r *rig) connectTo(s *Service, user string) *Session {
	r.t.Helper()
	c, err := s.Open(door.ConnectionInfo{User: door.User{Name: user}, VHost: "/"})
	if err != nil {
		r.t.Fatal(err)
	}
	return c
}

// user makes a user with these patterns for configure, write and read.
func (r *rig) user(name, checkConfigure, write, read string) {
	r.t.Helper()
	r.meta.Must(&state.PutUser{User: state.User{Name: name}})
	r.meta.Must(&state.SetPermission{Permission: state.Permission{User: name, Vhost: "/", Configure: checkConfigure, Write: write, Read: read}})
}

// client is a client's channel.
type client struct {
	*channel
	t    *testing.T
	sink *sink
}

func (r *rig) open(s *Session) *client {
	r.t.Helper()
	k := &sink{tokens: map[string]door.Token{}}
	c, err := s.OpenChannel(context.Background(), door.ChannelInfo{Number: 1, ID: uint64(s.Channels() + 1)}, k)
	if err != nil {
		r.t.Fatal(err)
	}
	return &client{c.(*channel), r.t, k}
}

// client opens a connection of guest and a channel.
func (r *rig) client() *client { return r.open(r.connect("guest")) }

func (c *client) declare(name string, args door.Table) {
	c.t.Helper()
	if _, err := c.QueueDeclare(context.Background(), door.QueueDeclare{Name: name, Durable: true, Arguments: args}); err != nil {
		c.t.Fatalf("declare %s: %v", name, err)
	}
}

func (c *client) publish(seq uint64, exchange, key, body string) (wait <-chan struct{}) {
	c.t.Helper()
	wait, err := c.Publish(door.Publish{Seq: seq, Message: message.Message{
		Exchange: exchange, RoutingKey: key, Properties: []byte{0, 0}, Body: []byte(body),
	}})
	if err != nil {
		c.t.Fatalf("publish to %q %q: %v", exchange, key, err)
	}
	return wait
}

func (c *client) consume(queue, tag string, prefetch uint16) {
	c.t.Helper()
	if err := c.Consume(context.Background(), door.Consume{Queue: queue, Tag: tag, Prefetch: prefetch}); err != nil {
		c.t.Fatalf("consume from %s: %v", queue, err)
	}
}

// sink notes what a client is told.
type sink struct {
	mu     sync.Mutex
	told   []string
	tokens map[string]door.Token // by body
}

func (k *sink) note(format string, args ...any) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.told = append(k.told, fmt.Sprintf(format, args...))
}

func (k *sink) Deliver(ds []door.Delivery) {
	for _, d := range ds {
		k.mu.Lock()
		k.tokens[string(d.Message.Body)] = d.Token
		k.mu.Unlock()
		k.note("%s: %s", d.ConsumerTag, d.Message.Body)
	}
}

func (k *sink) Confirm(seqs []uint64, ok bool) {
	for _, seq := range seqs {
		k.note("%d %t", seq, ok)
	}
}

func (k *sink) Return(code uint16, text string, m message.Message) {
	k.note("returned %d %s %s", code, text, m.Body)
}

func (k *sink) ConsumerCancelled(tag string) { k.note("%s cancelled", tag) }
func (k *sink) Fail(err error)               { k.note("failed: %v", err) }

// news is what the client was told since the last call, when nothing goes on any more.
func (c *client) news() (told []string) {
	synctest.Wait()
	c.sink.mu.Lock()
	defer c.sink.mu.Unlock()
	told, c.sink.told = c.sink.told, nil
	return told
}

// expect checks what the client was told since the last call, in any order, when nothing goes on any more.
func (c *client) expect(want ...string) {
	c.t.Helper()
	told := c.news()
	slices.Sort(told)
	slices.Sort(want)
	if !slices.Equal(told, want) {
		c.t.Errorf("told %q, want %q", told, want)
	}
}

// settle decides about deliveries with these bodies.
func (c *client) settle(o door.Outcome, bodies ...string) {
	c.t.Helper()
	var tokens []door.Token
	c.sink.mu.Lock()
	for _, body := range bodies {
		tokens = append(tokens, c.sink.tokens[body])
	}
	c.sink.mu.Unlock()
	c.Settle(o, tokens)
	c.Flush()
}

// refused checks the error that a client gets; text is a part of it.
func refused(t *testing.T, what string, err error, code uint16, text string) {
	t.Helper()
	var e *door.Error
	if !errors.As(err, &e) || e.Code != code || !strings.Contains(e.Text, text) {
		t.Errorf("%s: %v, want %d %q", what, err, code, text)
	}
}
