package clients

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	client "github.com/rabbitmq/amqp091-go"

	"warren/dataplane/base/info/traffic"
	"warren/dataplane/broker/auth/accounts"
	"warren/dataplane/broker/brokertest"
	"warren/dataplane/broker/brokertest/nodetest"
	"warren/dataplane/broker/clients/session"
	"warren/dataplane/broker/config"
	"warren/dataplane/broker/declare"
	"warren/dataplane/broker/host/machine"
	"warren/dataplane/door"
	"warren/dataplane/link"
	"warren/dataplane/message"
	"warren/dataplane/queue/protocol"
	"warren/metadata/state"
)

// rig serves real AMQP clients on a node whose metadata and queues are brokertest's.
type rig struct {
	t       *testing.T
	meta    *brokertest.Metadata
	queues  *brokertest.Queues
	server  *Server
	cluster *Cluster
	links   *links

	mu     sync.Mutex
	closed string // why no clients are served
	alarm  string
	events []string
	failed error
}

func newRig(t *testing.T) *rig {
	r := &rig{t: t, meta: brokertest.NewMetadata(t), links: &links{handlers: map[string]link.CallHandler{}}}
	log := slog.New(slog.DiscardHandler)
	ctx, cancel := context.WithCancel(context.Background())
	var tasks sync.WaitGroup
	n := nodetest.New(ctx, r.meta, tasks.Go)
	r.queues = n.Queues
	r.cluster = &Cluster{
		Self: brokertest.Self, Links: r.links, Log: log, Nodes: func() []string { return []string{brokertest.Self, "rabbit@b"} },
		Reachable: func(string) bool { return r.links.other.Load() != nil },
		Server:    func() *Server { return r.server },
	}
	r.cluster.Register()
	checker, err := accounts.New(config.Default().Auth, func(name string) *state.User {
		var u *state.User
		node{r}.View(func(s *state.State) { u, _ = s.User(name) })
		return u
	}, log)
	if err != nil {
		t.Fatal(err)
	}
	listeners, err := NewListeners(&config.Config{Listeners: []config.Listener{{Host: "127.0.0.1"}}, TCP: config.TCP{NoDelay: true}}, machine.Real{}, log)
	if err != nil {
		t.Fatal(err)
	}
	server := AMQPConfig(config.Default())
	server.RefusalDelay, server.Logger = time.Millisecond, log
	r.server = New(ctx, Config{
		Self: n.Self, Log: log, AMQP: server, Listeners: listeners, Cluster: r.cluster, Node: node{r}, Go: tasks.Go,
		Sessions: session.New(session.Config{
			Log: log, Self: n.Self, Node: node{r}, Routes: n.Routes, Queues: n.Proxies, Declare: declare.Node{Name: n.Self.Name},
			ConsumerWindow: 10, Traffic: traffic.NewRegistry(),
		}),
		Accounts: checker, LoopbackUsers: []string{"local"},
		Fail: func(err error) {
			r.mu.Lock()
			defer r.mu.Unlock()
			r.failed = err
		},
	})
	t.Cleanup(func() {
		r.server.Stop("the test is over")
		cancel()
		tasks.Wait()
	})
	return r
}

// links answers calls to this node, and for rabbit@b as other says.
type links struct {
	handlers map[string]link.CallHandler
	other    atomic.Pointer[func(method string) (any, error)] // nil: it cannot be reached
}

func (l *links) answer(f func(method string) (any, error)) { l.other.Store(&f) }

func (l *links) HandleCall(method string, h link.CallHandler) { l.handlers[method] = h }
func (l *links) Call(ctx context.Context, node, method string, body []byte) ([]byte, error) {
	if node == brokertest.Self {
		return l.handlers[method](ctx, link.PeerID{Node: node}, body)
	}
	other := l.other.Load()
	if other == nil {
		return nil, link.ErrNotConnected
	}
	answer, err := (*other)(method)
	if err != nil {
		return nil, err
	}
	return link.Marshal(answer)
}

// node is what the rig's server and sessions see of their node.
type node struct{ *rig }

func (n node) View(f func(*state.State)) { n.meta.View(f) }
func (n node) Propose(ctx context.Context, cmd state.Command) (state.Result, error) {
	return n.meta.Propose(ctx, cmd)
}
func (n node) CatchUp(context.Context) error { return nil }

