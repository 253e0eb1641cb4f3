package mqttsession

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"warren/dataplane/broker/auth/accounts"
	"warren/dataplane/broker/clients/session"
	"warren/dataplane/broker/queues/queueproxy"
	"warren/dataplane/broker/queues/routing"
	"warren/dataplane/door/outgoing"
	"warren/dataplane/link"
	"warren/dataplane/queue/protocol"
	"warren/metadata/base/clock"
	"warren/metadata/base/retry"
	"warren/metadata/state"
)

// Node is what a Service needs of its node.
type Node interface {
	View(func(*state.State))
	// Propose, CatchUp and Up are those of session.Node.
	Propose(context.Context, state.Command) (state.Result, error)
	CatchUp(context.Context) error
	Up(protocol.NodeID) bool
	// Applied returns the index of the newest Raft entry that this node has applied. WaitApplied waits until it has applied index.
	Applied() uint64
	WaitApplied(ctx context.Context, index uint64) error
	// AwaitReachable returns when every node that can be reached has applied an entry.
	AwaitReachable(ctx context.Context, index uint64)
	// Time returns the cluster's time, which is the same on all nodes.
	Time() clock.Even
}

// Links are the links to the nodes; see link.Transport.
type Links interface {
	link.Caller
	Silent(node string) bool
}

// Config configures a Service. Every field is required unless its comment allows nil.
type Config struct {
	Log      *slog.Logger
	Self     protocol.NodeID
	Node     Node
	Links    Links
	Routes   *routing.Table
	Queues   *queueproxy.Table
	Pager    *outgoing.Pager
	Sessions *session.Service
	Accounts *accounts.Checker
	// WillGrace is how long a client whose node has gone has to come back before its will is sent.
	WillGrace time.Duration
	// Dropped counts the messages with QoS 0 that slow subscribers have lost.
	Dropped *atomic.Uint64
	// LastDropped is when the last of them was lost, in Unix milliseconds.
	LastDropped *atomic.Int64
	// Go runs a function on a goroutine that the owner waits for.
	Go func(func())
	// StallTimer measures how long the cluster has waited for its disks. It may be nil.
	Stalls *retry.StallTimer
}

// Service serves MQTT clients (devices) until its context ends. All methods may be called from any goroutine.
type Service struct {
	ctx context.Context
	cfg Config

	pendingSubscriptions subscriptionSet
	awaitingRetained     rounds // lets many clients share one round of requests to the other nodes

	mu          sync.Mutex
	claims      *claims
	hubs        map[hubKey]*hub // each feeds the clean sessions with QoS 0 from one shared queue
	hubsCreated uint64
	writers     map[tableKey]*writer  // each sends this node's changes to one table, a queue with keyed rows
	retries     []func()              // repeat the releases and deletions of wills that a table has refused
	reviews     []review              // scheduled checks of wills with their users' login services
	removed     map[subscription]bool // removed subscriptions whose clients have not been checked yet
}

// identity identifies an MQTT client. The cluster allows one connection for each identity.
type identity struct {
	VHost    string `msgpack:"v"`
	ClientID string `msgpack:"c"`
}

// New makes a service; Run does its background work.
func New(ctx context.Context, cfg Config) *Service {
	return &Service{
		ctx: ctx, cfg: cfg,
		claims: newClaims(), hubs: map[hubKey]*hub{}, writers: map[tableKey]*writer{},
	}
}

// retryPause is the pause before a failed request is repeated.
const retryPause = 20 * time.Millisecond
