// Package bridgetest provides in-memory brokers for tests that move messages between brokers, and works in virtual time. Each runs the real
// AMQP server, sessions and queue processes on the metadata and stores of package brokertest.
package bridgetest

import (
	"cmp"
	"context"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"warren/dataplane/base/info/traffic"
	"warren/dataplane/broker/brokertest"
	"warren/dataplane/broker/brokertest/nodetest"
	"warren/dataplane/broker/clients/session"
	"warren/dataplane/broker/declare"
	"warren/dataplane/door"
	"warren/dataplane/door/amqp"
	"warren/dataplane/message"
	"warren/dataplane/queue"
	"warren/dataplane/queue/protocol"
	"warren/metadata/base/must"
	"warren/metadata/state"
)

// Broker serves clients until its test ends.
type Broker struct {
	*amqp.Server
	Meta   *brokertest.Metadata
	Queues *brokertest.Queues
	// Away makes Local refuse connections to this broker.
	Away atomic.Bool
	// Site, if set, is what the broker announces as door.SiteProperty.
	Site atomic.Pointer[string]

	t    *testing.T
	name string
	log  logBuffer
}

// Password is what guest logs in with.
const Password = "s3cret"

// MaxMessageSize is the largest message that a Broker accepts.
const MaxMessageSize = 1 << 20

// New starts a cluster of that name.
func New(t *testing.T, name string) *Broker { return start(t, name, door.ResendsProperty) }

// NewForeign starts a cluster that, like RabbitMQ, does nothing special for publishers that repeat what is refused.
func NewForeign(t *testing.T, name string) *Broker { return start(t, name) }

func start(t *testing.T, name string, capabilities ...string) *Broker {
	b := &Broker{t: t, name: name, Meta: brokertest.NewMetadata(t)}
	log := slog.New(slog.DiscardHandler)
	ctx, cancel := context.WithCancel(context.Background())
	var tasks sync.WaitGroup
	n := nodetest.New(ctx, b.Meta, tasks.Go)
	b.Queues = n.Queues
	sessions := session.New(session.Config{
		Log: log, Self: n.Self, Node: node{b.Meta}, Routes: n.Routes, Queues: n.Proxies, Traffic: traffic.NewRegistry(),
		Declare: declare.Node{Name: n.Self.Name},
	})
	b.Server = amqp.NewServer(amqp.Config{
		Logger: slog.New(slog.NewTextHandler(&b.log, nil)), TakeOver: amqp10Config(name).TakeOver,
		RefusalDelay: time.Millisecond, ClusterName: func() string { return name }, Capabilities: capabilities,
		WindowMessages: new(queue.Limits).WithDefaults().ConsumerCount,
		MaxMessageSize: MaxMessageSize, Site: func() string { return *cmp.Or(b.Site.Load(), &name) },
	}, backend{sessions, capabilities == nil})
	t.Cleanup(func() {
		must.Succeed(t, b.Shutdown(ctx, "the test is over"))
		cancel()
		tasks.Wait()
	})
	return b
}

// Local returns a function for bridge.Dialer.Local that connects to the given brokers. The user in the address selects one by name, as in
// amqp://old@. Without a user, the first is chosen.
func Local(all ...*Broker) func(ctx context.Context, user, password string) (net.Conn, error) {
	return func(_ context.Context, user, _ string) (net.Conn, error) {
		for i, b := range all {
			if (b.name == user || i == 0 && user == "") && !b.Away.Load() {
				return b.pipe(), nil
			}
		}
		return nil, syscall.ECONNREFUSED
	}
}

func (b *Broker) pipe() net.Conn {
	near, far := net.Pipe()
	b.ServeSystem(far)
	return near
}

// Disconnect closes all connections.
func (b *Broker) Disconnect() {
	for _, c := range b.Connections() {
		b.CloseConnection(c.ID, "thrown out")
	}
	Settle()
}

type backend struct {
	sessions *session.Service
	foreign  bool
}

func (backend) Authenticate(_ context.Context, c door.Credentials) (door.User, error) {
	if c.Password != Password {
		return door.User{}, door.Errorf(door.AccessRefused, "wrong password")
	}
	return door.User{Name: c.Username}, nil
}

func (b backend) Open(_ context.Context, c door.ConnectionInfo) (door.Session, error) {
	if b.foreign {
		c.ClientProperties = nil
	}
	s, err := b.sessions.Open(c)
	if err != nil {
		return nil, err
	}
	return connection{s}, nil
}

type connection struct{ *session.Session }

func (connection) UpdateSecret(context.Context, string, string) error { return nil }

// node implements session.Node for a single node that has no resource limits.
type node struct{ *brokertest.Metadata }

func (node) Backpressure() <-chan struct{}                                       { return nil }
func (node) Up(protocol.NodeID) bool                                             { return true }
func (node) SendReply(protocol.NodeID, *message.Message) (bool, <-chan struct{}) { return false, nil }
func (node) AwaitsReplies(context.Context, protocol.NodeID, string) bool         { return false }

// AwaitRoute has no other node to wait for.
func (node) AwaitRoute(context.Context, state.Route) error { return nil }