func (n node) Refresh(context.Context) error { return nil }

func (n node) AwaitRoute(context.Context, state.Route) error { return nil }

func (n node) Backpressure() <-chan struct{} { return nil }
func (n node) Up(protocol.NodeID) bool       { return true }
func (n node) SendReply(protocol.NodeID, *message.Message) (bool, <-chan struct{}) {
	return false, nil
}
func (n node) AwaitsReplies(context.Context, protocol.NodeID, string) bool { return false }
func (n node) ClosedReason() string                                        { return n.get(&n.closed) }
func (n node) Alarm() string                                               { return n.get(&n.alarm) }
func (r *rig) get(s *string) string                                        { r.mu.Lock(); defer r.mu.Unlock(); return *s }
func (r *rig) set(s *string, to string)                                    { r.mu.Lock(); defer r.mu.Unlock(); *s = to }
func (n node) Event(name string, fields func() []any) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.events = append(n.events, name+" "+fmt.Sprint(fields()...))
}

// address is where the server listens.
func (r *rig) address() string {
	r.t.Helper()
	v := r.server.currentServing()
	if v == nil {
		r.t.Fatalf("no clients are served: %v", r.failed)
	}
	return v.listeners[0].Addr().String()
}

func (r *rig) dial(user, password string) (*client.Connection, error) {
	r.t.Helper()
	c, err := client.Dial("amqp://" + user + ":" + password + "@" + r.address() + "/")
	if err == nil {
		r.t.Cleanup(func() { _ = c.Close() })
	}
	return c, err
}

func (r *rig) connect() *client.Connection {
	r.t.Helper()
	c, err := r.dial("guest", "guest")
	if err != nil {
		r.t.Fatal(err)
	}
	return c
}

// start serves clients.
func (r *rig) start() {
	r.server.Start()
	r.server.Reconcile()
}

// A client's message to two queues is confirmed when both have it, and comes out of both.
func TestServe(t *testing.T) {
	r := newRig(t)
	r.start()
	c, err := r.connect().Channel()
	if err != nil {
		t.Fatal(err)
	}
	for _, q := range []string{"a", "b"} {
		if _, err := c.QueueDeclare(q, true, false, false, false, nil); err != nil {
			t.Fatal(err)
		}
		if err := c.QueueBind(q, "", "amq.fanout", false, nil); err != nil {
			t.Fatal(err)
		}
	}
	if err := c.Confirm(false); err != nil {
		t.Fatal(err)
	}
	var slow uint64
	r.meta.View(func(s *state.State) {
		q, _ := s.Queue("/", "b")
		slow = q.ID
	})
	r.queues.Hold(slow)
	confirms := c.NotifyPublish(make(chan client.Confirmation, 2))
	if err := c.Publish("amq.fanout", "", false, false, client.Publishing{Body: []byte("x")}); err != nil {
		t.Fatal(err)
	}
	if err := c.Publish("", "a", false, false, client.Publishing{Body: []byte("y")}); err != nil {
		t.Fatal(err)
	}
	if q, err := c.QueueDeclarePassive("a", true, false, false, false, nil); err != nil || q.Messages != 2 { // after both were taken there
		t.Fatalf("%+v, %v", q, err)
	}
	select {
	case n := <-confirms:
		if n.DeliveryTag != 2 {
			t.Errorf("publish %d is confirmed, though a queue does not have it", n.DeliveryTag)
		}
	default: // the client reports confirms in their order
	}
	r.queues.Release(slow)
	for range 2 {
		if n := <-confirms; !n.Ack {
			t.Errorf("publish %d: %+v", n.DeliveryTag, n)
		}
	}
	for _, q := range []string{"a", "b"} {
		if d, ok, err := c.Get(q, true); err != nil || !ok || string(d.Body) != "x" {
			t.Errorf("queue %s: %s, %t, %v", q, d.Body, ok, err)
		}
	}
}

// While the node serves no clients, for whatever reason, there are no listeners, and those that were connected are told why.
func TestFollowsTheNode(t *testing.T) {
	r := newRig(t)
	r.server.Reconcile()
	if r.server.Serving() || r.server.Started() {
		t.Error("serving before Start")
	}
	r.set(&r.closed, "the node is paused")
	r.start()
	if r.server.Serving() || !r.server.Started() {
		t.Error("serving while the node does not")
	}
	r.set(&r.closed, "")
	r.server.Reconcile()
	c := r.connect()
	if _, err := c.Channel(); err != nil { // the connection counts by then
		t.Fatal(err)
	}
	reason := c.NotifyClose(make(chan *client.Error, 1))
	if n := len(r.server.Connections()); n != 1 {
		t.Errorf("%d connections", n)
	}
	at := r.address()
	r.set(&r.closed, "the node is paused")
	r.server.Reconcile()
	if e := <-reason; e == nil || e.Code != client.ConnectionForced || !strings.Contains(e.Reason, "the node is paused") {
		t.Errorf("the client is told %v", e)
	}
	if nc, err := net.Dial("tcp", at); err == nil {
		_ = nc.Close()
		t.Error("the listener is still open")
	}
	if r.server.Connections() != nil || r.server.openClients() != nil {
		t.Error("connections after the end")
	}
	r.set(&r.closed, "")
	r.server.Reconcile()
	r.connect()
}

// During an alarm publishers are blocked, those that connect then included.
func TestAlarms(t *testing.T) {
	r := newRig(t)
	r.set(&r.alarm, "low on memory")
	r.start()
	c := r.connect()
	news := c.NotifyBlocked(make(chan client.Blocking, 2))
	ch, err := c.Channel()
	if err != nil {
		t.Fatal(err)
	}
	if err := ch.Publish("", "nosuch", false, false, client.Publishing{}); err != nil { // who does not publish is not told
		t.Fatal(err)
	}
	if b := <-news; !b.Active || b.Reason != "low on memory" {
		t.Errorf("%+v", b)
	}
	r.set(&r.alarm, "")
	r.server.Update()
	if b := <-news; b.Active {
		t.Errorf("%+v", b)
	}
}

func TestSuspend(t *testing.T) {
	r := newRig(t)
	r.server.Suspend() // nothing to suspend yet
	r.start()
	c, at := r.connect(), r.address()
	r.server.Suspend()
	r.server.Suspend()
	if nc, err := net.Dial("tcp", at); err == nil {
		_ = nc.Close()
		t.Error("a suspended listener takes a connection")
	}
	if _, err := c.Channel(); err != nil {
		t.Errorf("who was connected before: %v", err)
	}
	for range 2 {
		if err := r.server.Resume(); err != nil {
			t.Fatal(err)
		}
	}
	r.connect()
	if r.failed != nil {
		t.Errorf("the incarnation has ended: %v", r.failed)
	}
}

// An address that somebody else has ends the incarnation, or is told to the operator who resumes.
func TestAddressInUse(t *testing.T) {
	r := newRig(t)
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer taken.Close()
	at := config.Listener{Host: "127.0.0.1", Port: uint16(taken.Addr().(*net.TCPAddr).Port)}
	r.start()
	r.server.Suspend()
	r.server.cfg.Listeners.plain = append(r.server.cfg.Listeners.plain, at)
	if err := r.server.cfg.Listeners.CheckAddresses(); err == nil || !strings.Contains(err.Error(), at.Address()) {
		t.Errorf("%v", err)
	}
	for range 2 { // it stays suspended
		if err := r.server.Resume(); err == nil {
			t.Error("resumed without an address")
		}
	}
	r.server.Stop("x")
	r.start()
	r.mu.Lock() // Start follows the node in the background, too
	defer r.mu.Unlock()
	if r.server.Serving() || r.failed == nil {
		t.Errorf("serving without an address, %v", r.failed)
	}
}

func TestLogin(t *testing.T) {
	r := newRig(t)
	r.start()
	r.cluster.Logins.Track(true)
	r.connect()
	if _, err := r.dial("guest", "wrong"); !errors.Is(err, client.ErrCredentials) {
		t.Errorf("a wrong password: %v", err)
	}
	if _, err := r.dial("nobody", "x"); !errors.Is(err, client.ErrCredentials) {
		t.Errorf("a user who is not there: %v", err)
	}
	sum, by := r.cluster.Logins.Counts()
	if sum != (LoginCount{Failed: 2, Succeeded: 1}) || !slices.Equal(by, []LoginCount{{"127.0.0.1", "guest", 1, 1}, {"127.0.0.1", "nobody", 1, 0}}) {
		t.Errorf("logins: %+v, %+v", sum, by)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	for i, want := range []string{"user.authentication.success", "connection.created", "user.authentication.failure", "user.authentication.failure"} {
		if i >= len(r.events) || !strings.HasPrefix(r.events[i], want) {
			t.Fatalf("event %d is not %s: %q", i, want, r.events)
		}
	}
}

func TestAuthenticate(t *testing.T) {
	r := newRig(t)
	for _, name := range []string{"local", "other"} {
		r.meta.Must(&state.PutUser{User: state.User{Name: name, PasswordHash: state.HashPassword([4]byte{7}, "p"), Tags: []string{"impersonator"}}})
	}
	here, there := &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)}, &net.TCPAddr{IP: net.IPv4(10, 0, 0, 1)}
	for _, c := range []struct {
		door.Credentials
		ok bool
	}{
		{door.Credentials{Username: "other", Password: "p", Remote: there}, true},
		{door.Credentials{Username: "other", Password: "q", Remote: there}, false},
		{door.Credentials{Username: "other", Remote: there}, false},
		{door.Credentials{Username: "other", Mechanism: "EXTERNAL", Remote: there}, true}, // its certificate was checked
		{door.Credentials{Username: "nobody", Mechanism: "EXTERNAL", Remote: there}, false},
		{door.Credentials{Username: "local", Password: "p", Remote: here}, true},
		{door.Credentials{Username: "local", Password: "p", Remote: there}, false},
		{door.Credentials{Username: "local", Password: "p"}, false},
	} {
		u, err := backend{r.server}.Authenticate(context.Background(), c.Credentials)
		if (err == nil) != c.ok || c.ok && (u.Name != c.Username || !u.Impersonator) {
			t.Errorf("%+v: %+v, %v", c.Credentials, u, err)
		}
	}
}

// Limits hold for the cluster: what clients have on other nodes counts, unless the node does not answer.
func TestLimits(t *testing.T) {
	r := newRig(t)
	r.start()
	limit := func(vhost, user, channels int64) {
		r.meta.Must(&state.SetVhostLimits{Vhost: "/", Limits: []state.Limit{{Name: state.LimitConnections, Value: vhost}}})
		r.meta.Must(&state.SetUserLimits{User: "guest", Limits: []state.Limit{
			{Name: state.LimitChannels, Value: channels}, {Name: state.LimitConnections, Value: user},
		}})
	}
	limit(3, 9, 2)
	first := r.connect()
	r.links.answer(func(string) (any, error) { return counts{OfVhost: 2, OfUser: 2, Channels: 1}, nil })
	if _, err := r.dial("guest", "guest"); err == nil {
		t.Error("more connections than the virtual host may have")
	}
	limit(9, 3, 2)
	if _, err := r.dial("guest", "guest"); err == nil {
		t.Error("more connections than the user may have")
	}
	if n := len(r.server.open.list()); n != 1 {
		t.Errorf("%d connections count, want 1", n)
	}
	ch, err := first.Channel()
	if err != nil {
		t.Fatalf("the first channel: %v", err)
	}
	if err := ch.Close(); err != nil {
		t.Fatal(err)
	}
	if _, err := first.Channel(); err != nil {
		t.Fatalf("a channel after another was closed: %v", err)
	}
	closed := first.NotifyClose(make(chan *client.Error, 1))
	if _, err := first.Channel(); err == nil {
		t.Error("more channels than the user may have")
	}
	if e := <-closed; e == nil || !strings.Contains(e.Reason, "has reached the maximum allowed user limit of (2)") {
		t.Errorf("the client is told %v", e)
	}
	r.links.other.Store(nil)
	limit(1, 1, 1)
	brokertest.Until(t, "the end of the connection", func() bool { return len(r.server.open.list()) == 0 })
	if _, err := r.dial("guest", "guest"); err != nil {
		t.Errorf("a node that does not answer keeps clients out: %v", err)
	}
}
